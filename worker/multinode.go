// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"io"
	"log/slog"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/executor"
	"github.com/volley-batch/volley/worker/multinode"
)

// multiNode is the state of a lease of a multi-node job. Its ranks take slots like other tasks, prepare as
// far as possible, and wait there until all ranks of the job are ready. Guarded by the state lock; ranks
// read Layout and Start without it once startC is closed.
type multiNode struct {
	executor.MultiNode
	lease *lease

	waiting int // number of ranks that are prepared
	// portReservation holds the rendezvous port until the ranks start.
	portReservation io.Closer
	port            uint32
	// reported: the coordinator was told in this session that the ranks are ready or have started.
	reported bool
	started  bool
	startC   chan struct{} // closed when started is set

	returned bool // the ranks were handed back and will not start
	leaving  bool // the ranks are being stopped because the worker or its machine is leaving
	over     bool // no rank of the lease runs here any more, or will
}

// ready reports whether all ranks of the lease could start now.
func (g *multiNode) ready() bool {
	return !g.returned && !g.over && g.lease.Unstarted() == 0 && g.waiting == g.RanksHere() && g.waiting == g.lease.Running()
}

func (g *multiNode) hasRanksElsewhere() bool { return len(g.NodesHere) < int(g.Nodes) }

// releasePort frees the rendezvous port.
func (g *multiNode) releasePort() {
	if g.portReservation != nil {
		_ = g.portReservation.Close()
		g.portReservation = nil
	}
}

// multiNodeJobs starts the ranks of multi-node jobs together with those on other workers. Its methods are
// called under mu, except those that take it.
type multiNodeJobs struct {
	log      *slog.Logger
	mu       *stateLock
	core     workerCore
	link     *link
	mayStart func() bool        // reports whether the worker may start tasks
	onEnd    func(lease uint64) // called when the ranks of a lease have ended

	// Guarded by mu.
	count      int  // number of leases of multi-node jobs
	unreported bool // one of them has news for the coordinator
}

// add makes l a lease of the multi-node job that grant describes.
func (mn *multiNodeJobs) add(l *lease, grant *volleyv1.Grant) *multiNode {
	g := &multiNode{lease: l, startC: make(chan struct{})}
	g.Layout = multinode.NewLayout(l.job.Spec, grant)
	g.AwaitStart = func(t *Task) error { return mn.awaitStart(g, t) }
	l.multiNode = g
	mn.count++
	return g
}

// awaitStart blocks until the ranks start. After an error, the rank t must not start.
func (mn *multiNodeJobs) awaitStart(g *multiNode, t *Task) error {
	mn.mu.Lock()
	if g.started {
		mn.mu.Unlock()
		return nil
	}
	if g.HasNode(g.MainNode) && g.portReservation == nil {
		var err error
		if g.portReservation, g.port, err = multinode.ReservePort(mn.isPortTaken); err != nil {
			mn.mu.Unlock()
			return err
		}
	}
	g.waiting++
	if g.ready() {
		mn.report(g)
		mn.tryStart(g) // the start may have arrived before a rank was stopped and granted again
	}
	mn.mu.Unlock()
	select {
	case <-g.startC:
		return nil
	case <-t.Stopped():
	}
	mn.mu.Lock()
	defer mn.mu.Unlock()
	if g.started {
		return nil // it is then stopped like any running task
	}
	g.waiting--
	return executor.ErrStoppedBeforeStart
}

// isPortTaken reports whether port is the rendezvous port of another multi-node job on this node.
func (mn *multiNodeJobs) isPortTaken(port uint32) bool {
	for l := range mn.core.allLeases {
		if l.multiNode != nil && l.multiNode.port == port {
			return true
		}
	}
	return false
}

// handleStart handles the coordinator's message that a multi-node job starts.
func (mn *multiNodeJobs) handleStart(m *volleyv1.GangStart) {
	l := mn.core.findLease(m.GetLeaseId())
	if l == nil || l.multiNode == nil || l.multiNode.started {
		return // the lease is gone, or the message is a duplicate
	}
	if n := len(m.GetNodes()); n != int(l.multiNode.Nodes) || m.GetMasterPort() == 0 || m.GetMasterAddr() == "" {
		mn.log.Error("ignored a malformed start of a multi-node job", "lease", l.ID(), "nodes", n, "want", l.multiNode.Nodes)
		return
	}
	l.multiNode.Start = m
	mn.tryStart(l.multiNode)
}

// tryStart starts the ranks if the coordinator has said so, all of them are prepared, and the worker may
// start tasks.
func (mn *multiNodeJobs) tryStart(g *multiNode) {
	if g.Start == nil || g.started || !g.ready() || !mn.mayStart() {
		return
	}
	g.releasePort()
	g.started = true
	close(g.startC)
	mn.mu.notify() // programs of other nodes may wait for it
}

// tryStartAll calls tryStart for the jobs that had to wait.
func (mn *multiNodeJobs) tryStartAll() {
	if mn.count == 0 {
		return
	}
	for l := range mn.core.allLeases {
		if l.multiNode != nil && l.multiNode.Start != nil {
			mn.tryStart(l.multiNode)
		}
	}
}

// leave has the coordinator stop the ranks on other nodes too. They could not continue alone, and this way
// all ranks can still make a last checkpoint together.
func (mn *multiNodeJobs) leave(g *multiNode) {
	if !g.leaving {
		g.leaving = true
		mn.report(g)
	}
}

// end releases what the multi-node job of l holds, if no rank of it runs here any more, or will.
func (mn *multiNodeJobs) end(l *lease) {
	g := l.multiNode
	if g == nil || g.over || l.Running() > 0 || l.Unstarted() > 0 {
		return
	}
	g.over = true
	mn.count--
	mn.mu.notify()
	g.releasePort()
	if g.started {
		mn.onEnd(l.ID())
	}
}

// report has the next message tell the coordinator the state of g.
func (mn *multiNodeJobs) report(g *multiNode) {
	g.reported = false
	mn.unreported = true
	mn.link.wakeWriterLocked()
}

// reportAll calls report for all jobs that are ready or have started, at the start of a session.
func (mn *multiNodeJobs) reportAll() {
	for l := range mn.core.allLeases {
		if l.multiNode != nil && (l.multiNode.started || l.multiNode.ready()) {
			mn.report(l.multiNode)
		}
	}
}

// takeReports returns what the coordinator has not been told yet: which jobs are ready or have started,
// and which must stop.
func (mn *multiNodeJobs) takeReports() (list []*volleyv1.GangReady, leaving []uint64) {
	mn.mu.Lock()
	defer mn.mu.Unlock()
	if !mn.unreported {
		return nil, nil
	}
	mn.unreported = false
	for l := range mn.core.allLeases {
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
			r.Started = &volleyv1.GangStart{MasterAddr: g.Start.GetMasterAddr(), MasterPort: g.Start.GetMasterPort(), Secret: g.Start.GetSecret()}
		}
		list = append(list, r)
	}
	return list, leaving
}
