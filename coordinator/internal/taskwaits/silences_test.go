// SPDX-License-Identifier: Apache-2.0

package taskwaits

import (
	"testing"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// startTwoTasks returns a state in which tasks 0 and 1 of job 1 run under lease 1.
func startTwoTasks(t *testing.T, spec *volleyv1.JobSpec) *state.State {
	t.Helper()
	grant := &journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n", Job: 1, Attempt: 1, Parallel: 2, Runs: []uint64{0, 2}}}}
	if spec.GetMultiNode() != nil {
		members := []*journalv1.GangMember{{NodeId: "n", Numbers: []uint32{0}}}
		grant.Op = &journalv1.Entry_GangGrant{GangGrant: &journalv1.GangGrant{Job: 1, Attempt: 1, Nodes: 1, Members: members}}
	}
	st := state.New()
	for _, e := range []*journalv1.Entry{
		{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: spec, Size: 2, Array: spec.GetMultiNode() == nil}}},
		{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{NodeId: "n", Name: "a", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 8000}}}}},
		grant,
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

func TestSilentAttempts(t *testing.T) {
	t.Parallel()
	const minute = 60_000
	ranks := &volleyv1.MultiNode{Nodes: 1, RanksPerNode: 2}
	for _, c := range []struct {
		name        string
		multiNode   *volleyv1.MultiNode
		timeout     int64 // minutes, like silent
		silent      []int64
		signs       uint64
		wantUnusual string
		wantOverdue int
	}{
		{"nothing is ended by default", nil, 0, []int64{500, 900}, 9, "1:1", 0},
		{"a slow start is usual", nil, 0, []int64{1}, 0, "", 0},
		{"each task by itself", nil, 10, []int64{10, 9}, 9, "1:0", 1},
		{"a start has twice the time", nil, 10, []int64{19, 20}, 0, "1:1", 1},
		{"one rank prints for all", ranks, 10, []int64{60}, 9, "", 0},
		{"the last active rank counts", ranks, 10, []int64{60, 9}, 9, "1", 0},
		{"all ranks are one attempt", ranks, 10, []int64{60, 10}, 9, "1", 1},
	} {
		st := startTwoTasks(t, &volleyv1.JobSpec{Name: "a", Run: "true", MultiNode: c.multiNode, SilenceTimeoutMs: c.timeout * minute})
		var clocks []*volleyv1.TaskSilence
		for i, silent := range c.silent {
			clocks = append(clocks, &volleyv1.TaskSilence{LeaseId: 1, Index: uint64(i), Count: 1, SilentMs: silent * minute, Signs: c.signs})
		}
		r := New()
		r.SetSilences(1, clocks)
		if got := r.Silences.DescribeUnusual(st, st.Job(1)); got.GetTask() != c.wantUnusual {
			t.Errorf("%s: unusual is %v, want %q", c.name, got, c.wantUnusual)
		}
		if got := len(r.Silences.ListOverdue(st)); got != c.wantOverdue {
			t.Errorf("%s: %d are overdue, want %d", c.name, got, c.wantOverdue)
		}
		r.ForgetWorker(1)
		r.SetSilences(2, clocks)
		if got := r.Silences.DescribeJob(st, st.Job(1), nil); got != nil {
			t.Errorf("%s: %v, by the word of a worker that lacks the lease", c.name, got)
		}
	}
}
