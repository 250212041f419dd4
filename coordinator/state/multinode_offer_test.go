// SPDX-License-Identifier: Apache-2.0

package state

import (
	"strings"
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestMultiNodeEnds: of what ends an attempt the first to happen decides, and a lost node
// is remembered beside what costs no attempt.
func TestMultiNodeEnds(t *testing.T) {
	t.Parallel()
	end := func(status string, at int64, lost, uncharged bool) multiNodeEnd {
		return multiNodeEnd{status: status, at: at, lost: lost, uncharged: uncharged}
	}
	for name, tt := range map[string]struct {
		ends   []multiNodeEnd
		status string
		lost   bool
	}{
		"a loss comes later":                     {[]multiNodeEnd{end("drain", 1, false, true), end("lost", 2, true, true)}, "drain", true},
		"a loss is said first":                   {[]multiNodeEnd{end("lost", 2, true, true), end("drain", 1, false, true)}, "drain", true},
		"a loss after a failure":                 {[]multiNodeEnd{end("failed", 1, false, false), end("lost", 2, true, true)}, "failed", false},
		"a loss is said before an older failure": {[]multiNodeEnd{end("lost", 2, true, true), end("failed", 1, false, false)}, "failed", false},
		"no loss":                                {[]multiNodeEnd{end("drain", 2, false, true), end("idle", 1, false, true)}, "idle", false},
		"at once":                                {[]multiNodeEnd{end("drain", 1, false, true), end("idle", 1, false, true)}, "drain", false},
	} {
		g := &MultiNode{}
		for _, e := range tt.ends {
			g.proposeEnd(e)
		}
		if g.proposedEnd.status != tt.status || g.proposedEnd.lost != tt.lost {
			t.Errorf("%s: %+v", name, *g.proposedEnd)
		}
	}
}

// TestMultiNodeGrantOfDifferentDevices: one lease has one kind of devices, so nodes that
// need different ones are not granted on one worker.
func TestMultiNodeGrantOfDifferentDevices(t *testing.T) {
	t.Parallel()
	for _, same := range []bool{true, false} {
		s := New()
		need := func(share uint32) *volleyv1.Resources {
			return &volleyv1.Resources{Gpu: 1, GpuRequest: &volleyv1.GpuRequest{ShareMilli: share}}
		}
		other := uint32(250)
		if same {
			other = 500
		}
		for _, e := range []*journalv1.Entry{
			{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
				NodeId: "n", Name: "n", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 8000},
				Devices: []*volleyv1.Device{{Uuid: "a", Name: "H200", MemoryBytes: 1 << 30, NumaNode: -1}, {Uuid: "b", Name: "H200", MemoryBytes: 1 << 30, NumaNode: -1}},
			}}}},
			{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 2, Spec: &volleyv1.JobSpec{Name: "g", Command: []string{"train"}, MultiNode: &volleyv1.MultiNode{
				Nodes: 2, ShareWorkers: true, Groups: []*volleyv1.NodeGroup{{First: 0, Count: 1, Resources: need(500)}, {First: 1, Count: 1, Resources: need(other)}},
			}}}}},
		} {
			if _, _, err := s.Apply(e); err != nil {
				t.Fatal(err)
			}
		}
		_, _, err := s.Apply(&journalv1.Entry{Op: &journalv1.Entry_GangGrant{GangGrant: &journalv1.GangGrant{
			Job: 1, Attempt: 1, Nodes: 2, Members: []*journalv1.GangMember{{NodeId: "n", Numbers: []uint32{0, 1}, Devices: []uint32{0, 1}}},
		}}})
		if same && err != nil || !same && (err == nil || !strings.Contains(err.Error(), "different devices")) {
			t.Errorf("same %v: %v", same, err)
		}
	}
}
