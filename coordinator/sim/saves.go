// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"math"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/core"
)

// line is the checkpoints of one index: what its store has, which knows nothing of the
// coordinators, and what was recorded of that.
type line struct {
	// lease is the one that may add to the store, number the newest checkpoint there.
	lease, number uint64
	// known is the newest that was told under a lease that held the index, by this attempt.
	known   uint64
	attempt uint32
	// free: the job was run again since, and the next attempt is held to nothing.
	free bool
}

func (o *oracle) line(job, index uint64) *line {
	if o.lines[job] == nil {
		o.lines[job] = map[uint64]*line{}
	}
	if o.lines[job][index] == nil {
		o.lines[job][index] = &line{}
	}
	return o.lines[job][index]
}

// save has every third execution make a checkpoint. It draws no
// random number, so that seeds stay what they are. Ranks save together, which is not simulated.
func (w *worker) save(l *lease, e *exec) {
	if e.id%3 != 0 || l.multiNode {
		return
	}
	o := w.s.oracle.line(l.job, e.index)
	if o.lease > l.id {
		w.s.stats.FencedSaves++
		return // the store refuses
	}
	o.number++
	w.s.note("worker %s saves checkpoint %d of %d:%d under lease %d", w.node, o.number, l.job, e.index, l.id)
	e.checkpoint = core.Checkpoint{Index: e.index, Number: o.number, Until: w.wallClock(w.s.now)}
}

// reportCheckpoint puts the newest checkpoint of an execution into the next report.
func (w *worker) reportCheckpoint(e *exec) {
	if e.checkpoint.Number > 0 {
		w.core.NoteCheckpoint(e.lease, e.checkpoint)
	}
}

// telling is an entry that is about to become part of the truth.
func (o *oracle) telling(st *state.State, e *journalv1.Entry) {
	if op := e.GetRerun(); op != nil {
		for _, l := range o.lines[op.GetJob()] {
			l.free = true
		}
	}
	op := e.GetWorkerReport()
	w := st.WorkerByNode(op.GetNodeId())
	for _, lr := range op.GetReport().GetLeases() {
		l := st.Lease(lr.GetLeaseId())
		for i, index := range indexesOf(lr.GetSaved()) {
			number := lr.GetSavedNumber()[i]
			if w == nil || l == nil || l.Worker != w.Num || !l.Holds(index) {
				o.s.stats.LateSaves++
				continue
			}
			if log := o.line(l.Job, index); l.Attempt > log.attempt || l.Attempt == log.attempt && number > log.known {
				log.known, log.attempt, log.free = number, l.Attempt, false
				o.s.stats.Saves++
			}
		}
	}
}

// told looks at what has become of the entry: the newest checkpoint is recorded, none of an
// attempt that was given up, and the next attempt is told.
func (o *oracle) told(st *state.State, e *journalv1.Entry, effects []state.Effect) {
	for _, lr := range e.GetWorkerReport().GetReport().GetLeases() {
		for _, index := range indexesOf(lr.GetSaved()) {
			job := o.jobOf(lr.GetLeaseId())
			if j := st.Job(job); j != nil {
				if got, want := st.Task(j, index).GetSaved(), o.line(job, index); got.GetNumber() != want.known || got.GetAttempt() != want.attempt {
					o.s.failf("checkpoint %d of attempt %d is recorded for %d:%d, its leases have told of %d of attempt %d", got.GetNumber(), got.GetAttempt(), job, index, want.known, want.attempt)
				}
			}
		}
	}
	for _, e := range effects {
		g, ok := e.(state.GrantEffect)
		if !ok || g.Grant.Gang != nil {
			continue
		}
		said := map[uint64]uint64{}
		for i := 0; i < len(g.Grant.GetSaved()); i += 2 {
			said[g.Grant.GetSaved()[i]] = g.Grant.GetSaved()[i+1]
		}
		set, _ := sharding.ParsePacked(g.Grant.GetRuns()) // the state has made it
		for index, l := range o.lines[g.Grant.GetJob()] {
			if l.known == 0 || !set.Contains(index) {
				continue
			}
			if got := said[index]; got != l.known && (got != 0 || !l.free) || got > l.number {
				o.s.failf("attempt %d of %d:%d is told of checkpoint %d; %d was recorded, its store has %d", g.Grant.GetAttempt(), g.Grant.GetJob(), index, got, l.known, l.number)
				return
			}
		}
	}
}

// jobOf is the job of a lease under which something was executed.
func (o *oracle) jobOf(lease uint64) uint64 {
	for _, e := range slices.Backward(o.execs) {
		if e.lease == lease {
			return e.job
		}
	}
	return math.MaxUint64
}
