// SPDX-License-Identifier: Apache-2.0

package sim_test

import (
	"flag"
	"strings"
	"sync"
	"testing"

	"github.com/volley-batch/volley/coordinator/sim"
)

var flagPairs = flag.Uint64("pairs", 0, "how many pairs of multi-node jobs to run")

// defaultPairs is how many a test run has.
const defaultPairs uint64 = 20

// TestMultiNodePairs: two multi-node jobs on few nodes, with small jobs between them. Nothing
// deadlocks, nothing is held in part or for too long, the first in line is not
// delayed by what passes it, and the nodes have more to do than without backfill.
func TestMultiNodePairs(t *testing.T) {
	t.Parallel()
	n := defaultPairs
	if *flagPairs > 0 {
		n = *flagPairs
	}
	var mu sync.Mutex
	var easy, strict, vague, faults sim.PairStats
	sooner, later := 0, 0
	add := func(to *sim.PairStats, s sim.PairStats) {
		to.Makespan += s.Makespan
		to.Used += s.Used
		to.Capacity += s.Capacity
		to.Heads += s.Heads
		to.Backfilled += s.Backfilled
		to.Held = max(to.Held, s.Held)
		to.Releases += s.Releases
		to.Restarts += s.Restarts
	}
	seeds(n, func(seed uint64) bool {
		a, err := sim.RunPair(sim.PairOptions{Seed: seed})
		if err != nil {
			t.Error(err)
			return false
		}
		b, err := sim.RunPair(sim.PairOptions{Seed: seed, Strict: true})
		if err != nil {
			t.Error(err)
			return false
		}
		c, err := sim.RunPair(sim.PairOptions{Seed: seed, Vague: true})
		if err != nil {
			t.Error(err)
			return false
		}
		d, err := sim.RunPair(sim.PairOptions{Seed: seed, Faults: true, Vague: seed%2 == 0})
		if err != nil {
			t.Error(err)
			return false
		}
		mu.Lock()
		defer mu.Unlock()
		add(&easy, a)
		add(&strict, b)
		add(&vague, c)
		add(&faults, d)
		switch {
		case a.Makespan < b.Makespan:
			sooner++
		case a.Makespan > b.Makespan:
			later++
		}
		return true
	})
	if t.Failed() {
		return
	}
	percent := func(s sim.PairStats) float64 { return 100 * float64(s.Used) / float64(s.Capacity) }
	t.Logf("%d pairs: 0 deadlocks, 0 partial holds", n)
	t.Logf("utilisation: %.2f %% with EASY backfill, %.2f %% with strict FIFO: %+.2f points; with vague estimates %.2f %%", percent(easy), percent(strict), percent(easy)-percent(strict), percent(vague))
	t.Logf("makespan: shorter in %d pairs, longer in %d; %d multi-node jobs waited as the first in line, none was delayed by the %d jobs that passed one", sooner, later, easy.Heads+vague.Heads, easy.Backfilled+vague.Backfilled)
	t.Logf("with faults: longest hold %.1f s, %d holds released, %d attempts of multi-node jobs repeated", float64(faults.Held)/1000, faults.Releases, faults.Restarts)
	if percent(easy) < percent(strict) {
		t.Errorf("the nodes have less to do with backfill than without")
	}
	if faults.Held > 30_000+600 {
		t.Errorf("a multi-node job has held workers for %d ms without running", faults.Held)
	}
	if n >= defaultPairs && (easy.Heads < int(n)/4 || easy.Backfilled < int(n)/4 || faults.Releases < int(n)/50 || faults.Restarts < int(n)/10) {
		t.Errorf("too little has happened: %+v, %+v", easy, faults)
	}
}

// TestMultiNodePairsFindPartialGrant plants a grant of which only a part arrives.
func TestMultiNodePairsFindPartialGrant(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		_, err := sim.RunPair(sim.PairOptions{Seed: seed + 1, Partial: true})
		if err != nil && strings.Contains(err.Error(), "deadlock") {
			t.Logf("found: %.200s", err)
			return
		}
	}
	t.Error("not found in 20 pairs")
}
