// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func newFinding(kind, subject string) *volleyv1.Finding {
	return &volleyv1.Finding{Kind: kind, Subject: subject, Severity: finding.Warning, Text: "<" + subject + ">"}
}

// findingsOfLine reads found=KIND:SUBJECT,… in a script.
func findingsOfLine(a args) []*volleyv1.ReasonFindings {
	list, ok := a.get("found")
	if !ok {
		return nil
	}
	found := &volleyv1.ReasonFindings{}
	for item := range strings.SplitSeq(list, ",") {
		kind, subject, _ := strings.Cut(item, ":")
		found.Findings = append(found.Findings, newFinding(kind, subject))
	}
	return []*volleyv1.ReasonFindings{found}
}

func printFindings(s *script, j *Job) {
	fmt.Fprintf(&s.out, "job %d: %v %q\n", j.ID, j.State(), j.Proto().GetStatusReason())
	for _, f := range FindingsOfTasks(j, false).Current {
		fmt.Fprintf(&s.out, "  tasks %v: %s [%s]\n", f.GetExamples(), f.GetText(), f.GetKind())
	}
}

// newRunningArray returns a state whose job 1 has all its tasks in lease 1.
func newRunningArray(t *testing.T, size uint64) *State {
	s := New()
	for _, e := range []*journalv1.Entry{
		{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{NodeId: "n", Name: "n", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 2000}}}}},
		{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: size, Array: true, Spec: &volleyv1.JobSpec{Name: "j"}}}},
		{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n", Job: 1, Attempt: 1, Parallel: 1, Runs: []uint64{0, size}}}},
	} {
		s = applyAndReread(t, s, e, nil, "")
	}
	return s
}

func entryOfLeaseReport(lr *volleyv1.LeaseReport) *journalv1.Entry {
	lr.LeaseId = 1
	report := &volleyv1.Report{Seq: 1, Leases: []*volleyv1.LeaseReport{lr}}
	return &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{NodeId: "n", Epoch: 1, Session: 1, Report: report}}}
}

func addReportedEnd(lr *volleyv1.LeaseReport, outcome volleyv1.Outcome, reason string, found ...*volleyv1.Finding) {
	lr.Reasons = append(lr.Reasons, reason)
	lr.Reason = append(lr.Reason, uint32(len(lr.Reasons)))
	lr.Outcome = append(lr.Outcome, uint32(outcome))
	lr.ReasonFindings = append(lr.ReasonFindings, &volleyv1.ReasonFindings{Findings: found})
	lr.Finished = []uint64{0, uint64(len(lr.Reasons))}
}

func TestManyFindingsLoseNoKindAndNoFailure(t *testing.T) {
	t.Parallel()
	const many = 2 * maxReasons
	for isInReason, mostReasons := range map[bool]int{false: 40, true: maxReasons + 8} {
		lr := &volleyv1.LeaseReport{}
		for i := range many {
			f := newFinding("odd", fmt.Sprint(i))
			reason := ""
			if isInReason {
				reason = f.GetText()
			}
			addReportedEnd(lr, 0, reason, f)
		}
		addReportedEnd(lr, 0, "in other words", finding.InputChanged.New("d.csv", "in other words"))
		addReportedEnd(lr, volleyv1.Outcome_OUTCOME_FAILED, "a late error <x>", newFinding("odd", "x"))
		j := applyAndReread(t, newRunningArray(t, many+2), entryOfLeaseReport(lr), nil, "").Job(1)

		if len(j.reasons) > mostReasons || len(j.findings) > maxWholeOfKind+2 {
			t.Errorf("%d reasons and %d findings are stored", len(j.reasons), len(j.findings))
		}
		if got := j.Failures()[0].GetReason(); got != "a late error <x>" {
			t.Errorf("the failure has the reason %q", got)
		}
		var changed sharding.Set
		j.AddChangedInput(&changed, many>>chunkBits)
		if changed.Len() != 1 || !changed.Contains(many) {
			t.Errorf("the tasks %v have a changed input", &changed)
		}
		total := uint64(0)
		for _, f := range finding.GroupByKind(FindingsOfTasks(j, false).Current) {
			total += f.GetTasks() + f.GetOmitted()
		}
		if total != many+1 {
			t.Errorf("the list accounts for %d of %d tasks", total, many+1)
		}
	}
}

