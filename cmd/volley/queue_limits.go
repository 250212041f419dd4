// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/job/queuelimits"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// queueLimitFlag is a flag of `volley queue set` for a default or a maximum.
type queueLimitFlag struct {
	name, field, usage string
	value              *int64
}

// queueLimitFlags points into q.
func queueLimitFlags(q *volleyv1.Queue) []queueLimitFlag {
	return []queueLimitFlag{
		{"default-timeout", "default_timeout_ms", "timeout of jobs that have none, a `duration` as in 4h", &q.DefaultTimeoutMs},
		{"max-timeout", "max_timeout_ms", "longest timeout that a job may have, a `duration` as in 2d", &q.MaxTimeoutMs},
		{"default-memory", "default_memory_bytes", "resources.memory of jobs that have none, a `size` as in 4GiB", &q.DefaultMemoryBytes},
		{"max-memory", "max_memory_bytes", "largest resources.memory that a job may have, a `size`", &q.MaxMemoryBytes},
		{"default-disk", "default_disk_bytes", "resources.disk of jobs that have none, a `size` as in 50GiB", &q.DefaultDiskBytes},
		{"max-disk", "max_disk_bytes", "largest resources.disk that a job may have, a `size`", &q.MaxDiskBytes},
	}
}

func (l queueLimitFlag) parseValue(text string) (int64, error) {
	if text == "0" || text == "none" {
		return 0, nil
	}
	if strings.HasSuffix(l.field, "_bytes") {
		return render.ParseBytes(text)
	}
	d, err := jobfile.ParseDuration(text)
	return d.Milliseconds(), err
}

func registerQueueLimitFlags(f *pflag.FlagSet) {
	for _, l := range queueLimitFlags(&volleyv1.Queue{}) {
		f.String(l.name, "", l.usage+"; 0: none")
	}
}

// readQueueLimitFlags sets the given values in q, and returns the names of their fields.
func readQueueLimitFlags(f *pflag.FlagSet, q *volleyv1.Queue) (fields []string, _ error) {
	for _, l := range queueLimitFlags(q) {
		if !f.Changed(l.name) {
			continue
		}
		value, err := l.parseValue(f.Lookup(l.name).Value.String())
		if err != nil {
			return nil, usagef("--%s: %v", l.name, err)
		}
		*l.value = value
		fields = append(fields, l.field)
	}
	return fields, nil
}

// appendQueueLimitFields adds a row for each key that the queue limits.
func appendQueueLimitFields(rows [][2]string, q *volleyv1.Queue) [][2]string {
	for _, l := range queuelimits.Of(q) {
		if l.Implied() != 0 {
			rows = append(rows, [2]string{l.Name, queueLimitText(l)})
		}
	}
	return rows
}

func queueLimitText(l queuelimits.Limit) string {
	return fmt.Sprintf("default %s, maximum %s", l.FormatValue(l.Implied()), l.FormatValue(l.Max))
}

func printQueueLimits(a *app, q *volleyv1.Queue) {
	for _, l := range queuelimits.Of(q) {
		a.printf("queue %s: %s: %s\n", q.GetName(), l.Name, queueLimitText(l))
	}
	if q.GetMaxMemoryBytes() != 0 && q.GetDefaultMemoryBytes() == 0 {
		a.showWarnings(finding.DefaultMemoryUnset.New(q.GetName(), "each task that names no memory now reserves "+render.Bytes(q.GetMaxMemoryBytes())))
	}
}
