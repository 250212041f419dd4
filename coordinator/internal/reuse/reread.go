// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// CanReread reports whether another metric or more outputs can be taken from what the tasks of such a job have left.
// Tasks see neither setting.
func CanReread(spec *volleyv1.JobSpec) bool {
	return spec.GetSpace().GetMap() == nil && !sharding.TasksAreRanks(spec)
}

// HasOtherPattern reports whether two jobs take different values from the same log.
func HasOtherPattern(now, before *volleyv1.JobSpec) bool {
	a, b := now.GetMetric(), before.GetMetric()
	return a.GetPattern() != b.GetPattern() || a.GetPattern() != "" && a.GetName() != b.GetName()
}

// AddsOutputs reports whether a job names an output that another does not.
func AddsOutputs(job, other *volleyv1.JobSpec) bool {
	return slices.ContainsFunc(job.GetOutputs().GetFiles(), func(name string) bool { return !slices.Contains(other.GetOutputs().GetFiles(), name) })
}

// adoptRereadSettings gives the copy of an earlier spec those settings of a new one that need no new run.
func adoptRereadSettings(earlier, now *volleyv1.JobSpec) {
	if !CanReread(now) {
		return
	}
	earlier.Metric = now.GetMetric()
	if !AddsOutputs(earlier, now) || now.GetKeepsWritten() { // then it keeps those that it no longer names too
		earlier.Outputs = now.GetOutputs()
	}
}
