// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// limits simulates two limits, in a quarter of the runs: one is permanent, the
// other is deleted and created again. Every leader must know of every
// acknowledged reservation, since that determines how long it grants no
// permits.
//
// Like devices, it has its own random source.
type limits struct {
	s   *sim
	rng *rand.Rand
	on  bool
	// until is the last reservation requested, reserved the last one acknowledged
	// for the permanent limit.
	until, reserved int64
}

// The names of the two limits.
const permanentLimit, transientLimit = "stays", "goes"

func newLimits(s *sim) *limits {
	l := &limits{s: s, rng: rand.New(rand.NewPCG(s.opts.Seed, 0x6c696d6974))}
	l.on = s.scenario == nil && s.opts.Bug == 0 && l.rng.IntN(4) == 0
	return l
}

func (l *limits) start() {
	if l.on {
		l.s.after(l.rng.Int64N(second), l.step)
	}
}

// step does something to a limit and schedules the next step.
func (l *limits) step() {
	s := l.s
	if s.calm {
		return
	}
	s.after(l.rng.Int64N(second)*s.slower, l.step)
	c := s.anyLeader()
	if c == nil {
		return
	}
	name := []string{permanentLimit, transientLimit}[l.rng.IntN(2)]
	switch l.rng.IntN(8) {
	case 0:
		c.do(&journalv1.Entry{Op: &journalv1.Entry_LimitDelete{LimitDelete: &journalv1.LimitDelete{Name: transientLimit, Force: true}}}, nil)
	case 1:
		c.do(&journalv1.Entry{Op: &journalv1.Entry_LimitPut{LimitPut: &journalv1.LimitPut{Limit: &volleyv1.Limit{
			Name: name, Concurrency: 1 + l.rng.Uint32N(9), Rates: []*volleyv1.Rate{{Dimension: state.Requests, Amount: 1 + l.rng.Uint64N(100), WindowMs: 1000}},
		}}}}, nil)
	case 2:
		l.checkReservation(c)
	case 3, 4:
		l.reportUse(c)
	default:
		l.reserve(c, name)
	}
}

// reserve replaces the ledger of a limit, with one that ends later than all before.
func (l *limits) reserve(c *coord, name string) {
	l.until++
	until := l.until
	op := &journalv1.LimitReserve{Ledgers: []*journalv1.LimitLedger{{
		Limit: name, Clock: "boot", Until: until, Rates: []*journalv1.RateLedger{{Dimension: state.Requests, WindowMs: 1000, At: []int64{until}, Amount: []uint64{1}}},
	}}}
	c.do(&journalv1.Entry{Op: &journalv1.Entry_LimitReserve{LimitReserve: op}}, func(r state.Result, err error) {
		if err == nil && !r.Existed && name == permanentLimit {
			l.s.stats.Reserved++
			l.reserved = max(l.reserved, until)
		}
	})
}

// reportUse reports how much of a lease is used, as workers do whose tasks wait
// for permits.
func (l *limits) reportUse(c *coord) {
	nums := slices.Sorted(maps.Keys(c.sessions))
	if len(nums) == 0 {
		return
	}
	x := c.sessions[nums[l.rng.IntN(len(nums))]]
	if len(x.w.leases) == 0 {
		return
	}
	u := &volleyv1.LeaseUse{LeaseId: x.w.leases[l.rng.IntN(len(x.w.leases))].id, Slots: l.rng.Uint32N(3)}
	x.w.overcommitted = true
	c.do(&journalv1.Entry{Op: &journalv1.Entry_LeaseUses{LeaseUses: &journalv1.LeaseUses{
		NodeId: x.w.node, Epoch: x.epoch, Session: x.number, Leases: []*volleyv1.LeaseUse{u},
	}}}, func(_ state.Result, err error) {
		if err == nil {
			l.s.stats.Uses++
		}
	})
}

// checkReservation checks that a read shows the last acknowledged reservation.
func (l *limits) checkReservation(c *coord) {
	want, known := l.reserved, int64(0)
	c.wake = true
	c.run(c.life, func() {
		c.core.Read(func(st *state.State) {
			if kept := st.Limits().Get(permanentLimit); kept != nil {
				known = kept.Ledger.GetUntil()
			}
		}, func(err error) {
			if err == nil && known < want {
				l.s.failf("%v knows of a reservation until %d, and one until %d was acknowledged before", c, known, want)
			}
		})
	})
}
