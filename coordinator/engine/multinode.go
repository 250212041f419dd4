// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

const (
	// DefaultMultiNodeHold is the limit for jobs that do not set one.
	DefaultMultiNodeHold = state.DefaultMultiNodeHold
	// maxMisses is how often a worker may be late before it is avoided. avoidFor is how long it is
	// avoided, and how long a miss is remembered.
	maxMisses = 2
	avoidFor  = 10 * time.Minute
	// imageNewsLife is how long the news counts that a worker is getting an image. It comes every second.
	imageNewsLife = 3 * time.Second
)

// holdTimers limits how long a multi-node job holds its workers without starting.
//
// The workers are idle until all ranks can start. One that never gets ready (its disk is full, its
// network drops large packets, an input does not arrive) would block all the others for as long as
// it lives. So the hold is limited, and a worker that was late twice is the last choice for
// multi-node jobs for a while.
type holdTimers struct {
	boot func() time.Duration
	// avoid tells the scheduler which workers are the last choice.
	avoid func(workers map[uint32]bool)

	byJob  map[uint64]multiNodeHold // by job
	misses map[uint32]missedStarts  // by the number of the worker
}

// multiNodeHold times an attempt whose ranks have not all started. since is its start by the Boot
// clock; journaled is when its progress was last journaled. A new leader continues from that
// progress, so time without a leader does not count.
type multiNodeHold struct {
	attempt          uint32
	since, journaled time.Duration
	// ready has the leases whose workers have reported that they are ready.
	ready map[uint64]bool
	// imageUntil is until when one of its workers is known to be getting the job's image. That may take
	// much longer than any hold, and other workers would need as long, so the hold begins afterwards.
	imageUntil time.Duration
}

// missedStarts counts how often a worker was late.
type missedStarts struct {
	times int
	until time.Duration
}

// tick takes workers back from multi-node jobs that did not start in time.
func (t *holdTimers) tick(s *state.State, propose proposeFunc) {
	at := t.boot()
	t.forgetMisses(at)
	held := s.HeldMultiNodeJobs()
	for job := range t.byJob {
		if _, ok := slices.BinarySearch(held, job); !ok {
			delete(t.byJob, job)
		}
	}
	for _, job := range held {
		j := s.Job(job)
		h := t.holdOf(j)
		limit := DefaultMultiNodeHold
		if ms := j.Spec.GetMultiNode().GetHoldMs(); ms > 0 {
			limit = time.Duration(ms) * time.Millisecond
		}
		if w := lateWorkerWithFullDisk(s, j, h); w != nil {
			// After an error, the next tick tries again.
			_ = propose(&journalv1.Entry{Op: &journalv1.Entry_GangRelease{GangRelease: &journalv1.GangRelease{
				Job: job, Attempt: h.attempt, Reason: "node " + w.Name() + " has a full disk",
			}}})
			continue
		}
		if at < h.imageUntil {
			continue
		}
		if at-h.since < limit {
			t.journalProgress(propose, job, h, limit)
			continue
		}
		late := lateWorkers(s, j, h)
		err := propose(&journalv1.Entry{Op: &journalv1.Entry_GangRelease{GangRelease: &journalv1.GangRelease{
			Job: job, Attempt: h.attempt, Reason: releaseReason(s, late, limit),
		}}})
		if err == nil {
			t.recordMisses(late, at)
		}
	}
}

// lateWorkerWithFullDisk returns a worker for which the other ranks would wait in vain, or nil.
func lateWorkerWithFullDisk(s *state.State, j *state.Job, h multiNodeHold) *state.Worker {
	for _, num := range lateWorkers(s, j, h) {
		if w := s.Worker(num); w.HasFullDisk() {
			return w
		}
	}
	return nil
}

// holdOf returns the hold of a job's current attempt, and starts one if there is none.
func (t *holdTimers) holdOf(j *state.Job) multiNodeHold {
	multi := j.MultiNode()
	h, ok := t.byJob[j.ID]
	if !ok || h.attempt != multi.Attempt {
		at := t.boot()
		h = multiNodeHold{attempt: multi.Attempt, since: at - time.Duration(multi.Passed)*time.Millisecond, journaled: at}
		t.byJob[j.ID] = h
	}
	return h
}

