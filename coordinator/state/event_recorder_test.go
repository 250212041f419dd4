// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// mustFold checks the events of the last entry against the state. All scripts and models call it.
func mustFold(t interface{ Fatalf(string, ...any) }, fold *EventFold, s *State) {
	err := fold.Add(s.Events())
	if err == nil {
		err = fold.Check(s)
	}
	if err != nil {
		t.Fatalf("%v; the entry has the events\n%s", err, strings.Join(eventLines(s), "\n"))
	}
}

func eventLines(s *State) (lines []string) {
	for _, e := range s.Events() {
		line := fmt.Sprint(e.Job)
		if e.Tasks.Count > 0 {
			line += fmt.Sprintf(":%d+%d", e.Tasks.First, e.Tasks.Count)
		}
		line += " " + strings.TrimPrefix(e.To().String(), "JOB_STATE_")
		if e.Attempt > 0 {
			line += fmt.Sprint(" #", e.Attempt)
		}
		if code, ok := e.ExitCode(); ok {
			line += fmt.Sprint(" exit ", code)
		}
		if e.Reason != "" && e.Reason != reasonExited {
			line += ": " + e.Reason
		}
		lines = append(lines, line)
	}
	return lines
}

func TestEvents(t *testing.T) {
	t.Parallel()
	submit := func(size uint64, after ...*journalv1.Depend) *journalv1.Entry {
		return &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{
			Size: size, Array: size > 1, DependsOn: after, Spec: &volleyv1.JobSpec{Name: "j", Retry: &volleyv1.Retry{Attempts: 2}},
		}}}
	}
	grant := func(attempt uint32, runs ...uint64) *journalv1.Entry {
		return &journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n", Job: 1, Attempt: attempt, Parallel: 1, Runs: runs}}}
	}
	report := func(lr *volleyv1.LeaseReport) *journalv1.Entry {
		return &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: "n", Epoch: 1, Session: 1, Report: &volleyv1.Report{Seq: 1, Leases: []*volleyv1.LeaseReport{lr}},
		}}}
	}
	cancel := &journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: 1, Reason: "enough"}}}
	const ok, failed, notStarted = 0, uint32(volleyv1.Outcome_OUTCOME_FAILED), uint32(volleyv1.Outcome_OUTCOME_NOT_STARTED)
	type step struct {
		entry *journalv1.Entry
		want  []string
	}
	for name, steps := range map[string][]step{
		"a job of one task is retried": {
			{submit(1), []string{"1 RUNNABLE"}},
			{grant(1, 0, 1), []string{"1 STARTING #1"}},
			{report(&volleyv1.LeaseReport{LeaseId: 1, Finished: []uint64{0, 1}, Outcome: []uint32{notStarted}}), []string{"1 RUNNABLE #1: " + reasonNotStarted}},
			{grant(2, 0, 1), []string{"1 STARTING #2"}},
			{report(&volleyv1.LeaseReport{LeaseId: 2, Started: []uint64{0, 1}}), []string{"1 RUNNING #2"}},
			{report(&volleyv1.LeaseReport{LeaseId: 2, Finished: []uint64{0, 1}}), []string{"1 SUCCEEDED #2 exit 0"}},
		},
		"short tasks have run, and a job ends before its dependent begins": {
			{submit(1000), []string{"1 RUNNABLE", "1:0+1000 RUNNABLE"}},
			{submit(1, &journalv1.Depend{Job: 1}), []string{"2 PENDING"}},
			{grant(1, 0, 1000), []string{"1:0+1000 STARTING #1", "1 STARTING"}},
			{
				report(&volleyv1.LeaseReport{LeaseId: 1, Finished: []uint64{0, 1000}}),
				[]string{"1:0+1000 RUNNING #1", "1:0+1000 SUCCEEDED #1 exit 0", "1 RUNNING", "1 SUCCEEDED", "2 RUNNABLE"},
			},
			{&journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: 1}}}, []string{"1 RUNNING", "1:0+1000 RUNNABLE #1"}},
		},
		"a huge array is cancelled by ranges": {
			{submit(1e8), []string{"1 RUNNABLE", "1:0+100000000 RUNNABLE"}},
			{submit(1e8, &journalv1.Depend{Job: 1, Type: nToN}), []string{"2 PENDING", "2:0+100000000 PENDING"}},
			{grant(1, 5000, 2), []string{"1:5000+2 STARTING #1", "1 STARTING"}},
			{
				report(&volleyv1.LeaseReport{LeaseId: 1, Finished: []uint64{5000, 2}, Outcome: []uint32{failed, ok}, ExitCode: []uint32{3, 0}}),
				[]string{
					"1:5000+1 RUNNING #1", "1:5000+1 RUNNABLE #1 exit 3", "1:5001+1 RUNNING #1", "1:5001+1 SUCCEEDED #1 exit 0",
					"2:5001+1 RUNNABLE", "1 RUNNING", "2 RUNNABLE",
				},
			},
			{cancel, []string{
				"1:0+5000 FAILED: enough", "1:5000+1 FAILED #1: enough", "1:5002+99994998 FAILED: enough",
				"2:0+5001 FAILED: " + reasonDependency, "2:5002+99994998 FAILED: " + reasonDependency, "1 FAILED: enough",
			}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, fold := New(), new(EventFold)
			mustApplyEntry(t, s, &journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
				NodeId: "n", Name: "n", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 64_000},
			}}}})
			for n, step := range steps {
				mustApplyEntry(t, s, proto.CloneOf(step.entry))
				if diff := cmp.Diff(step.want, eventLines(s)); diff != "" {
					t.Fatalf("step %d (-want +got):\n%s", n, diff)
				}
				mustFold(t, fold, s)
			}
		})
	}
}
