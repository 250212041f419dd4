// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"strings"
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// TestTasks: what runs is listed with its devices, those of ranks each with its
// own, also where nodes of the multi-node job differ.
func TestTasks(t *testing.T) {
	t.Parallel()
	s := New()
	now := int64(1000)
	apply := func(e *journalv1.Entry) {
		t.Helper()
		e.TimeMs = now
		if _, _, err := s.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	hello := &volleyv1.Hello{NodeId: "n", Name: "n", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 64000}}
	for i := range 8 {
		hello.Devices = append(hello.Devices, &volleyv1.Device{Uuid: fmt.Sprintf("GPU-%d", i), Name: "NVIDIA H200", MemoryBytes: 1 << 30})
	}
	apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: hello}}})
	apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 4, Array: true, Spec: &volleyv1.JobSpec{
		Name: "share", Command: []string{"x"}, Resources: &volleyv1.Resources{CpuMilli: 500, Gpu: 1, GpuRequest: &volleyv1.GpuRequest{ShareMilli: 250}},
	}}}})
	multiNode := &volleyv1.JobSpec{
		Name: "multinode", Command: []string{"x"}, Resources: &volleyv1.Resources{CpuMilli: 1000, Gpu: 2},
		MultiNode: &volleyv1.MultiNode{Nodes: 2, RanksPerNode: 2, ShareWorkers: true, Groups: []*volleyv1.NodeGroup{
			{First: 0, Count: 1, Resources: &volleyv1.Resources{CpuMilli: 2000, Gpu: 1}},
		}},
	}
	apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: sharding.Ranks(multiNode.MultiNode), Spec: multiNode}}})
	apply(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{Job: 1, NodeId: "n", Attempt: 1, Parallel: 1, Runs: []uint64{0, 2}, Devices: []uint32{7}}}})
	apply(&journalv1.Entry{Op: &journalv1.Entry_GangGrant{GangGrant: &journalv1.GangGrant{Job: 2, Attempt: 1, Nodes: 2, Members: []*journalv1.GangMember{
		{NodeId: "n", Numbers: []uint32{0, 1}, Devices: []uint32{3, 1, 0, 2, 4, 6}},
	}}}})
	w := s.WorkerByNode("n")
	if n := len(w.Leases()); n != 2 {
		t.Fatalf("%d leases", n)
	}
	list := func() string {
		var out []string
		for k := range s.Tasks(w) {
			out = append(out, fmt.Sprintf("%d:%d %v %d/%d", k.Job.ID, k.Index, k.Devices, k.Need.CPUMilli, k.Need.Share))
			if k.Started != 1500 {
				t.Errorf("%d:%d has started at %d", k.Job.ID, k.Index, k.Started)
			}
		}
		return strings.Join(out, "\n")
	}
	if got := list(); got != "" {
		t.Errorf("before anything has started:\n%s", got)
	}
	report := &volleyv1.Report{Seq: 1}
	for i, id := range w.Leases() {
		started := []uint64{1, 1} // index 1 of the array
		if i == 1 {
			started = []uint64{0, 4}
		}
		report.Leases = append(report.Leases, &volleyv1.LeaseReport{LeaseId: id, Started: started})
	}
	now = 1500
	apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{NodeId: "n", Epoch: 1, Session: w.Session, Report: report}}})
	want := strings.Join([]string{
		"1:1 [7] 500/250", "2:0 [3] 2000/1000", "2:1 [1] 2000/1000", "2:2 [0 2] 1000/1000", "2:3 [4 6] 1000/1000",
	}, "\n")
	if got := list(); got != want {
		t.Errorf("running:\n%s\nwant:\n%s", got, want)
	}
	for range s.Tasks(w) { // it can be left
		break
	}
}
