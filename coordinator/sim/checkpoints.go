// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	"github.com/volley-batch/volley/sharding"
)

// checkpointOracle checks the promises about checkpoints.
type checkpointOracle struct {
	s    *sim
	logs map[uint64]map[uint64]*checkpointLog // by job and index
}

// checkpointLog is the checkpoints of one task: those in its store, which knows
// nothing of coordinators, and those that were reported.
type checkpointLog struct {
	// lease is the only one that may write to the store; number is the newest
	// checkpoint there.
	lease, number uint64
	// known is the newest one reported under a current lease, and attempt that
	// lease's attempt.
	known   uint64
	attempt uint32
	// rerun is set if the job was rerun since, so the next attempt may start
	// without it.
	rerun bool
}

func (o *checkpointOracle) log(job, index uint64) *checkpointLog {
	if o.logs[job] == nil {
		o.logs[job] = map[uint64]*checkpointLog{}
	}
	if o.logs[job][index] == nil {
		o.logs[job][index] = &checkpointLog{}
	}
	return o.logs[job][index]
}

// beforeApply records the checkpoints that an entry reports.
func (o *checkpointOracle) beforeApply(st *state.State, e *journalv1.Entry) {
	if op := e.GetRerun(); op != nil {
		for _, l := range o.logs[op.GetJob()] {
			l.rerun = true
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
			if log := o.log(l.Job, index); l.Attempt > log.attempt || l.Attempt == log.attempt && number > log.known {
				log.known, log.attempt, log.rerun = number, l.Attempt, false
				o.s.stats.Saves++
			}
		}
	}
}

// afterApply checks that the newest checkpoint is recorded, that none of an
// abandoned attempt is, and that grants name it.
func (o *checkpointOracle) afterApply(st *state.State, e *journalv1.Entry, effects []state.Effect) {
	for _, lr := range e.GetWorkerReport().GetReport().GetLeases() {
		for _, index := range indexesOf(lr.GetSaved()) {
			job := o.s.oracle.jobOf(lr.GetLeaseId())
			if j := st.Job(job); j != nil {
				if got, want := st.Task(j, index).GetSaved(), o.log(job, index); got.GetNumber() != want.known || got.GetAttempt() != want.attempt {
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
		granted := map[uint64]uint64{}
		for i := 0; i < len(g.Grant.GetSaved()); i += 2 {
			granted[g.Grant.GetSaved()[i]] = g.Grant.GetSaved()[i+1]
		}
		set, _ := sharding.ParsePacked(g.Grant.GetRuns()) // the state has made it
		for index, l := range o.logs[g.Grant.GetJob()] {
			if l.known == 0 || !set.Contains(index) {
				continue
			}
			if got := granted[index]; got != l.known && (got != 0 || !l.rerun) || got > l.number {
				o.s.failf("attempt %d of %d:%d is told of checkpoint %d; %d was recorded, its store has %d", g.Grant.GetAttempt(), g.Grant.GetJob(), index, got, l.known, l.number)
				return
			}
		}
	}
}
