// SPDX-License-Identifier: Apache-2.0

package state

import (
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/legacy"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// CurrentRemarks is Remarks without what only repeats a failure, or is left over from one that has been repaired.
// Those on GPUs are grouped by themselves. isKept says that the whole job is of an earlier run.
func CurrentRemarks(j *Job, isKept bool) (groups []*volleyv1.FailureGroup) {
	rules := newRemarkRules(j)
	for _, wantsGPUs := range []bool{true, false} {
		groups = append(groups, j.editedRemarks(func(remark string, isReused bool) string {
			return legacy.KeepRemarks(remark, func(f *volleyv1.Finding) bool {
				return isAboutGPUUse(f) == wantsGPUs && rules.isCurrent(f, isReused || isKept)
			})
		})...)
	}
	return j.withIndexes(groups)
}

func isAboutGPUUse(f *volleyv1.Finding) bool {
	return finding.GPUUnused.Is(f) || finding.GPUHidden.Is(f) || finding.GPUBusy.Is(f)
}

// remarkRules decides which findings of its tasks still hold for a job.
type remarkRules struct {
	hasFailedRecords bool
	// endings has how processes have ended on records, in any attempt: "exit code 1".
	endings map[string]bool
}

func newRemarkRules(j *Job) remarkRules {
	rules := remarkRules{hasFailedRecords: j.RecordCounts().GetFailed() > 0, endings: map[string]bool{}}
	for _, r := range j.reasons {
		for _, f := range findingsOfReason(j, r, false) {
			if finding.RecordsSkipped.Is(f) || finding.RecordsFailed.Is(f) {
				rules.endings[legacy.EndingOfRecord(finding.Value(f, "error"))] = true
			}
		}
	}
	return rules
}

func (r remarkRules) isCurrent(f *volleyv1.Finding, isOfEarlierRun bool) bool {
	switch {
	case isAboutGPUUse(f): // this run has held no GPU for such a task, and may ask for other resources
		return !isOfEarlierRun
	case finding.RecordsSkipped.Is(f):
		return r.hasFailedRecords
	case finding.ProgramRestarted.Is(f):
		isRepaired := len(r.endings) > 0 && !r.hasFailedRecords
		repeatsFailure := r.endings[finding.Value(f, "ending")]
		return !isOfEarlierRun && !isRepaired && !repeatsFailure
	}
	return true
}
