// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"
	"strings"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// multiNode reads nodes=4 min=2 ranks=2 main=1 end=main share hold=MS estimate=MS
// group=FIRST+COUNT[:host][:cpu=N], and makes the submit that of a multi-node job.
func (a args) multiNode(op *journalv1.Submit) {
	if _, ok := a.get("nodes"); !ok {
		return
	}
	m := &volleyv1.MultiNode{
		Nodes: uint32(a.numOf("nodes", 0)), MinNodes: uint32(a.numOf("min", 0)), RanksPerNode: uint32(a.numOf("ranks", 0)),
		MainNode: uint32(a.numOf("main", 0)), ShareWorkers: a.flag("share"), HoldMs: int64(a.numOf("hold", 0)),
	}
	if end, _ := a.get("end"); end == "main" {
		m.End = volleyv1.GangEnd_GANG_END_MAIN
	}
	for _, w := range a.pos {
		v, ok := strings.CutPrefix(w, "group=")
		if !ok {
			continue
		}
		parts := strings.Split(v, ":")
		first, count, _ := strings.Cut(parts[0], "+")
		g := &volleyv1.NodeGroup{First: uint32(a.parse(first)), Count: uint32(a.parse(count))}
		for _, p := range parts[1:] {
			if cpu, ok := strings.CutPrefix(p, "cpu="); ok {
				g.Resources = &volleyv1.Resources{CpuMilli: int64(a.parse(cpu))}
			}
			g.HostOnly = g.HostOnly || p == "host"
		}
		m.Groups = append(m.Groups, g)
	}
	op.Spec.MultiNode, op.Spec.Command = m, []string{"train"}
	op.Spec.Resources.Exclusive = a.flag("exclusive")
	op.Spec.EstimateMs = int64(a.numOf("estimate", 0))
	if _, ok := a.get("size"); !ok {
		op.Size = sharding.Ranks(m)
	}
}

// multiNodeGrant reads NODE:0,1, job=, attempt=, nodes= and devices=, which are those of
// the first member; else Room chooses them.
func (a args) multiNodeGrant(s *script) *journalv1.GangGrant {
	op := &journalv1.GangGrant{Job: a.numOf("job", 1), Attempt: uint32(a.numOf("attempt", 1))}
	for _, w := range a.pos {
		node, numbers, ok := strings.Cut(w, ":")
		if !ok || strings.Contains(node, "=") {
			continue
		}
		m := &journalv1.GangMember{NodeId: node}
		for n := range strings.SplitSeq(numbers, ",") {
			m.Numbers = append(m.Numbers, uint32(a.parse(n)))
		}
		op.Members = append(op.Members, m)
		op.Nodes += uint32(len(m.Numbers))
	}
	op.Nodes = uint32(a.numOf("nodes", uint64(op.Nodes)))
	j := s.st.Job(op.GetJob())
	if j == nil || j.MultiNode() == nil {
		return op
	}
	for i, m := range op.Members {
		if _, ok := a.get("devices"); ok && i == 0 {
			m.Devices = a.devicesOf("devices")
			continue
		}
		w := s.st.WorkerByNode(m.GetNodeId())
		if w == nil {
			continue
		}
		room := w.Room()
		for _, n := range m.GetNumbers() {
			for range j.MultiNode().RanksPerNode() {
				devices, _ := room.Take(j.NodeShape(n))
				m.Devices = append(m.Devices, devices...)
			}
		}
	}
	return op
}

var phaseNames = [...]string{"waiting", "held", "running", "ending", "closing", "succeeded", "failed"}

// multiNodeJobs says where multi-node jobs are.
func (s *script) multiNodeJobs() {
	for _, id := range s.st.JobIDs() {
		j := s.st.Job(id)
		g := j.MultiNode()
		if g == nil {
			continue
		}
		fmt.Fprintf(&s.out, "multinode %d: %s, attempt %d with %d nodes", id, phaseNames[g.Phase], g.Attempt, g.Nodes)
		for _, l := range j.Leases() {
			l := s.st.Lease(l)
			fmt.Fprintf(&s.out, "; lease %d of %s: nodes %v", l.ID, s.st.Worker(l.Worker).Name(), l.Numbers)
		}
		if held := slices.Contains(s.st.HeldMultiNodeJobs(), id); held {
			s.out.WriteString("; listed as held")
		}
		s.out.WriteString("\n")
	}
}
