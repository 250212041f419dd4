// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// heads looks at the multi-node job that is first in line: nothing that passes it may delay
// it beyond the time at which it would begin if nothing passed it.
func (p *pair) heads() {
	st := p.core.State()
	var first *state.Job
	for _, id := range st.JobIDs() {
		if j := st.Job(id); j.Ready() > 0 {
			first = j
			break
		}
	}
	for _, j := range p.jobs {
		at, started := p.stats.Starts[j.id]
		if j.head && started {
			j.head = false
			if at > j.promised && !p.o.Faults {
				p.failf("delayed: job %d was first in line and would have begun at %d ms; it begins at %d ms", j.id, j.promised, at)
			}
		}
		if started && !j.started {
			j.started = true
			if first != nil && first.MultiNode() != nil && j.id > first.ID {
				p.stats.Backfilled++
			}
		}
	}
	if first == nil || first.MultiNode() == nil || p.jobs[first.ID].head {
		return
	}
	if _, started := p.stats.Starts[first.ID]; started {
		return
	}
	j := p.jobs[first.ID]
	j.head, j.promised = true, p.soonest(j)
	p.stats.Heads++
	p.trace("job %d is first in line, promised %d", j.id, j.promised)
}

// soonest is when a multi-node job would begin if nothing else did, by what is said of the
// jobs that run.
func (p *pair) soonest(j *pairJob) int64 {
	times := []int64{p.now}
	for _, l := range p.leases {
		for _, end := range l.running {
			if l.job.estimate > 0 {
				times = append(times, end)
			}
		}
	}
	slices.Sort(times)
	least := j.multiNode.GetMinNodes()
	if least == 0 {
		least = j.multiNode.GetNodes()
	}
	for _, at := range times {
		nodes := int64(0)
		for _, n := range p.nodes {
			free := n.cap
			for _, l := range p.leases {
				if l.node != n {
					continue
				}
				// All of a part of a multi-node job is free at once.
				last := at
				for _, end := range l.running {
					last = max(last, end)
				}
				for _, end := range l.running {
					if end > at || l.job.estimate == 0 || l.multiNode && last > at {
						free -= l.job.cpu
					}
				}
			}
			fit := free / (j.cpu * int64(max(j.multiNode.GetRanksPerNode(), 1)))
			if !j.multiNode.GetShareWorkers() {
				fit = min(fit, 1)
			}
			nodes += max(fit, 0)
		}
		if nodes >= int64(least) {
			return at
		}
	}
	return forEver
}

const forEver = 1 << 60
