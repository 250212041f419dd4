// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/legacy"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// FormatFindings adds the findings of jobs and attempts, and the rules for them.
const FormatFindings = 11

// HasFindings reports whether the report has LeaseReport.reason_findings.
func HasFindings(r *journalv1.WorkerReport) bool {
	hasReasonFindings := func(l *volleyv1.LeaseReport) bool { return len(l.GetReasonFindings()) > 0 }
	return slices.ContainsFunc(r.GetReport().GetLeases(), hasReasonFindings) || len(billsWithAlarms(r)) > 0
}

// Reasons with findings do not count against maxReasons. From these numbers of them on, a new one keeps less.
const (
	shortenReasonsFrom = maxReasons
	keepDecidingFrom   = 2 * maxReasons
	keepNoTextFrom     = 3 * maxReasons
)

// internSuccess is internReason for an attempt with findings. It never loses those that decide reuse or fail the job.
func internSuccess(j *Job, status, detail string, found []*volleyv1.Finding) uint16 {
	if len(found) == 0 {
		return j.internReason(status, detail)
	}
	r := reason{status, detail, j.findings.internAll(found)}
	if i, ok := j.findReason(r); ok {
		return i
	}
	if j.reasonsWithFindings >= keepDecidingFrom {
		r.findings = j.findings.internAll(decidingFindings(j, found))
	}
	if j.reasonsWithFindings >= shortenReasonsFrom {
		r.findings = j.findings.shorten(r.findings)
		if r.remarks() != "" {
			r.detail = tooManyReasons
		}
	}
	if r.findings == "" {
		return j.internReason(r.status, r.detail)
	}
	if j.reasonsWithFindings >= keepNoTextFrom {
		r = reason{status: reasonExited, findings: r.findings}
	}
	if i, ok := j.findReason(r); ok {
		return i
	}
	return j.appendReason(r)
}

// decidingFindings returns at most two.
func decidingFindings(j *Job, found []*volleyv1.Finding) (deciding []*volleyv1.Finding) {
	if i := slices.IndexFunc(found, finding.InputChanged.Is); i >= 0 {
		deciding = append(deciding, found[i])
	}
	return finding.Append(deciding, findFatal(j, found))
}

// internFailure is internSuccess for an attempt whose reason matters more than its findings.
func internFailure(j *Job, status, detail string, found []*volleyv1.Finding) uint16 {
	if j.reasonsWithFindings >= shortenReasonsFrom {
		found = nil
	}
	return internSuccess(j, status, detail, found)
}

// internEnd stores the reason and the findings of an attempt that has just ended.
func internEnd(j *Job, status string, e *attemptEnd) uint16 {
	if e.outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED {
		return internSuccess(j, status, e.detail, e.findings)
	}
	return internFailure(j, status, e.detail, e.findings)
}

// findingsOfReason reads the text if no finding is stored, as in older journals. What it does not know is a warning only
// if the attempt has succeeded.
func findingsOfReason(j *Job, r reason, hasSucceeded bool) []*volleyv1.Finding {
	switch {
	case r.findings != "", r.detail == "":
		return j.findings.resolve(r.findings)
	case hasSucceeded:
		return legacy.ReadRemarks(r.remarks())
	}
	return slices.DeleteFunc(legacy.ReadRemarks(r.remarks()), finding.Unnamed.Is)
}

func findingsOfRecord(j *Job, r *record) []*volleyv1.Finding {
	return findingsOfReason(j, j.reasons[r.reason], r.phase() == phaseSucceeded || r.phase() == phaseReused)
}

// StoredFindings returns all findings of the last attempt of task i, for a Reuse that replaces them.
func StoredFindings(j *Job, i uint64) []*volleyv1.Finding {
	_, r := j.recordOf(i)
	return findingsOfRecord(j, &r)
}

// fillAttemptWarnings sets Attempt.warnings and found_kinds.
func fillAttemptWarnings(a *volleyv1.Attempt, j *Job, r *record) {
	found := slices.DeleteFunc(findingsOfRecord(j, r), finding.RecordsFailed.Is) // the reason has it
	for i, f := range found {
		found[i] = withText(f)
	}
	a.Warnings = finding.ApplyRules(j.Spec.GetWarningRules(), found)
	a.FoundKinds = finding.KindsOf(found)
}

func snapshotFindings(m *journalv1.SnapshotJob, j *Job) {
	m.Findings = j.findings
	m.FatalWarning = j.fatalWarning
	if len(j.findings) > 0 {
		for _, r := range j.reasons {
			m.ReasonFindings = append(m.ReasonFindings, []byte(r.findings))
		}
	}
}

// restoreFindings completes a job that has the texts of its reasons.
func restoreFindings(j *Job, m *journalv1.SnapshotJob) error {
	j.findings = m.GetFindings()
	j.fatalWarning = m.GetFatalWarning()
	if n := len(m.GetReasonFindings()); n > len(j.reasons) {
		return fmt.Errorf("job %d: findings for %d of %d reasons", j.ID, n, len(j.reasons))
	}
	for i, refs := range m.GetReasonFindings() {
		j.reasons[i].findings = findingRefs(refs)
		j.reasonsWithFindings += b2i(len(refs) > 0)
		for position := range j.reasons[i].findings.positions() {
			if position >= len(j.findings) {
				return fmt.Errorf("job %d: a reason has finding %d of %d", j.ID, position, len(j.findings))
			}
		}
	}
	return nil
}
