// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/sharding"
)

// CheckInvariants walks everything and returns the first thing that is not
// as the comments of this package promise. Tests call it after every entry;
// it costs as much as the state is large.
func (s *State) CheckInvariants() error {
	count := map[uint32]*Worker{} // what its leases add up to
	for _, w := range s.workers[1:] {
		count[w.Num] = &Worker{deviceTable: deviceTable{devices: make([]Device, len(w.devices))}}
		for i := range w.devices {
			count[w.Num].devices[i].Info = w.devices[i].Info
		}
	}
	for id, l := range s.leases {
		j, w := s.jobs[l.Job], s.Worker(l.Worker)
		switch {
		case j == nil || w == nil:
			return fmt.Errorf("lease %d: job %d or worker %d is gone", id, l.Job, l.Worker)
		case l.remaining.Empty():
			return fmt.Errorf("lease %d is empty", id)
		case w.isAway():
			return fmt.Errorf("lease %d: worker %s is lost", id, w.Name())
		case l.slots != l.runnable():
			return fmt.Errorf("lease %d: %d slots, parallel %d, remaining %d", id, l.slots, l.Parallel, l.remaining.Len())
		case l.charged != l.chargedSlots() || l.waitingForPermits > l.Parallel:
			return fmt.Errorf("lease %d: charged with %d of %d slots, %d to spare of %d", id, l.charged, l.slots, l.waitingForPermits, l.Parallel)
		case !subset(l.running, l.remaining) || !subset(l.asked, l.remaining):
			return fmt.Errorf("lease %d: running or asked is not within remaining", id)
		case (len(l.Numbers) > 0) != (j.multiNode != nil):
			return fmt.Errorf("lease %d has %d nodes of a gang", id, len(l.Numbers))
		case !j.leases.contains(id) || !contains(w.leases, id):
			return fmt.Errorf("lease %d is not listed with its job and worker", id)
		}
		if _, in := s.backlog[l.Job][id]; in != l.hasBacklog() {
			return fmt.Errorf("lease %d: backlog is %v with remaining %d, slots %d, asked %d", id, in, l.remaining.Len(), l.slots, l.asked.Len())
		}
		count[w.Num].addUsage(l, int64(l.charged))
		count[w.Num].deviceTable.charge(l, 1)
	}
	for job, of := range s.backlog {
		for id := range of {
			if l := s.leases[id]; l == nil || l.Job != job {
				return fmt.Errorf("backlog of job %d lists lease %d, which is not one of it", job, id)
			}
		}
		if len(of) == 0 {
			return fmt.Errorf("backlog of job %d is listed and empty", job)
		}
	}
	ready := 0
	for _, w := range s.Workers() {
		if w.Status == NodeReady {
			ready++
		}
		if err := w.checkUsage(count[w.Num]); err != nil {
			return fmt.Errorf("worker %s: %w", w.Name(), err)
		}
	}
	if ready != s.readyWorkers {
		return fmt.Errorf("%d workers are ready, counted as %d", ready, s.readyWorkers)
	}
	if err := s.checkWorkers(); err != nil {
		return err
	}
	if err := s.checkNumbers(); err != nil {
		return err
	}
	if err := s.access.check(); err != nil {
		return err
	}
	if err := s.limits.check(s.jobs); err != nil {
		return err
	}
	live := 0
	for _, j := range s.jobs {
		if err := s.checkJob(j); err != nil {
			return fmt.Errorf("job %d: %w", j.ID, err)
		}
		if !j.terminal {
			live++
		}
	}
	if live != s.liveJobs {
		return fmt.Errorf("%d live jobs, counted as %d", live, s.liveJobs)
	}
	if err := s.checkOrder(); err != nil {
		return err
	}
	return s.checkClasses()
}

// checkNumbers looks at what is counted or listed once for the cluster.
func (s *State) checkNumbers() error {
	for id := range s.jobs {
		if id == 0 || id >= s.nextJob {
			return fmt.Errorf("job %d: the next number is %d", id, s.nextJob)
		}
	}
	for id := range s.leases {
		if id == 0 || id >= s.nextLease {
			return fmt.Errorf("lease %d: the next number is %d", id, s.nextLease)
		}
	}
	done := map[uint64]bool{}
	for _, id := range s.endedJobs {
		if j := s.jobs[id]; j == nil || !j.terminal || done[id] {
			return fmt.Errorf("job %d is listed as done and is not, or twice", id)
		}
		done[id] = true
	}
	if len(done) != len(s.jobs)-s.liveJobs {
		return fmt.Errorf("%d jobs are done, listed are %d", len(s.jobs)-s.liveJobs, len(done))
	}
	return nil
}

