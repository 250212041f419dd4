// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"errors"
	"net"
	"sync"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/multinode"
)

// multiNode is what a lease of a multi-node job has beside others. Its ranks take
// slots as other tasks do, prepare themselves as far as can be, and wait there
// for the start, which comes when all ranks of the job are so far. Guarded by
// Agent.mu but for what is set before open is closed.
type multiNode struct {
	multinode.Layout
	lease *lease

	// waiting is how many of the ranks are prepared.
	waiting int
	// portListener keeps the port free on which the ranks will meet, until they start.
	portListener net.Listener
	port         uint32
	// reported: the coordinator was told in this session that the ranks are ready, or have
	// started.
	reported bool
	// start is the coordinator's message to start. The ranks start once the worker may start
	// tasks.
	start   *volleyv1.GangStart
	started bool
	open    chan struct{} // closed with started

	// returned: the ranks were handed back and do not start any more.
	returned bool
	// leaving: its ranks here are stopped because the machine goes.
	leaving bool
	// over: nothing of the lease runs here any more, or will.
	over bool

	// saveOnce writes the start down for an agent that takes over the ranks.
	saveOnce sync.Once
}

func newMultiNode(l *lease, grant *volleyv1.Grant) *multiNode {
	return &multiNode{Layout: multinode.NewLayout(l.job.spec, grant), lease: l, open: make(chan struct{})}
}

// ready says whether all ranks could start now. Called under mu.
func (g *multiNode) ready() bool {
	return !g.returned && !g.over && g.lease.Unstarted() == 0 && g.waiting == g.RanksHere() && g.waiting == g.lease.Running()
}

var errStoppedBefore = errors.New("stopped before it was started")

// awaitStart blocks until the ranks of the multi-node job start. An error: this one does
// not.
func (t *Task) awaitStart() error {
	a, g := t.agent, t.multiNode
	a.mu.Lock()
	if g.started {
		a.mu.Unlock()
		return nil
	}
	if g.HasNode(g.MainNode) && g.portListener == nil {
		var err error
		if g.portListener, g.port, err = multinode.ReservePort(a.isPortTaken); err != nil {
			a.mu.Unlock()
			return err
		}
	}
	g.waiting++
	if g.ready() {
		a.reportMultiNode(g)
		a.startMultiNode(g) // it may have come before a rank was stopped and granted again
	}
	a.mu.Unlock()
	select {
	case <-g.open:
		return nil
	case <-t.Stopped():
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if g.started {
		return nil // and is stopped as what runs is
	}
	g.waiting--
	return errStoppedBefore
}

// isPortTaken says whether the ranks of another multi-node job meet at a port here. Called under mu.
func (a *Agent) isPortTaken(port uint32) bool {
	for l := range a.allLeases {
		if l.multiNode != nil && l.multiNode.port == port {
			return true
		}
	}
	return false
}

// reportMultiNode has the next message tell the coordinator about the multi-node job. Called under mu.
func (a *Agent) reportMultiNode(g *multiNode) {
	g.reported = false
	a.multiNodesUnreported = true
	if s := a.session; s != nil {
		s.nudge()
	}
}

// reportMultiNodeJobs is reportMultiNode for all multi-node jobs, at the beginning of a session. Called under mu.
func (a *Agent) reportMultiNodeJobs() {
	for l := range a.allLeases {
		if l.multiNode != nil && (l.multiNode.started || l.multiNode.ready()) {
			a.reportMultiNode(l.multiNode)
		}
	}
}

// leaveMultiNode has the coordinator stop the ranks on other nodes as well. They could not go on
// alone, and now all ranks can still make a last checkpoint together.
func (a *Agent) leaveMultiNode(g *multiNode) {
	if !g.leaving {
		g.leaving = true
		a.reportMultiNode(g)
	}
}

// takeMultiNodeReports returns what the coordinator has not been told: which multi-node jobs are ready or have
// started, and which have to stop.
func (a *Agent) takeMultiNodeReports() (list []*volleyv1.GangReady, leaving []uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.multiNodesUnreported {
		return nil, nil
	}
	a.multiNodesUnreported = false
	for l := range a.allLeases {
		g, id := l.multiNode, l.ID()
		if g == nil || g.reported || !g.started && !g.ready() {
			continue
		}
		g.reported = true
		if g.leaving {
			leaving = append(leaving, id)
		}
		r := &volleyv1.GangReady{LeaseId: id, Port: g.port}
		if g.started {
			r.Started = &volleyv1.GangStart{MasterAddr: g.start.GetMasterAddr(), MasterPort: g.start.GetMasterPort(), Secret: g.start.GetSecret()}
		}
		list = append(list, r)
	}
	return list, leaving
}

// multiNodeStart handles the coordinator's message that a multi-node job starts. Called under mu.
func (a *Agent) multiNodeStart(m *volleyv1.GangStart) {
	l := a.findLease(m.GetLeaseId())
	if l == nil || l.multiNode == nil || l.multiNode.started {
		return // it has gone, or this is a repetition
	}
	if n := len(m.GetNodes()); n != int(l.multiNode.Nodes) || m.GetMasterPort() == 0 || m.GetMasterAddr() == "" {
		a.log.Error("ignored a malformed start of a multi-node job", "lease", l.ID(), "nodes", n, "want", l.multiNode.Nodes)
		return
	}
	l.multiNode.start = m
	a.startMultiNode(l.multiNode)
}

// startMultiNode starts the ranks of a multi-node job if the coordinator has said so, all ranks are prepared and
// the worker may start tasks. Called under mu.
func (a *Agent) startMultiNode(g *multiNode) {
	if g.start == nil || g.started || a.stopping || !g.ready() || !a.mayStart() {
		return
	}
	if g.portListener != nil {
		_ = g.portListener.Close() // it was held and not used
		g.portListener = nil
	}
	g.started = true
	close(g.open)
	a.notify() // programs of other nodes may wait for it
}

// startMultiNodeJobs tries again to start the multi-node jobs that had to wait. Called under mu.
func (a *Agent) startMultiNodeJobs() {
	if a.multiNodeJobs == 0 {
		return
	}
	for l := range a.allLeases {
		if l.multiNode != nil && l.multiNode.start != nil {
			a.startMultiNode(l.multiNode)
		}
	}
}

// returnWaitingRanks hands the ranks of the slot's multi-node job back as not started, if they still wait
// for the start; otherwise it returns false. Called under mu.
func (a *Agent) returnWaitingRanks(s *slot, reason string) bool {
	l := s.lease
	if l == nil || l.multiNode == nil || l.multiNode.started || s.task.started.Load() {
		return false
	}
	l.multiNode.returned = true
	a.stopSlot(s, core.Returned, reason)
	return true
}

// setMultiNode makes l a lease of a multi-node job. Called under mu.
func (a *Agent) setMultiNode(l *lease, g *multiNode) {
	l.multiNode = g
	a.multiNodeJobs++
}

// endMultiNode frees what the multi-node job of a lease holds, once no rank of it runs here or will. Called
// under mu.
func (a *Agent) endMultiNode(l *lease) {
	g := l.multiNode
	if g == nil || g.over || l.Running() > 0 || l.Unstarted() > 0 {
		return
	}
	g.over = true
	a.multiNodeJobs--
	a.notify()
	if g.portListener != nil {
		_ = g.portListener.Close()
		g.portListener = nil
	}
	if g.started && a.procs != nil {
		a.procs.endMultiNode(l.ID())
	}
}
