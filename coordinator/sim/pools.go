// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// pools changes the nodes, limits and state of pools, and the pools of queues, in half of the runs with sharing.
// It checks that no grant goes beyond a limit, or into a pool that is disabled.
//
// Like devices, it has its own random source.
type pools struct {
	s   *sim
	rng *rand.Rand
}

var poolNames = []string{"steady", "spare", state.BuiltInPool}

func newPools(s *sim) *pools {
	return &pools{s: s, rng: rand.New(rand.NewPCG(s.opts.Seed, 0x706f6f6c))}
}

func (p *pools) start() {
	if p.s.sharing.on && p.s.opts.Bug == BugNone && p.rng.IntN(2) == 0 {
		p.s.after(p.rng.Int64N(second), p.step)
	}
}

// step changes a setting and schedules the next step.
func (p *pools) step() {
	s := p.s
	s.after(p.rng.Int64N(2*second)*s.slower, p.step)
	switch c := s.anyLeader(); {
	case c == nil:
	case s.calm:
		// With all nodes and no limits every job can end.
		for _, name := range poolNames {
			c.do(&journalv1.Entry{Op: &journalv1.Entry_PoolPut{PoolPut: &volleyv1.Pool{Name: name, Nodes: []string{"*"}}}}, nil)
		}
	default:
		e := p.randomChange()
		s.tracef("an operator asks %v for %v", c, proto.CloneOf(e))
		c.do(e, nil)
	}
}

func (p *pools) randomChange() *journalv1.Entry {
	st, name := p.s.truth.replica, oneOf(p.rng, poolNames...)
	switch p.rng.IntN(8) {
	case 0:
		return &journalv1.Entry{Op: &journalv1.Entry_PoolDelete{PoolDelete: name}}
	case 1, 2, 3:
		queue := oneOf(p.rng, sharingQueues...)
		q := cmp.Or(proto.CloneOf(st.Queue(queue)), &volleyv1.Queue{Name: queue})
		q.Pools = slices.Compact([]string{name, oneOf(p.rng, poolNames...)})
		return &journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: q}}}
	}
	pool := &volleyv1.Pool{
		Name: name, Disabled: p.rng.IntN(8) == 0,
		MaxCpuMilli: oneOf(p.rng, nil, new(uint64(1000)), new(uint64(2500)), new(uint64(6000))), MaxGpuMilli: oneOf(p.rng, nil, nil, new(uint64(1000))),
	}
	for _, w := range st.Workers() {
		if name != state.BuiltInPool && p.rng.IntN(3) > 0 {
			pool.Nodes = append(pool.Nodes, w.Name())
		}
	}
	return &journalv1.Entry{Op: &journalv1.Entry_PoolPut{PoolPut: pool}}
}

// useBy returns the settings of the pool of a grant, and what is in use in it; nil for
// other entries. The invariants compare the counters with the leases.
func (p *pools) useBy(e *journalv1.Entry) *volleyv1.PoolInfo {
	st := p.s.truth.replica
	j := st.Job(cmp.Or(e.GetGrant().GetJob(), e.GetGangGrant().GetJob()))
	if j == nil || !st.Pools().InUse() {
		return nil
	}
	name := state.PoolOfEntry(j, cmp.Or(e.GetGrant().GetPool(), e.GetGangGrant().GetPool()))
	for _, info := range st.Pools().List() {
		if info.GetPool().GetName() == name {
			return info
		}
	}
	return nil
}

// checkGrant checks an entry that was just applied. before is the useBy from before it.
func (p *pools) checkGrant(e *journalv1.Entry, before *volleyv1.PoolInfo) {
	if before == nil {
		return
	}
	after := p.useBy(e)
	exceeds := func(was, is uint64, most *uint64) bool {
		if most != nil && is > was && is == *most {
			p.s.stats.AtPoolLimit++
		}
		return most != nil && is > max(was, *most)
	}
	if pool := after.GetPool(); pool.GetDisabled() || exceeds(before.GetUsedCpuMilli(), after.GetUsedCpuMilli(), pool.MaxCpuMilli) ||
		exceeds(before.GetUsedGpuMilli(), after.GetUsedGpuMilli(), pool.MaxGpuMilli) {
		p.s.failf("%v has left its pool as %v", e, after)
	}
}