func (s *State) checkJob(j *Job) error {
	if j.Size == 0 || j.Size > maxSize {
		return fmt.Errorf("size %d", j.Size)
	}
	if !subset(j.stopping, j.killing) {
		return fmt.Errorf("stopping is not within killing")
	}
	for i, d := range j.depends {
		dep := s.jobs[d.GetJob()]
		if dep != nil && (dep.ID >= j.ID || d.Index != nil && d.GetIndex() >= dep.Size || d.GetType() == nToN && dep.Size != j.Size) {
			return fmt.Errorf("dependency %d cannot be", i)
		}
	}
	seen := new(sharding.Set)
	disjoint := func(name string, set *sharding.Set) error {
		if i, ok := set.Max(); ok && i >= j.Size {
			return fmt.Errorf("index %d of %s is not below its size %d", i, name, j.Size)
		}
		both := set.Clone()
		both.Intersect(seen)
		if i, ok := both.Min(); ok {
			return fmt.Errorf("index %d is in %s and in another set", i, name)
		}
		seen.Union(set)
		return nil
	}
	leased, running, slots, sparing := uint64(0), uint64(0), uint64(0), 0
	for id := range j.leases.all() {
		l := s.leases[id]
		if l == nil || l.Job != j.ID {
			return fmt.Errorf("lists lease %d, which is not its own", id)
		}
		leased += l.remaining.Len()
		running += l.running.Len()
		slots += l.slots
		sparing += b2i(l.waitingForPermits > 0)
		if err := disjoint(fmt.Sprintf("lease %d", id), l.remaining); err != nil {
			return err
		}
	}
	for _, n := range []struct {
		name string
		set  *sharding.Set
	}{{"ready", j.ready}, {"cancelled", j.cancelled}, {"depFailed", j.depFailed}} {
		if err := disjoint(n.name, n.set); err != nil {
			return err
		}
	}
	if err := j.checkSaves(); err != nil {
		return err
	}
	var succeeded, failed, skipped uint64
	for base, c := range j.chunks {
		for k := range c.recs {
			i := base<<chunkBits + uint64(k)
			p := c.recs[k].phase()
			if p.terminal() && seen.Contains(i) {
				return fmt.Errorf("index %d has ended and is in a set as well", i)
			}
			switch p {
			case phaseSkipped:
				skipped++
				succeeded++
			case phaseSucceeded:
				succeeded++
			case phaseFailed:
				failed++
			case phaseRunning:
				if !s.isLeased(j, i) {
					return fmt.Errorf("index %d runs without a lease", i)
				}
			default:
			}
		}
	}
	failed += j.cancelled.Len() + j.depFailed.Len()
	got := [7]uint64{j.leased, j.running, j.slots, uint64(j.leasesWaitingForPermits), j.succeeded, j.failed, j.skipped}
	if want := [7]uint64{leased, running, slots, uint64(sparing), succeeded, failed, skipped}; got != want {
		return fmt.Errorf("counters (leased, running, slots, sparing, succeeded, failed, skipped) are %v, should be %v", got, want)
	}
	if j.ready.Len()+leased+succeeded+failed > j.Size {
		return fmt.Errorf("more children than its size %d", j.Size)
	}
	if j.multiNode != nil {
		if err := s.checkMultiNode(j); err != nil {
			return err
		}
		if j.terminal != j.multiNode.Done() {
			return fmt.Errorf("terminal is %v in phase %d", j.terminal, j.multiNode.Phase)
		}
	} else if j.terminal != (succeeded+failed == j.Size) {
		return fmt.Errorf("terminal is %v with %d of %d ended", j.terminal, succeeded+failed, j.Size)
	}
	if c := j.Spec.GetConcurrency(); c > 0 && j.slots > c {
		return fmt.Errorf("%d slots exceed its concurrency %d", j.slots, c)
	}
	return nil
}

func (s *State) checkClasses() error {
	filed := map[uint64]bool{}
	for n, c := range s.classes {
		if n > 0 && s.classes[n-1].Key.compare(c.Key) >= 0 {
			return fmt.Errorf("classes are out of order at %d", n)
		}
		if !slices.IsSorted(c.Jobs()) || len(c.Jobs()) == 0 {
			return fmt.Errorf("class %d: jobs %v", n, c.Jobs())
		}
		if c.Place.key != c.Key.Place {
			return fmt.Errorf("class %d: place %q, its key says %q", n, c.Place.key, c.Key.Place)
		}
		for _, id := range c.Jobs() {
			filed[id] = true
		}
	}
	for id, j := range s.jobs {
		if want := j.mayBeGranted(); filed[id] != want {
			return fmt.Errorf("job %d: filed is %v, should be %v", id, filed[id], want)
		}
		if j.packing != nil && j.Shape != j.packedShape() {
			return fmt.Errorf("job %d: filed as %+v, its tasks need %+v", id, j.Shape, j.packedShape())
		}
		delete(filed, id)
	}
	if len(filed) > 0 {
		return fmt.Errorf("classes list jobs that do not exist: %v", filed)
	}
	return nil
}

func subset(a, b *sharding.Set) bool {
	rest := a.Clone()
	rest.Subtract(b)
	return rest.Empty()
}

func contains(ids []uint64, id uint64) bool {
	_, ok := slices.BinarySearch(ids, id)
	return ok
}
