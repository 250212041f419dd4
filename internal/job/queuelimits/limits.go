// SPDX-License-Identifier: Apache-2.0

package queuelimits

import (
	"cmp"
	"fmt"
	"time"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Limit is what a queue says about one key of its jobs.
type Limit struct {
	// Name is "timeout", "memory" or "disk".
	Name string
	// Default and Max are milliseconds or bytes; 0: none.
	Default, Max int64
}

// The positions in the result of Of.
const (
	timeout = iota
	memory
	disk
)

// Of returns the limits of a queue, which may be nil.
func Of(q *volleyv1.Queue) [3]Limit {
	return [3]Limit{
		timeout: {"timeout", q.GetDefaultTimeoutMs(), q.GetMaxTimeoutMs()},
		memory:  {"memory", q.GetDefaultMemoryBytes(), q.GetMaxMemoryBytes()},
		disk:    {"disk", q.GetDefaultDiskBytes(), q.GetMaxDiskBytes()},
	}
}

// AreSet reports whether a queue has any default or maximum.
func AreSet(q *volleyv1.Queue) bool { return Of(q) != Of(nil) }

// Implied is the value of a job that has none; 0: it stays unlimited.
func (l Limit) Implied() int64 { return cmp.Or(l.Default, l.Max) }

// FormatValue writes a value with its unit.
func (l Limit) FormatValue(value int64) string {
	switch {
	case value == 0:
		return "none"
	case l.Name == "timeout":
		return render.Duration(time.Duration(value) * time.Millisecond)
	}
	return render.Bytes(value)
}

// Smaller and larger settings are mistakes in the unit.
var (
	leastSetting = [3]int64{timeout: 1000, memory: 1 << 20, disk: 1 << 20}
	mostSetting  = [3]int64{timeout: 365 * 24 * 3600 * 1000, memory: 1 << 50, disk: 1 << 50}
)

// CheckSettings refuses values that make no sense, and a default above its maximum.
func CheckSettings(q *volleyv1.Queue) error {
	for i, l := range Of(q) {
		for _, value := range []int64{l.Default, l.Max} {
			if value != 0 && (value < leastSetting[i] || value > mostSetting[i]) {
				return fmt.Errorf("queue %q: a %s of %s: want %s to %s, or 0 for none",
					q.GetName(), l.Name, l.FormatValue(value), l.FormatValue(leastSetting[i]), l.FormatValue(mostSetting[i]))
			}
		}
		if l.Max != 0 && l.Default > l.Max {
			return fmt.Errorf("queue %q: the default %s of %s is above the maximum of %s: change both", q.GetName(), l.Name, l.FormatValue(l.Default), l.FormatValue(l.Max))
		}
	}
	return nil
}