// noteReady implements Core.MultiNodeReady.
func (t *holdTimers) noteReady(s *state.State, lease uint64) {
	l := s.Lease(lease)
	if l == nil || len(l.Numbers) == 0 {
		return
	}
	h := t.holdOf(s.Job(l.Job))
	if h.ready == nil {
		h.ready = map[uint64]bool{}
		t.byJob[l.Job] = h
	}
	h.ready[lease] = true
}

// noteImages implements Core.GettingImages.
func (t *holdTimers) noteImages(s *state.State, ids map[uint32][]string) {
	for _, job := range s.HeldMultiNodeJobs() {
		j := s.Job(job)
		for worker, id := range s.ImageIDs(j) {
			if slices.Contains(ids[worker], id) {
				h, at := t.holdOf(j), t.boot()
				h.since, h.journaled, h.imageUntil = at, at, at+imageNewsLife
				t.byJob[job] = h
				break
			}
		}
	}
}

// holdJournalEntries is how often the progress of a hold is journaled within its limit, but at
// least minHoldJournalInterval apart. Nearly all multi-node jobs start before the first entry.
const (
	holdJournalEntries     = 6
	minHoldJournalInterval = time.Second
)

func (t *holdTimers) journalProgress(propose proposeFunc, job uint64, h multiNodeHold, limit time.Duration) {
	at := t.boot()
	if at-h.journaled < max(limit/holdJournalEntries, minHoldJournalInterval) {
		return
	}
	h.journaled = at
	t.byJob[job] = h
	_ = propose(&journalv1.Entry{Op: &journalv1.Entry_GangRelease{GangRelease: &journalv1.GangRelease{
		Job: job, Attempt: h.attempt, PassedMs: (at - h.since).Milliseconds(),
	}}})
}

// discountPause does not count a gap in which this process did not run against the holds.
func (t *holdTimers) discountPause(gap, now time.Duration) {
	for job, h := range t.byJob {
		h.since = min(h.since+gap, now)
		t.byJob[job] = h
	}
}

// recordMisses counts that workers were not ready in time, see maxMisses.
func (t *holdTimers) recordMisses(late []uint32, at time.Duration) {
	for _, num := range late {
		m := t.misses[num]
		t.misses[num] = missedStarts{times: m.times + 1, until: at + avoidFor}
	}
	t.updateAvoided()
}

func (t *holdTimers) forgetMisses(at time.Duration) {
	n := len(t.misses)
	for num, m := range t.misses {
		if at >= m.until {
			delete(t.misses, num)
		}
	}
	if len(t.misses) < n {
		t.updateAvoided()
	}
}

func (t *holdTimers) updateAvoided() {
	avoid := map[uint32]bool{}
	for num, m := range t.misses {
		if m.times >= maxMisses {
			avoid[num] = true
		}
	}
	t.avoid(avoid)
}

// lateWorkers are the workers whose ranks have neither started nor said they are ready.
func lateWorkers(s *state.State, j *state.Job, h multiNodeHold) (late []uint32) {
	for _, id := range j.Leases() {
		if l := s.Lease(id); l.Running() == 0 && !h.ready[id] {
			late = append(late, l.Worker)
		}
	}
	return late
}

// maxNamesInReason is how many nodes a reason names.
const maxNamesInReason = 8

func releaseReason(s *state.State, late []uint32, limit time.Duration) string {
	if len(late) == 0 {
		return fmt.Sprintf("all nodes were ready, and not all of its ranks have started within %s", limit)
	}
	var names []string
	for _, num := range late[:min(len(late), maxNamesInReason)] {
		names = append(names, s.Worker(num).Name())
	}
	if n := len(late) - len(names); n > 0 {
		names = append(names, fmt.Sprintf("%d more", n))
	}
	return fmt.Sprintf("not ready within %s: %s", limit, strings.Join(names, ", "))
}