func TestDecidingKindsOutlastAnyNumberOfReasons(t *testing.T) {
	t.Parallel()
	j := &Job{Spec: &volleyv1.JobSpec{WarningRules: &volleyv1.WarningRules{Error: []string{"lost"}}}, jobProgress: newJobProgress(true)}
	found := []*volleyv1.Finding{newFinding("odd", ""), newFinding("lost", ""), finding.InputChanged.New("", "changed")}
	for i := range keepNoTextFrom + 10 {
		at := internSuccess(j, fmt.Sprint(reasonReused, i), "", found)
		r := j.reasons[at]
		if !j.hasChangedInput(r) || findFatal(j, j.findings.resolve(r.findings)) == nil {
			t.Fatalf("reason %d has only %v", i, j.findings.resolve(r.findings))
		}
	}
	if len(j.reasons) > keepNoTextFrom+2 {
		t.Errorf("%d reasons are stored", len(j.reasons))
	}
}

// An older leader journals the findings of a newer worker without knowing them.
func TestOlderJournalHasOnlySentences(t *testing.T) {
	t.Parallel()
	const sentence = "input d.csv has changed since it was submitted: the next run repeats this task"
	for stamp, subject := range map[uint32]string{FormatFindings - 1: "", FormatFindings: "d.csv"} {
		lr := &volleyv1.LeaseReport{}
		addReportedEnd(lr, 0, sentence, finding.InputChanged.New("d.csv", sentence))
		s := newRunningArray(t, 1)
		if err := s.Replay(entryOfLeaseReport(lr), stamp); err != nil || s.Format() != stamp {
			t.Fatalf("stamp %d: format %d, %v", stamp, s.Format(), err)
		}
		if m := s.Job(1).snapshot(); stamp < FormatFindings && len(m.GetFindings())+len(m.GetReasonFindings()) > 0 {
			t.Errorf("an older snapshot has findings: %v", m)
		}
		reuse := &journalv1.Submit{Size: 1, Array: true, ReusesDetails: true, Spec: &volleyv1.JobSpec{Name: "j"}, Reuse: []*journalv1.Reuse{{FromJob: 1, Count: 1}}}
		s = applyAndReread(t, s, &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: reuse}}, nil, "")
		attempt := s.Task(s.Job(2), 0).GetAttempts()[0]
		f := findingtest.WantKind(t, finding.InputChanged, attempt.GetWarnings()...)
		if f.GetSubject() != subject || attempt.GetReason() != sentence || !s.Job(1).HasChangedInput() {
			t.Errorf("stamp %d: %v", stamp, attempt)
		}
	}
}

func TestSweepTaskHasFindingsOfAllRanks(t *testing.T) {
	t.Parallel()
	point := &Job{Size: 2, multiNode: &MultiNode{Phase: MultiNodeSucceeded}, jobProgress: newJobProgress(true)}
	for rank, kind := range []string{"lost", "odd"} {
		_, _, r := point.writableRecord(uint64(rank))
		r.setPhase(phaseSucceeded)
		r.reason = internSuccess(point, reasonExited, kind, []*volleyv1.Finding{newFinding(kind, "")})
	}
	sweep := &Job{jobProgress: newJobProgress(true)}
	i := internReasonOfPoint(sweep, point, point.reasons[1])
	if r := sweep.reasons[i]; r.detail != "lost" || len(findingsOfReason(sweep, r, true)) != 2 {
		t.Errorf("the task has %q and %v", r.detail, sweep.findings)
	}
}
