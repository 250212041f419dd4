// SPDX-License-Identifier: Apache-2.0

package state

import (
	"strings"

	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// CurrentRemarks is Remarks without what only repeats a failure, or is left over from one that has been repaired.
// isKept says that the whole job is of an earlier run.
func CurrentRemarks(j *Job, isKept bool) []*volleyv1.FailureGroup {
	rules := remarkRules{hasFailedRecords: j.RecordCounts().GetFailed() > 0, endings: map[string]bool{}}
	for _, r := range j.reasons {
		if list, ok := why.ParseRecordList(r.detail); ok {
			ending, _, _ := strings.Cut(list.Error, ": ")
			rules.endings[ending] = true
		}
	}
	others := j.editedRemarks(func(remark string, isReused bool) string { return rules.currentPart(remark, isReused || isKept) })
	return append(gpuRemarks(j, isKept), others...)
}

// gpuRemarks groups the remarks on GPUs by themselves. Those of an earlier run are left out: this one has held no GPU for
// their tasks, and may ask for other resources.
func gpuRemarks(j *Job, isKept bool) []*volleyv1.FailureGroup {
	return j.editedRemarks(func(remark string, isReused bool) string {
		if isReused || isKept {
			return ""
		}
		ofGPU, _ := why.SplitGPURemark(remark)
		return ofGPU
	})
}

// remarkRules decides what a remark still says about a job.
type remarkRules struct {
	hasFailedRecords bool
	// endings has how processes have ended on records, in any attempt: "exit code 1".
	endings map[string]bool
}

func (r remarkRules) currentPart(remark string, isOfEarlierRun bool) string {
	_, remark = why.SplitGPURemark(remark)
	if !r.hasFailedRecords {
		remark = why.WithoutSkippedRecords(remark)
	}
	_, ending, _ := strings.Cut(remark, why.Restarted)
	ending, _, _ = strings.Cut(ending, "; ")
	isRepaired := len(r.endings) > 0 && !r.hasFailedRecords
	if isOfEarlierRun || isRepaired || r.endings[ending] {
		return why.WithoutRestarts(remark)
	}
	return remark
}
