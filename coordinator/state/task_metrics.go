// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/volley-batch/volley/internal/text/finding/legacy"
	"github.com/volley-batch/volley/internal/text/why"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// taskMetrics is the history of a task's metrics, and what its job's stop rule has made of it. Chunks share what it
// refers to, so that is replaced and never written to.
type taskMetrics struct {
	parts []HistoryPart // oldest first
	// stop is set from the StopEarly entry on. The task counts as stopped once it has succeeded.
	stop *volleyv1.EarlyStop
}

// HistoryPart is an encoded volleyv1.MetricHistory, which the state does not look into. Like an output, it is held
// until it moves to a blob.
type HistoryPart struct {
	// Lease tells the attempts apart, also those of earlier jobs.
	Lease  uint64
	Held   []byte
	Stored StoredOutput
}

func metricsOf(j *Job, i uint64) taskMetrics {
	if c := j.chunks[i>>chunkBits]; c != nil {
		return c.taskMetrics[uint16(i&(chunkLen-1))]
	}
	return taskMetrics{}
}

// HistoryOf returns the parts of a task's history. They may be kept, and must not be written to.
func HistoryOf(j *Job, i uint64) []HistoryPart { return metricsOf(j, i).parts }

// HistoryBefore returns the history that an attempt under a lease continues if it has begun with a checkpoint.
func HistoryBefore(s *State, j *Job, i, lease uint64) []HistoryPart {
	return withoutLease(continuedHistory(&s.jobs, j, i), lease)
}

// continuedHistory is the history of the task, or else of the same point in the job whose checkpoint it gets.
func continuedHistory(jobs *jobTable, j *Job, i uint64) []HistoryPart {
	parts := HistoryOf(j, i)
	if at := j.Spec.GetSweepPoint(); at != nil { // the sources are those of the sweep's tasks
		if i != shownRank(j) {
			return parts
		}
		i = at.GetIndex()
	}
	for _, src := range j.Spec.GetCheckpoint().GetSources() {
		if len(parts) > 0 || src.GetRequired() || i-src.GetFirst() >= src.GetCount() { // checkpoint.from begins a new training
			continue
		}
		if id, _, _, _ := ParseID(src.GetJobId()); jobs.byID[id] != nil {
			parts = HistoryOf(jobs.byID[id], src.GetFromFirst()+i-src.GetFirst())
		}
	}
	return parts
}

func withoutLease(parts []HistoryPart, lease uint64) []HistoryPart {
	return slices.DeleteFunc(slices.Clone(parts), func(p HistoryPart) bool { return p.Lease == lease })
}

// recordHistories records the histories in a report, of the tasks that the lease still holds.
func recordHistories(jobs *jobTable, j *Job, l *Lease, lr *volleyv1.LeaseReport) {
	for _, u := range lr.GetHistories() {
		i := u.GetIndex()
		if !l.remaining.Contains(i) || len(u.GetHistory()) == 0 {
			continue
		}
		m, part := metricsOf(j, i), HistoryPart{Lease: l.ID, Held: u.GetHistory()}
		switch last := len(m.parts) - 1; {
		case !u.GetWhole() && last >= 0 && m.parts[last].Lease == l.ID:
			part.Held, m.parts = slices.Concat(m.parts[last].Held, part.Held), m.parts[:last]
		case u.GetResumed():
			m.parts = withoutLease(continuedHistory(jobs, j, i), l.ID)
		default:
			m.parts = nil
		}
		m.parts = append(slices.Clip(m.parts), part)
		c, k, _ := j.writableRecord(i)
		c.setTaskMetrics(k, m)
	}
}

// appendHeldHistories is Job.AppendHeld for the histories in one chunk. The last part of a task that has not ended may grow.
func appendHeldHistories(list []HeldOutput, j *Job, base uint64, least int) []HeldOutput {
	c := j.chunks[base]
	for _, k := range slices.Sorted(maps.Keys(c.taskMetrics)) {
		parts := c.taskMetrics[k].parts
		for n, p := range parts {
			if len(p.Held) >= least && (n < len(parts)-1 || c.recs[k].phase().terminal()) {
				list = append(list, HeldOutput{j.ID, base<<chunkBits + uint64(k), p.Held})
			}
		}
	}
	return list
}

