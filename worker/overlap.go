// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"slices"
	"time"
)

const (
	// maxOpenTasks bounds the tasks of one warm process. Each may have a file open.
	maxOpenTasks = 1024
	// grantPatience, and two report intervals, is how long the coordinator may take to top up a lease that has run dry.
	grantPatience = 200 * time.Millisecond
)

// overlap is the tasks that the warm program of a slot has open, all of one lease. It implements executor.Overlap.
//
// Each task after the first is a guest: a slot without a goroutine or resources. So whatever stops, reports or samples
// the tasks of the scheduler's slots finds it. The host keeps the resources until the last task has ended.
type overlap struct {
	host    *slot
	lease   *lease
	granted chan struct{}

	// Guarded by the state lock.
	open []*slot
	// starvedSince is when Draw first found no task; zero: it is not in scheduler.starved.
	starvedSince time.Time
}

func newOverlap(host *slot) *overlap {
	return &overlap{host: host, lease: host.lease, granted: make(chan struct{}, 1), open: []*slot{host}}
}

// Draw implements executor.Overlap.
func (o *overlap) Draw() (*Task, time.Duration) {
	sc, l := o.host.sched, o.lease
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if len(o.open) >= o.maxOpen() || l.Dropped() || l.job.prep != o.host.task.Prepared {
		return nil, 0
	}
	if l.Unstarted() == 0 || !sc.mayStartTasks() || !l.job.canStart() || !sc.gate.mayStart() {
		return nil, o.noteStarved()
	}
	o.endStarving()
	guest := sc.newSlot()
	guest.host = o.host
	sc.core.StartOverlapping(l.Lease, &guest.held)
	sc.setUpTask(guest, l)
	guest.task.Devices = o.host.task.Devices
	o.open, sc.slots = append(o.open, guest), append(sc.slots, guest)
	sc.guests++
	return &guest.task, 0
}

// maxOpen keeps a program that reads far ahead from taking the whole job while those of other slots load.
func (o *overlap) maxOpen() int {
	j, slots := o.lease.job, uint64(o.lease.Parallel())
	if j.Spec.GetResults().GetWrittenByTasks() { // most are computed, and only wait for their part
		return maxOpenTasks
	}
	return int(min((j.Size+slots-1)/slots, maxOpenTasks))
}

// noteStarved has the program woken by the next grant, and returns for how long that is worth waiting.
func (o *overlap) noteStarved() time.Duration {
	sc, j := o.host.sched, o.lease.job
	if o.starvedSince.IsZero() {
		o.starvedSince, sc.starved = time.Now(), append(sc.starved, o)
	}
	if j.supplyEnded || o.host.task.Attempt > 1 || !sc.mayStartTasks() { // a lease of retries is never topped up
		return 0
	}
	left := max(grantPatience+2*sc.core.ReportInterval()-time.Since(o.starvedSince), 0)
	j.supplyEnded = left == 0
	return left
}

func (o *overlap) endStarving() {
	if sc := o.host.sched; !o.starvedSince.IsZero() {
		o.starvedSince, sc.starved = time.Time{}, slices.DeleteFunc(sc.starved, func(other *overlap) bool { return other == o })
	}
}

// Granted implements executor.Overlap.
func (o *overlap) Granted() <-chan struct{} { return o.granted }

func (o *overlap) wake() {
	select {
	case o.granted <- struct{}{}:
	default:
	}
}

// Finish implements executor.Overlap.
func (o *overlap) Finish(t *Task, r *Result) {
	sc := o.host.sched
	sc.mu.Lock()
	defer sc.mu.Unlock()
	o.lease.EndOverlap()
	o.recordEnd(slices.IndexFunc(o.open, func(s *slot) bool { return &s.task == t }), r)
	o.host.recordedSeq = max(o.host.recordedSeq, r.Seq)
}

// finishLast records the end of the one task that is still open. Called under the state lock.
func (o *overlap) finishLast(r *Result) {
	o.recordEnd(0, r)
	o.endStarving()
	o.host.overlap, o.host.task.Overlap = nil, nil
}

func (o *overlap) recordEnd(position int, r *Result) {
	sc, s := o.host.sched, o.open[position]
	o.open = slices.Delete(o.open, position, position+1)
	sc.recordEnd(s, r)
	if s != o.host {
		at := slices.Index(sc.slots, s)
		sc.slots = slices.Delete(sc.slots, at, at+1)
		sc.guests--
	}
}
