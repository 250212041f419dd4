// SPDX-License-Identifier: Apache-2.0

package workertest

import (
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// multiNode is the extra state of a lease of a multi-node job. Its ranks wait
// for start.
type multiNode struct {
	start *volleyv1.GangStart
	said  bool // reported as ready in this session
}

// newlyReady returns the leases of multi-node jobs that have not been reported
// as ready in this session. Called under mu.
func (w *Worker) multiNodeNews() (list []*volleyv1.GangReady) {
	if w.o.Unready {
		return nil
	}
	for _, l := range w.core.Leases() {
		g, id := l.Data.multiNode, l.ID()
		if g == nil || g.said || l.Unstarted() == 0 && l.Running() == 0 {
			continue
		}
		g.said = true
		r := &volleyv1.GangReady{LeaseId: id, Port: uint32(20000 + id)}
		if s := g.start; s != nil {
			r.Started = &volleyv1.GangStart{MasterAddr: s.GetMasterAddr(), MasterPort: s.GetMasterPort(), Secret: s.GetSecret()}
		}
		list = append(list, r)
	}
	return list
}

// Ready undoes Options.Unready: the worker reports its multi-node jobs as
// ready.
func (w *Worker) Ready() {
	w.mu.Lock()
	w.o.Unready = false
	w.unlockAndReport()
}

// Deaf makes the worker miss the starts of multi-node jobs, as if its session
// broke just before.
func (w *Worker) Deaf(yes bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deaf = yes
}

// MultiNodeStart returns the start that a lease has received, or nil.
func (w *Worker) MultiNodeStart(lease uint64) *volleyv1.GangStart {
	w.mu.Lock()
	defer w.mu.Unlock()
	if g := w.multiNodeOf(lease); g != nil {
		return g.start
	}
	return nil
}

// multiNodeOf returns nil unless the worker holds the lease and it belongs to a
// multi-node job. Called under mu.
func (w *Worker) multiNodeOf(lease uint64) *multiNode {
	if l := w.core.Lease(lease); l != nil {
		return l.Data.multiNode
	}
	return nil
}
