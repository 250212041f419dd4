// SPDX-License-Identifier: Apache-2.0

package state

import (
	"maps"
	"slices"
	"strings"
)

// addRankRemark does nothing if remark is empty, or the rank has not ended.
func addRankRemark(j *Job, rank uint64, remark string) {
	if _, r := j.recordOf(rank); remark == "" || !r.phase().terminal() {
		return
	}
	_, _, r := j.writableRecord(rank)
	was := j.reasons[r.reason]
	r.reason = j.internReason(was.status, joinRemarks(remark, was.detail))
}

// withRemarksOnFiles adds to a remark what any attempt of a multi-node job that has succeeded says of files that it has left out.
func withRemarksOnFiles(remark string, j *Job) string {
	if j.multiNode.Phase != MultiNodeSucceeded {
		return remark
	}
	return joinRemarks(findRemarksOnFiles(j, remark), remark)
}

// repeatRemarksOnFiles gives those remarks to the main rank, unless a rank that has succeeded has them. Summaries show no others.
func repeatRemarksOnFiles(j *Job) {
	shown := map[string]bool{}
	for rank := range j.presentRanks() {
		if _, r := j.recordOf(rank); r.phase() == phaseSucceeded {
			shown[j.reasons[r.reason].detail] = true
		}
	}
	addRankRemark(j, shownRank(j), findRemarksOnFiles(j, joinRemarks(slices.Sorted(maps.Keys(shown))...)))
}

// findRemarksOnFiles returns the first of each kind that known lacks.
func findRemarksOnFiles(j *Job, known string) (found string) {
	for _, r := range j.reasons {
		for text := range strings.SplitSeq(r.detail, "; ") {
			for _, kind := range []string{"the outputs lack ", "lack those of other ranks", "the outputs have those of", "checkpoints have those of"} {
				if strings.Contains(text, kind) && !strings.Contains(known+found, kind) {
					found = joinRemarks(found, text)
				}
			}
		}
	}
	return found
}

func joinRemarks(remarks ...string) string {
	return strings.Join(slices.DeleteFunc(remarks, func(text string) bool { return text == "" }), "; ")
}
