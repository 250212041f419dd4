// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestStageTimesCountOnceAndOutliveSnapshots(t *testing.T) {
	t.Parallel()
	s := New()
	apply := func(e *journalv1.Entry) { s = applyAndReread(t, s, e, nil, "") }
	hello := &volleyv1.Hello{NodeId: "n", Name: "n", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 2000}}
	apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: hello}}})
	apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 3, Array: true, Spec: &volleyv1.JobSpec{Name: "j"}}}})
	apply(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n", Job: 1, Attempt: 1, Parallel: 2, Runs: []uint64{0, 3}}}})
	reportOf := func(task uint64) *journalv1.Entry {
		times := &volleyv1.StageTimes{ReadingUs: 1, PreparingUs: 2, ModelUs: 3, WritingUs: 4}
		return &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: "n", Epoch: 1, Session: s.WorkerByNode("n").Session,
			Report: &volleyv1.Report{Seq: 1, Leases: []*volleyv1.LeaseReport{{LeaseId: 1, Finished: []uint64{task, 1}, StageTimes: times}}},
		}}}
	}
	if got := FormatOf(reportOf(0)); got != FormatStageTimes {
		t.Errorf("a report with times has format %d", got)
	}
	if err := s.Replay(reportOf(0), FormatStageTimes-1); err != nil { // an older leader has ignored these
		t.Fatal(err)
	}
	for _, task := range []uint64{1, 1, 2} {
		apply(reportOf(task))
	}
	if got := s.Job(1).Proto().GetStageTimes(); !proto.Equal(got, &volleyv1.StageTimes{ReadingUs: 2, PreparingUs: 4, ModelUs: 6, WritingUs: 8}) {
		t.Errorf("stage times %v, want those of two reports", got)
	}
}
