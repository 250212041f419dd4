// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestBillsCountOnceAndOutliveSnapshots(t *testing.T) {
	t.Parallel()
	s := New()
	apply := func(e *journalv1.Entry) { s = applyAndReread(t, s, e, nil, "") }
	hello := &volleyv1.Hello{NodeId: "n", Name: "n", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 2000}}
	apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: hello}}})
	apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 3, Array: true, Spec: &volleyv1.JobSpec{Name: "j"}}}})
	reportOf := func(source, serial uint64) *journalv1.Entry {
		limits := []*volleyv1.LimitBill{{Limit: "llm", Bill: &volleyv1.Bill{Requests: 1, GaveUp: 1}}}
		bills := &volleyv1.BillReport{Source: source, Serial: serial, Jobs: []*volleyv1.JobCharges{{Job: 1, Limits: limits}, {Job: 99, Limits: limits}}}
		return &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: "n", Epoch: 1, Session: s.WorkerByNode("n").Session, Report: &volleyv1.Report{Seq: 1, Bills: bills},
		}}}
	}
	if got := FormatOf(reportOf(7, 1)); got != FormatBills {
		t.Errorf("a report with bills has format %d", got)
	}
	if err := s.Replay(reportOf(9, 1), FormatBills-1); err != nil { // an older leader has ignored it
		t.Fatal(err)
	}
	for range 2 {
		apply(reportOf(7, 1))
		apply(reportOf(7, 2))
		apply(reportOf(3, 1))
	}
	apply(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: 1}}})
	apply(reportOf(3, 2))
	apply(&journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: 1, FailedOnly: true}}})
	apply(reportOf(3, 3))
	if ofRun, before := BillOfRun(s.Job(1)); ofRun.GetRequests() != 1 || before.GetRequests() != 4 {
		t.Errorf("this run has %v and the one before %v, want 1 and 4 requests", ofRun, before)
	}
	if got := Summarize(s, s.Job(1)).GetWarnings(); len(got) != 1 {
		t.Errorf("warnings %v, want one for all that gave up", got)
	}
}
