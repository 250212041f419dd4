// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/legacy"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// kindsOfRankFiles tell of files that are left out. That holds for a job's result, whichever attempt has found it.
var kindsOfRankFiles = []*finding.Kind{
	finding.RankOutputsMissing, finding.NodeOutputsMissing, finding.NodeOutputsDiffer, finding.RankCheckpointsMissing, finding.NodeCheckpointsDiffer,
}

// addRankRemark does nothing if the rank has not ended.
func addRankRemark(j *Job, rank uint64, remark string, found []*volleyv1.Finding) {
	if _, r := j.recordOf(rank); len(remark)+len(found) == 0 || !r.phase().terminal() {
		return
	}
	_, _, r := j.writableRecord(rank)
	was := j.reasons[r.reason]
	r.reason = internSuccess(j, was.status, joinRemarks(remark, was.detail), storableFindings(j, slices.Concat(found, findingsOfRecord(j, r))))
}

// storableFindings returns nil unless a worker has reported findings for the job. Until then its journal may be of an older
// format, whose snapshots have only texts.
func storableFindings(j *Job, found []*volleyv1.Finding) []*volleyv1.Finding {
	if len(j.findings) == 0 {
		return nil
	}
	return found
}

// internReasonOfPoint stores the reason of a point job's shownRank in its sweep. A success has the findings of all ranks.
func internReasonOfPoint(sweep, point *Job, shown reason) uint16 {
	if point.multiNode.Phase != MultiNodeSucceeded {
		return internFailure(sweep, shown.status, shown.detail, point.findings.resolve(shown.findings))
	}
	detail := joinRemarks(findRemarksOnFiles(point, shown.detail), shown.detail)
	_, found := remarksOfSucceededRanks(point)
	return internSuccess(sweep, shown.status, detail, storableFindings(point, found))
}

// repeatRemarksOnFiles gives the main rank the first finding of each of kindsOfRankFiles, unless a rank that has succeeded has
// one. Summaries show no others.
func repeatRemarksOnFiles(j *Job) {
	remarks, shown := remarksOfSucceededRanks(j)
	var ofAllAttempts, lacking []*volleyv1.Finding
	for _, r := range j.reasons {
		ofAllAttempts = append(ofAllAttempts, findingsOfReason(j, r, false)...)
	}
	for _, kind := range kindsOfRankFiles {
		if i := slices.IndexFunc(ofAllAttempts, kind.Is); i >= 0 && !kind.IsIn(shown) {
			lacking = append(lacking, ofAllAttempts[i])
		}
	}
	addRankRemark(j, shownRank(j), findRemarksOnFiles(j, remarks), lacking)
}

func remarksOfSucceededRanks(j *Job) (remarks string, found []*volleyv1.Finding) {
	var details []string
	seen := map[uint16]bool{}
	for rank := range j.presentRanks() {
		if _, r := j.recordOf(rank); r.phase() == phaseSucceeded && !seen[r.reason] {
			seen[r.reason] = true
			details = append(details, j.reasons[r.reason].detail)
			found = append(found, findingsOfRecord(j, &r)...)
		}
	}
	return joinRemarks(details...), found
}

// findRemarksOnFiles returns the words of those kinds that known lacks, for the released text of a reason.
func findRemarksOnFiles(j *Job, known string) string {
	var details []string
	for _, r := range j.reasons {
		details = append(details, r.detail)
	}
	return legacy.FindRemarksOnRankFiles(details, known)
}

func joinRemarks(remarks ...string) string {
	return strings.Join(slices.DeleteFunc(remarks, func(text string) bool { return text == "" }), remarkSeparator)
}
