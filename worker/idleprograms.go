// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"slices"
	"time"

	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/executor"
)

// warmIdle is how long a warm program stays without a task. The next lease of its job comes within
// milliseconds, or seconds if the coordinator is busy.
const warmIdle = 5 * time.Second

// idleProgram is a warm program whose slot has no task for it.
type idleProgram struct {
	*executor.WarmProgram
	slot *slot
	uses resources // what its last task had reserved
}

// idlePrograms are the warm programs that wait for a task, or are ending, the oldest first. Their resources
// count as free, but a task that needs them starts when they are gone. Guarded by the state lock.
type idlePrograms []idleProgram

// add notes the program that the task of s has left.
func (ps *idlePrograms) add(w *executor.WarmProgram, s *slot) {
	*ps = append(*ps, idleProgram{w, s, s.reserved})
}

// find returns the position of a program that can take the next task of l, if possible that of prefer; -1:
// there is none.
func (ps *idlePrograms) find(l *lease, prefer *slot, devs *devices.Manager) int {
	found := -1
	for i, p := range *ps {
		on := l.devices
		if on.IsEmpty() {
			on = p.Devices() // the worker chooses
		}
		if p.Serves(l.job.prep, on) && (found < 0 || p.slot == prefer) && (on.IsEmpty() || devs.HasRoom(on)) {
			found = i
		}
	}
	return found
}

// take removes the program at a position, which has a task again.
func (ps *idlePrograms) take(i int) idleProgram {
	p := (*ps)[i]
	*ps = slices.Delete(*ps, i, i+1)
	return p
}

// displace dismisses the programs that are in the way of the task of s, after which free is left, and lists them
// in the task.
func (ps *idlePrograms) displace(s *slot, free resources) {
	*ps = slices.DeleteFunc(*ps, func(p idleProgram) bool { return p.IsGone() })
	t := &s.task
	for _, p := range slices.Backward(*ps) {
		sharesDevice := slices.ContainsFunc(p.Devices().Positions, func(at int) bool {
			return at != devices.Unnamed && slices.Contains(t.Devices.Positions, at)
		})
		if p.slot != s && !p.IsDismissed() && !sharesDevice && free.fits(p.uses) {
			free.subtract(p.uses)
			continue
		}
		p.Dismiss()
		t.Displaced = append(t.Displaced, p.WarmProgram)
	}
}

// resize changes what the programs of a job count as using.
func (ps *idlePrograms) resize(job uint64, uses resources) {
	for i, p := range *ps {
		if p.Job() == job {
			(*ps)[i].uses = uses
		}
	}
}

// dismissJob dismisses the programs of a job that is over.
func (ps *idlePrograms) dismissJob(job uint64) {
	for _, p := range *ps {
		if p.Job() == job {
			p.Dismiss()
		}
	}
}

// dismissAll returns a function that blocks until all are gone.
func (ps *idlePrograms) dismissAll() (await func()) {
	all := slices.Clone(*ps)
	for _, p := range all {
		p.Dismiss()
	}
	return func() {
		for _, p := range all {
			<-p.Gone()
		}
	}
}
