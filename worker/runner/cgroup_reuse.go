// SPDX-License-Identifier: Apache-2.0

package runner

// A cgroup is reused while the most memory that it has ever held is within both bounds. That peak is never reset,
// since version 2 cannot before Linux 6.12. So it bounds what earlier tasks have left charged, and by how much the
// peak of a later one may be overstated. To a task that needs more, the half millisecond of a new cgroup matters
// little.
const (
	maxReusedPeak = 2 << 20 // bytes
	// limitPerReusedPeak is how many times the peak the memory limit must be.
	limitPerReusedPeak = 16
)

// slotCgroup gives the tasks of one slot their cgroups, and keeps that of a tiny task for the next with the same
// limits. The kernel makes and removes cgroups under one lock for the whole machine, which costs as much as
// /bin/true does. The zero value has none.
type slotCgroup struct {
	// spare is empty, and none of its tasks was killed; nil while a task runs.
	spare cgroup
	// limits are those of spare, or of the task that runs.
	limits Limits
}

// reuseOrCreate returns an empty cgroup with the limits.
func (s *slotCgroup) reuseOrCreate(groups cgroups, limits Limits) (cgroup, error) {
	if g := s.spare; g != nil && s.limits == limits && g.refillCPUQuota() {
		s.spare = nil
		return g, nil
	}
	s.removeSpare()
	s.limits = limits
	return groups.create(limits)
}

// cgroupEnd is what the cgroup of a task that has ended says of it.
type cgroupEnd struct {
	oom oomKill
	// peak is in bytes; 0: not known.
	peak int64
	// stragglers: some process would not die.
	stragglers bool
}

// release kills what is left in the cgroup of a task that has ended, and keeps or removes it. wasKilled says whether
// cgroup.kill was called: some kernels then kill every process that is born in it.
func (s *slotCgroup) release(g cgroup, wasKilled bool) (end cgroupEnd) {
	empty := g.isEmpty()
	end.stragglers = !empty && !g.killAll()
	end.oom, end.peak = g.memory()
	if empty && !wasKilled && end.oom == oomNone && isTinyPeak(end.peak, s.limits.MemoryBytes) {
		s.spare = g
	} else {
		g.remove()
	}
	return end
}

// isTinyPeak takes bytes. A peak of 0 is not known, and a limit of 0 is none.
func isTinyPeak(peak, limit int64) bool {
	return peak <= maxReusedPeak && (limit == 0 || peak > 0 && peak*limitPerReusedPeak <= limit)
}

func (s *slotCgroup) removeSpare() {
	if s.spare != nil {
		s.spare.remove()
		s.spare = nil
	}
}
