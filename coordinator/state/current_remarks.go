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
	return j.editedRemarks(func(remark string, isReused bool) string { return rules.currentPart(remark, isReused || isKept) })
}

// remarkRules decides what a remark still says about a job.
type remarkRules struct {
	hasFailedRecords bool
	// endings has how processes have ended on records, in any attempt: "exit code 1".
	endings map[string]bool
}

func (r remarkRules) currentPart(remark string, isOfEarlierRun bool) string {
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
