// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// A multi-node job that has its workers holds them for nothing until all of its
// ranks can start. A worker that never gets ready (its disk is full, its network
// drops what is large, an input does not come) would hold all the others for as
// long as it lives. So the hold is limited, and a worker that was the reason twice
// gets multi-node jobs as the last for a while.
const (
	// DefaultMultiNodeHold is the limit where a job does not say one.
	DefaultMultiNodeHold = state.DefaultMultiNodeHold
	// maxMisses is how often a worker may be late before it is avoided, and
	// avoidFor is how long it then is, or a miss is remembered.
	maxMisses = 2
	avoidFor  = 10 * time.Minute
)

// multiNodeHold is an attempt whose ranks have not all started: since when by the Boot
// clock, had this leader counted all along, and when the journal was told last. A new
// leader goes on counting from there; time in which nobody leads does not count.
type multiNodeHold struct {
	attempt      uint32
	since, noted time.Duration
	// ready are the leases that were said to be.
	ready map[uint64]bool
}

// missedStarts counts how often a worker was late.
type missedStarts struct {
	times int
	until time.Duration
}

// MultiNodeReady notes that all ranks of a lease could start now: it is not the one that
// the others wait for. It changes what is said, and nothing else.
func (c *Core) MultiNodeReady(lease uint64) {
	l := c.state.Lease(lease)
	if l == nil || len(l.Numbers) == 0 || !c.leading {
		return
	}
	h := c.multiNodeHoldOf(l.Job)
	if h.ready == nil {
		h.ready = map[uint64]bool{}
		c.holds[l.Job] = h
	}
	h.ready[lease] = true
}

// multiNodeHoldOf returns the hold of a job's current attempt, and starts one if there is none.
func (c *Core) multiNodeHoldOf(job uint64) multiNodeHold {
	g := c.state.Job(job).MultiNode()
	h, ok := c.holds[job]
	if !ok || h.attempt != g.Attempt {
		at := c.boot()
		h = multiNodeHold{attempt: g.Attempt, since: at - time.Duration(g.Passed)*time.Millisecond, noted: at}
		c.holds[job] = h
	}
	return h
}

// releaseMultiNodeJobs takes workers back from multi-node jobs that did not start in time.
func (c *Core) releaseMultiNodeJobs(now time.Time) {
	at := c.boot()
	c.forgetMisses(at)
	held := c.state.HeldMultiNodeJobs()
	for job := range c.holds {
		if _, ok := slices.BinarySearch(held, job); !ok {
			delete(c.holds, job)
		}
	}
	for _, job := range held {
		h, j := c.multiNodeHoldOf(job), c.state.Job(job)
		limit := DefaultMultiNodeHold
		if ms := j.Spec.GetMultiNode().GetHoldMs(); ms > 0 {
			limit = time.Duration(ms) * time.Millisecond
		}
		if at-h.since < limit {
			c.noteHold(now, job, h, limit)
			continue
		}
		late := c.lateWorkers(j, h)
		_, err := c.apply(now, &journalv1.Entry{Op: &journalv1.Entry_GangRelease{GangRelease: &journalv1.GangRelease{
			Job: job, Attempt: h.attempt, Reason: releaseReason(c.state, late, limit),
		}}})
		if err == nil {
			c.recordMisses(late, at)
		}
	}
}

// holdNotes is how often the journal is told in the time of a hold how much of it has
// passed, and holdNote the shortest time between two. Nearly all multi-node jobs start before
// the first.
const (
	holdNotes = 6
	holdNote  = time.Second
)

func (c *Core) noteHold(now time.Time, job uint64, h multiNodeHold, limit time.Duration) {
	at := c.boot()
	if at-h.noted < max(limit/holdNotes, holdNote) {
		return
	}
	h.noted = at
	c.holds[job] = h
	_, _ = c.apply(now, &journalv1.Entry{Op: &journalv1.Entry_GangRelease{GangRelease: &journalv1.GangRelease{
		Job: job, Attempt: h.attempt, PassedMs: (at - h.since).Milliseconds(),
	}}})
}

// lateWorkers are the workers whose ranks have neither started nor said they are ready.
func (c *Core) lateWorkers(j *state.Job, h multiNodeHold) (late []uint32) {
	for _, id := range j.Leases() {
		if l := c.state.Lease(id); l.Running() == 0 && !h.ready[id] {
			late = append(late, l.Worker)
		}
	}
	return late
}

// fewNames is how many nodes a reason names.
const fewNames = 8

func releaseReason(s *state.State, late []uint32, limit time.Duration) string {
	if len(late) == 0 {
		return fmt.Sprintf("all nodes were ready, and not all of its ranks have started within %s", limit)
	}
	var names []string
	for _, num := range late[:min(len(late), fewNames)] {
		names = append(names, s.Worker(num).Name())
	}
	if n := len(late) - len(names); n > 0 {
		names = append(names, fmt.Sprintf("%d more", n))
	}
	return fmt.Sprintf("not ready within %s: %s", limit, strings.Join(names, ", "))
}

// recordMisses counts that workers were not ready in time, see maxMisses.
func (c *Core) recordMisses(late []uint32, at time.Duration) {
	for _, num := range late {
		m := c.misses[num]
		c.misses[num] = missedStarts{times: m.times + 1, until: at + avoidFor}
	}
	c.updateAvoided()
}

func (c *Core) forgetMisses(at time.Duration) {
	n := len(c.misses)
	for num, m := range c.misses {
		if at >= m.until {
			delete(c.misses, num)
		}
	}
	if len(c.misses) < n {
		c.updateAvoided()
	}
}

func (c *Core) updateAvoided() {
	avoid := map[uint32]bool{}
	for num, m := range c.misses {
		if m.times >= maxMisses {
			avoid[num] = true
		}
	}
	c.sched.Avoid(avoid)
}

// MultiNodeReady says that all ranks of a lease of a multi-node job could start now, see
// Core.MultiNodeReady.
func (e *Engine) MultiNodeReady(ctx context.Context, lease uint64) error {
	return e.send(ctx, e.streamed, signal(func(c *Core) { c.MultiNodeReady(lease) }))
}
