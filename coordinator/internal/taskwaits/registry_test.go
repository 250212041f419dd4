// SPDX-License-Identifier: Apache-2.0

package taskwaits

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/render"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// newStateWithLease has an array of three tasks on the node "a". Two have started.
func newStateWithLease(t *testing.T) *state.State {
	t.Helper()
	st := state.New()
	for _, e := range []*journalv1.Entry{
		{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: &volleyv1.JobSpec{Name: "a"}, Size: 3, Array: true}}},
		{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{NodeId: "n", Name: "a", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 8000}}}}},
		{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n", Job: 1, Attempt: 1, Parallel: 3, Runs: []uint64{0, 3}}}},
		{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: "n", Epoch: 1, Session: 1, Report: &volleyv1.Report{Seq: 1, Leases: []*volleyv1.LeaseReport{{LeaseId: 1, Started: []uint64{0, 2}}}},
		}}},
	} {
		if _, _, err := st.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	return st
}

func TestWarningsOfAJob(t *testing.T) {
	t.Parallel()
	st := newStateWithLease(t)
	r := New()
	r.SetWarnings(2, []*volleyv1.TaskWarning{{Job: 1, Text: "of a worker without its tasks"}})
	r.SetWarnings(1, []*volleyv1.TaskWarning{{Job: 2, Text: "of another job"}, {Job: 1, Index: 1, Text: "idle"}, {Job: 1, Text: "idle"}})
	if got := r.WarningsOf(st, st.Job(1)); len(got) != 1 || got[0].GetTask()+" "+got[0].GetNode()+" "+got[0].GetText() != "1:1 a idle" {
		t.Errorf("got %v", got)
	}
	r.ForgetWorker(1)
	if got := r.WarningsOf(st, st.Job(1)); got != nil {
		t.Errorf("got %v from a worker that has left", got)
	}
}

func TestFlowHasTheWarningsOfItsSteps(t *testing.T) {
	t.Parallel()
	st := state.New()
	flow := &volleyv1.JobSpec{Name: "f", Flow: &volleyv1.Flow{Steps: []*volleyv1.FlowStep{{Name: "ask"}}}}
	run := &journalv1.FlowRun{Steps: []*journalv1.StepRun{{State: volleyv1.StepState_STEP_STATE_WAITING}}}
	for _, submit := range []*journalv1.Submit{
		{Spec: flow, Size: 1, Array: true, FlowRun: run},
		{Spec: &volleyv1.JobSpec{Name: "f.ask", StepOf: &volleyv1.StepOf{Job: 1}}, Size: 1},
	} {
		if _, _, err := st.Apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: submit}}); err != nil {
			t.Fatal(err)
		}
	}
	r := New()
	r.SetJobWarning(2, &volleyv1.Finding{Text: "of the step"})
	r.SetJobWarning(3, &volleyv1.Finding{Text: "of another job"})
	if got := r.WarningsOf(st, st.Job(1)); len(got) != 1 || got[0].GetJob() != 2 {
		t.Errorf("got %v", got)
	}
}

func TestWaitsOfAJob(t *testing.T) {
	t.Parallel()
	st := newStateWithLease(t)
	r, job := New(), st.Job(1)
	want := func(task *uint64, allSince int64, text string) {
		t.Helper()
		if got, since := render.Waits(r.OfJob(st, job, task), time.UnixMilli(0)), r.AllWaitSince(st, job); got != text || since != allSince {
			t.Errorf("%q, all since %d\nwant %q, %d", got, since, text, allSince)
		}
	}
	storing := func(index uint64, since int64) *volleyv1.TaskWait {
		return &volleyv1.TaskWait{LeaseId: 1, Index: index, Count: 1, Wait: &volleyv1.Wait{Kind: volleyv1.WaitKind_WAIT_KIND_OUTPUT_STORE, Detail: "over quota", Since: since}}
	}
	r.SetTasks(2, []*volleyv1.TaskWait{storing(0, 1000)}) // not the worker of the lease
	want(nil, 0, "")
	r.SetTasks(1, []*volleyv1.TaskWait{storing(0, 2000), storing(1, 1000), storing(9, 1)})
	want(nil, 2000, "2 tasks wait on node a to store outputs, since 00:00:01 UTC: over quota")
	r.SetDisk(1, &volleyv1.DiskShortage{Path: "/data", Free: 12, Needed: 1000, Inodes: true})
	want(new(uint64(2)), 2000, "1 task waits for disk space on node a: 12 free inodes in /data, 1000 needed")
	if stalled := r.CountStalledTransfers(st, 1); stalled != 2 {
		t.Errorf("%d transfers are stalled, want 2", stalled)
	}
	if tasks, until := r.OfLease(st.Lease(1)); tasks != 3 || until != 0 {
		t.Errorf("%d tasks of the lease wait until %d", tasks, until)
	}

	r.ForgetWorker(1)
	r.SetTasks(1, []*volleyv1.TaskWait{{LeaseId: 1, Count: 1, Wait: &volleyv1.Wait{Kind: volleyv1.WaitKind_WAIT_KIND_PAUSE, Limit: "web", Key: "example.com", Since: 1}}})
	for refusedJob, words := range map[uint64]string{1: ": slow down", 2: ""} {
		r.SetPauses(map[PauseID]*volleyv1.Pause{{Limit: "web", Key: "example.com"}: {Until: 60_000, Reason: "slow down", Job: refusedJob}})
		want(nil, 0, "1 task waits for example.com, which has asked for a pause until 00:01:00 UTC"+words)
	}
}
