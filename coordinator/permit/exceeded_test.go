// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"container/heap"
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/longtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var (
	simSeeds = flag.Int("seeds", 30, "how many simulations TestNeverExceeded runs")
	simSeed  = flag.Uint64("seed", 0, "run the simulation of this seed only")
	simFor   = flag.Duration("sim-for", 40*time.Second, "how long each simulation lasts, in its own time")
)

func rates(r ...*volleyv1.Rate) []*volleyv1.Rate { return r }

// shapes are the limits that are simulated, one of them for each seed.
func shapes(r *rand.Rand) ([]*volleyv1.Limit, []*volleyv1.LimitUse) {
	use := func(names ...string) (u []*volleyv1.LimitUse) {
		for _, n := range names {
			u = append(u, &volleyv1.LimitUse{Name: n})
		}
		return u
	}
	switch r.IntN(8) {
	case 0:
		return []*volleyv1.Limit{{Name: "a", Rates: rates(&volleyv1.Rate{Amount: 600, WindowMs: 60_000})}}, use("a")
	case 1:
		return []*volleyv1.Limit{{Name: "a", Rates: rates(&volleyv1.Rate{Amount: 100, WindowMs: 1000})}}, use("a")
	case 2:
		return []*volleyv1.Limit{{Name: "a", Rates: rates(&volleyv1.Rate{Amount: 120, WindowMs: 10_000, Burst: 1 + r.Uint64N(120)})}}, use("a")
	case 3:
		return []*volleyv1.Limit{{Name: "a", Rates: rates(&volleyv1.Rate{Amount: 50, WindowMs: 1000}, &volleyv1.Rate{Amount: 300, WindowMs: 15_000})}}, use("a")
	case 4:
		return []*volleyv1.Limit{{Name: "a", Concurrency: 3}}, use("a")
	case 5:
		return []*volleyv1.Limit{{Name: "a", Keyed: true, Rates: rates(&volleyv1.Rate{Amount: 2, WindowMs: 1000})}}, use("a")
	case 6:
		tokens := &volleyv1.Rate{Dimension: "tokens", Amount: 400, WindowMs: 2000, Burst: 1 + r.Uint64N(200)}
		u := use("a")
		u[0].Costs = []*volleyv1.Cost{{Dimension: "tokens", Amount: 1 + r.Uint64N(40)}}
		return []*volleyv1.Limit{{Name: "a", Credit: true, Rates: rates(tokens)}}, u
	default:
		return []*volleyv1.Limit{
			{Name: "a", Rates: rates(&volleyv1.Rate{Amount: 100, WindowMs: 1000})},
			{Name: "b", Rates: rates(&volleyv1.Rate{Amount: 20, WindowMs: 2000})},
		}, use("a", "b")
	}
}

func simulate(t *testing.T, seed uint64, calm bool) *sim {
	r := rand.New(rand.NewPCG(seed, 1))
	set, use := shapes(r)
	s := newSim(t, r, calm, set, 1+r.IntN(8))
	if !calm && seed%2 == 0 {
		s.longest = 30 * time.Second // then nothing is given for long, and slots are renewed
	}
	for _, a := range s.agents {
		s.after(s.between(0, time.Second), func() {
			u := use
			if len(use) > 1 && s.r.IntN(2) == 0 {
				u = use[s.r.IntN(2):][:1]
			}
			a.more(&volleyv1.PermitWant{Limits: u, Job: uint64(s.r.IntN(3))})
			a.beat()
		})
		if !calm {
			s.after(s.between(0, 30*time.Second), func() { a.paused = s.now + int64(s.between(0, 15*time.Second)) })
		}
	}
	if !calm {
		for t := s.between(0, 10*time.Second); t < *simFor; t += s.between(3*time.Second, 20*time.Second) {
			s.after(t, s.change)
		}
	}
	s.run(*simFor)
	return s
}

func newSim(t *testing.T, r *rand.Rand, calm bool, set []*volleyv1.Limit, workers int) *sim {
	s := &sim{
		t: t, calm: calm, r: r, set: set, longest: 3 * time.Second, journal: map[string]*journalv1.LimitLedger{},
		uses: map[string][]int64{}, busy: map[string]int{}, most: map[string]int{},
	}
	for i := range workers {
		s.agents = append(s.agents, &simAgent{
			s: s, src: Source(i), clock: s.clock(), err: int64(time.Hour),
			wants: map[uint64]*volleyv1.PermitWant{}, slots: map[uint64]*simSlot{},
		})
	}
	s.lead()
	return s
}

func (s *sim) run(d time.Duration) {
	for s.events.Len() > 0 {
		e := heap.Pop(&s.events).(event)
		if e.at > int64(d) {
			break
		}
		s.now = e.at
		e.f()
	}
}

