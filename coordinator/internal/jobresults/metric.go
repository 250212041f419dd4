// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"bytes"
	"math"
	"strings"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/data/results"
)

// NoMetric is the error for a request to sort a job that has no metric.
func NoMetric(job uint64) error {
	return request.Invalid("job %d has no metric to sort by: give it one under `metric` in the job file", job)
}

// MetricOf returns the named number in a task's reported results, or NaN.
func MetricOf(output []byte, name string) float64 {
	output = filelist.Skip(output)
	// Skip parsing a long output that does not contain the name.
	if last := name[strings.LastIndexByte(name, '.')+1:]; len(output) > 1<<10 && !strings.ContainsFunc(last, func(r rune) bool { return r > '~' || r == '"' || r == '\\' }) && !bytes.Contains(output, []byte(last)) {
		return math.NaN()
	}
	o, _, err := results.Parse(output)
	if err != nil {
		return math.NaN()
	}
	v, ok, err := o.Metric(name)
	if !ok || err != nil {
		return math.NaN()
	}
	return v
}