// storeHistory replaces the part of a task's history that has this length and OutputSum with its place in a blob.
// false: there is no such part.
func storeHistory(jobs *jobTable, task TaskRef, at StoredOutput, sum uint64) bool {
	m := metricsOf(jobs.byID[task.Job], task.Index)
	n := slices.IndexFunc(m.parts, func(p HistoryPart) bool {
		return at.Length > 0 && uint64(len(p.Held)) == at.Length && OutputSum(p.Held) == sum
	})
	if n < 0 {
		return false
	}
	m.parts = slices.Clone(m.parts)
	m.parts[n].Held, m.parts[n].Stored = nil, at
	c, k, _ := jobs.writable(task.Job).writableRecord(task.Index)
	c.setTaskMetrics(k, m)
	return true
}

// EarlyStopOf returns why task i was stopped early; nil: it was not, or has not ended yet.
func EarlyStopOf(j *Job, i uint64) *volleyv1.EarlyStop {
	if stop := metricsOf(j, i).stop; stop != nil && j.taskSucceeded(i) {
		return stop
	}
	return nil
}

// stopEarly applies a StopEarly entry. The task is killed like one that is terminated.
func stopEarly(lc *jobLifecycle, op *journalv1.StopEarly) Result {
	l, i := lc.leases.byID[op.GetLeaseId()], op.GetIndex()
	if l == nil || !l.remaining.Contains(i) || op.GetComparison() == nil {
		return Result{}
	}
	if j := lc.jobs.byID[l.Job]; j.Spec.GetStop() == nil || j.multiNode != nil || j.terminate || j.killing.Contains(i) {
		return Result{}
	}
	j := lc.jobs.writable(l.Job)
	markRunning(j, l, lc.workers.byNum[l.Worker], i, lc.step) // its values may have overtaken the report of its start
	c, k, _ := j.writableRecord(i)
	c.setTaskMetrics(k, taskMetrics{HistoryOf(j, i), op.GetComparison()})
	j.killing.Add(i)
	j.stopping.Add(i)
	lc.step.emit(earlyStopEffect(l, i))
	lc.leases.changed(j, l)
	lc.jobChanged(j)
	return Result{Count: 1}
}

func earlyStopEffect(l *Lease, i uint64) RevokeEffect {
	return RevokeEffect{Worker: l.Worker, Revoke: &volleyv1.Revoke{LeaseId: l.ID, Runs: []uint64{i, 1}, Kill: true, StoppedEarly: true}}
}

// applyEarlyStop makes a success of the end of a task that was told to stop early, however it has ended. One that
// has succeeded before the word reached it is not stopped.
func applyEarlyStop(j *Job, c *chunk, k uint16, e *attemptEnd) {
	stop := c.taskMetrics[k].stop
	switch {
	case stop == nil:
	case e.outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED:
		c.dropEarlyStop(k)
	default:
		if e.hostLost {
			c.setMetric(k, stop.GetValue()) // its last values are gone
		}
		// Without a metric it cannot become the job's best.
		e.outcome, e.status, e.metric = volleyv1.Outcome_OUTCOME_UNSPECIFIED, why.StoppedEarly, math.NaN()
		e.detail = legacy.WithoutRevocation(e.detail)
		c.recs[k].exit, e.exit = noExit, noExit // that of our signal would read as a failure
		j.stoppedEarly++
	}
}

func snapshotTaskMetrics(c *chunk) (list []*journalv1.SnapshotTaskMetrics) {
	for _, k := range slices.Sorted(maps.Keys(c.taskMetrics)) {
		m := &journalv1.SnapshotTaskMetrics{Position: uint32(k), Stop: c.taskMetrics[k].stop}
		for _, p := range c.taskMetrics[k].parts {
			m.Parts = append(m.Parts, &journalv1.SnapshotHistoryPart{LeaseId: p.Lease, Held: p.Held, Digest: []byte(p.Stored.Digest), Offset: p.Stored.Offset, Length: p.Stored.Length})
		}
		list = append(list, m)
	}
	return list
}

func readTaskMetrics(j *Job, c *chunk, list []*journalv1.SnapshotTaskMetrics) error {
	for _, saved := range list {
		if int(saved.GetPosition()) >= len(c.recs) {
			return errors.New("metrics of a task that it does not have")
		}
		k, m := uint16(saved.GetPosition()), taskMetrics{stop: saved.GetStop()}
		for _, p := range saved.GetParts() {
			m.parts = append(m.parts, HistoryPart{p.GetLeaseId(), p.GetHeld(), StoredOutput{string(p.GetDigest()), p.GetOffset(), p.GetLength()}})
		}
		c.setTaskMetrics(k, m)
		if m.stop != nil && c.recs[k].phase().terminal() {
			j.stoppedEarly++
		}
	}
	return nil
}