// exceeded is the largest number of uses in any window beyond the amount.
func exceeded(uses []int64, r *volleyv1.Rate) int {
	slices.Sort(uses)
	most, first := 0, 0
	for i, t := range uses {
		for t-uses[first] >= r.GetWindowMs()*1_000_000 {
			first++
		}
		most = max(most, i-first+1)
	}
	return most - int(r.GetAmount())
}

func (s *sim) check(t *testing.T, seed uint64) {
	t.Helper()
	for _, l := range s.set {
		for name, uses := range s.uses {
			for _, r := range l.GetRates() {
				if n := exceeded(uses, r); n > 0 && strings.HasPrefix(name, l.GetName()) {
					t.Errorf("seed %d: %d too many in a window of %v, of %d uses", seed, n, l, len(uses))
				}
			}
		}
		if c := l.GetConcurrency(); c > 0 && s.most[l.GetName()] > int(c) {
			t.Errorf("seed %d: %d at once, of %d", seed, s.most[l.GetName()], c)
		}
		if len(s.uses) == 0 {
			t.Errorf("seed %d: nothing was ever given of %v", seed, l)
		}
	}
}

// TestNeverExceeded: no window has more than it may, whatever dies, is cut off or
// stops. `-seeds 100000` is the long one.
func TestNeverExceeded(t *testing.T) {
	t.Parallel()
	if *simSeed != 0 {
		simulate(t, *simSeed, false).check(t, *simSeed)
		return
	}
	uses := 0
	for seed := range uint64(*simSeeds) {
		s := simulate(t, seed+1, false)
		s.check(t, seed+1)
		for _, u := range s.uses {
			uses += len(u)
		}
		if t.Failed() {
			return
		}
	}
	t.Logf("%d permits used in %d simulations", uses, *simSeeds)
}

// TestUtilisation: while somebody always wants more, nearly all that may be used is.
func TestUtilisation(t *testing.T) {
	t.Parallel()
	for seed := range uint64(longtest.Size(20, 60)) {
		s := simulate(t, seed+1, true)
		s.check(t, seed+1)
		if len(s.set) > 1 || s.set[0].GetKeyed() || s.set[0].GetCredit() {
			continue // how much of each is used depends on who wants both
		}
		l := s.set[0]
		best := 0.0 // of several rates one binds
		for _, r := range l.GetRates() {
			may := float64(r.GetAmount()) * float64(*simFor) / float64(r.GetWindowMs()*1_000_000)
			best = max(best, float64(len(s.uses[l.GetName()]))/may)
		}
		// The first second is lost, and permits whose answers were late.
		if len(l.GetRates()) > 0 && best < 0.93 {
			t.Errorf("seed %d: %.3f of %v was used by %d workers", seed+1, best, l, len(s.agents))
		}
	}
}

// TestUtilisationWithFailover: ten minutes in which a leader dies, and a third of the
// workers want all that there is.
func TestUtilisationWithFailover(t *testing.T) {
	t.Parallel()
	const minutes, workers = 10, 20
	for _, tt := range []struct {
		amount uint64
		window time.Duration
		least  float64
	}{
		{600, time.Minute, 0.99},
		{100, time.Second, 0.98},
		{spareFrom, time.Second, 0.98},
	} {
		for seed := range uint64(longtest.Size(1, 3)) {
			set := &volleyv1.Limit{Name: "a", Rates: rates(&volleyv1.Rate{Amount: tt.amount, WindowMs: tt.window.Milliseconds()})}
			s := newSim(t, rand.New(rand.NewPCG(seed, 2)), true, []*volleyv1.Limit{set}, workers)
			s.quick = true
			for _, i := range s.r.Perm(workers) {
				a := s.agents[i]
				s.after(0, func() {
					if i < workers*3/10 {
						a.more(&volleyv1.PermitWant{Limits: []*volleyv1.LimitUse{{Name: "a"}}, Job: uint64(i)})
					}
					a.beat()
				})
			}
			s.after(s.between(time.Minute, 9*time.Minute), func() {
				s.leader.dead = true
				s.term++
				s.after(s.between(500*time.Millisecond, 1500*time.Millisecond), s.lead) // an election
			})
			const begun = 2 * time.Second
			s.run(begun)
			before := len(s.uses["a"])
			s.run(begun + minutes*time.Minute)
			s.check(t, seed)
			used := float64(len(s.uses["a"])-before) / float64(tt.amount) / float64(minutes*time.Minute/tt.window)
			t.Logf("seed %d: %.4f of %d in %v", seed, used, tt.amount, tt.window)
			if used < tt.least {
				t.Errorf("seed %d: %.4f of %d in %v was used, want %v", seed, used, tt.amount, tt.window, tt.least)
			}
		}
	}
}
