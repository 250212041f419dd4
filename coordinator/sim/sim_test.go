// SPDX-License-Identifier: Apache-2.0

package sim_test

import (
	"errors"
	"flag"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/volley-batch/volley/coordinator/sim"
	"github.com/volley-batch/volley/internal/testing/longtest"
)

const (
	// defaultSeeds is how many seeds a test run has; coordinator/sim/cmd/volley-sim runs more.
	defaultSeeds = 25
	// plantSeeds is within how many seeds a planted bug has to be found.
	plantSeeds = 200
)

var (
	flagSeeds = flag.Uint64("sim.seeds", 0, "how many seeds to run, from 1 on; also VOLLEY_SEEDS")
	flagSeed  = flag.Uint64("sim.seed", 0, "the one seed to run, with its whole trace on failure; also VOLLEY_SEED")
)

func TestMain(m *testing.M) {
	// A simulation allocates much and keeps little, so collecting often is wasted.
	debug.SetGCPercent(800)
	m.Run()
}

// number is the flag, else the environment variable, else def.
func number(t *testing.T, set uint64, name string, def uint64) uint64 {
	t.Helper()
	v := os.Getenv(name)
	switch {
	case set > 0:
		return set
	case v == "":
		return def
	}
	n, err := strconv.ParseUint(v, 10, 64)
	if err != nil {
		t.Fatalf("%s=%q: want a number", name, v)
	}
	return n
}

// seeds runs f for seeds 1 to n on all cores until it says stop.
func seeds(n uint64, f func(seed uint64) (more bool)) {
	var next atomic.Uint64
	var stop atomic.Bool
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for !stop.Load() {
				seed := next.Add(1)
				if seed > n {
					return
				}
				if !f(seed) {
					stop.Store(true)
				}
			}
		})
	}
	wg.Wait()
}

// TestSimulation runs many seeds, or one.
func TestSimulation(t *testing.T) {
	t.Parallel()
	if seed := number(t, *flagSeed, "VOLLEY_SEED", 0); seed > 0 {
		stats, err := sim.Run(sim.Options{Seed: seed, TraceLen: 100_000})
		t.Logf("%+v", stats)
		if err != nil {
			t.Fatal(err)
		}
		return
	}
	var mu sync.Mutex
	var total sim.Stats
	n := number(t, *flagSeeds, "VOLLEY_SEEDS", defaultSeeds)
	seeds(n, func(seed uint64) bool {
		stats, err := sim.Run(sim.Options{Seed: seed})
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			t.Error(err)
			return false
		}
		total.Add(stats)
		return true
	})
	t.Logf("%d seeds: %+v", n, total)
	if t.Failed() || n < defaultSeeds {
		return
	}
	// A simulation in which nothing happens finds nothing.
	per := int(n)
	for _, least := range []struct {
		what      string
		got, want int
	}{
		{"executions", total.Executions, 50 * per},
		{"results", total.Recorded, 50 * per},
		{"crashes of coordinators", total.Crashes, 2 * per},
		{"elections", total.Elections, 2 * per},
		{"reads", total.Reads, 10 * per},
		{"probes", total.Probes, per},
		{"replaced agents", total.Adoptions, per},
		{"snapshots", total.Snapshots, per},
		{"snapshots sent to followers", total.Installs, per},
		{"executions with devices", total.OnDevices, 5 * per},
		{"ranks with devices", total.RanksOnDevices, per / 3},
		{"broken devices", total.Broken, per / 3},
		{"states compared", total.Compared, per},
		{"lost workers", total.Lost, per / 2},
		{"refused results", total.Stale, per},
		{"refused submits", total.Refused, per / 2},
		{"ranks of multi-node jobs", total.Ranks, 5 * per},
		{"reservations of limits", total.Reserved, per / 2},
		{"uses of leases", total.Uses, per / 4},
		{"comparisons of accounts", total.Accounts, per},
		{"quotas that were used up", total.AtQuota, per},
		{"limits of pools that were used up", total.AtPoolLimit, per / 2},
		{"checkpoints", total.Saves, 10 * per},
		{"executions of queued leases", total.Queued, per},
		{"checkpoints of zombies", total.LateSaves, per / 5},
	} {
		if least.got < least.want {
			t.Errorf("too little has happened in %d seeds: %d %s, want %d at least", n, least.got, least.what, least.want)
		}
	}
}

// TestOnlyCoordinatorsFail: with faults of coordinators and of what is between
// them, and of nothing else, no worker is given up and nothing runs twice.
func TestOnlyCoordinatorsFail(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var total sim.Stats
	seeds(number(t, *flagSeeds, "VOLLEY_SEEDS", defaultSeeds)/5, func(seed uint64) bool {
		stats, err := sim.Run(sim.Options{Seed: seed + 1_000_000, Coordinators: 3, Only: sim.FaultsOfCoordinators})
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			t.Error(err)
			return false
		}
		total.Add(stats)
		return true
	})
	t.Logf("%+v", total)
	if total.Lost > 0 || total.Again > 0 || total.Crashes == 0 || total.Elections == 0 || total.Recorded == 0 {
		t.Errorf("workers lost, or something executed again, or nothing happened: %+v", total)
	}
}

// TestSimulationFindsPlantedBug breaks the coordinator on purpose.
func TestSimulationFindsPlantedBug(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		bug  sim.Bug
		want []string // one of these
		// scenario that shows it; else it is found in the mix.
		scenario string
		// first is a seed that has found it. The others are tried when it does no more.
		first uint64
	}{
		{"double record", sim.BugDoubleRecord, []string{"double record", "invariant: job"}, "", 5},
		{"acknowledge before durable", sim.BugAckEarly, []string{"was acknowledged and is lost", "and is lost", "not linearizable"}, "", 6},
		{"grant before commit", sim.BugGrantEarly, []string{"is executed twice under lease", "the fencing token does not grow", "is granted to worker", "is executed again"}, "", 3},
		{"no fencing", sim.BugUnfenced, []string{"did not hold the index"}, "", 16},
		{"forgotten indexes", sim.BugForgetReturned, []string{"the work has not ended"}, "", 4},
		{"gossip decides loss", sim.BugGossipDecides, []string{"although it has been healthy", "which was not lost", "after it was declared lost"}, "", 1},
		{"no grace for the workers of the leader before", sim.BugNoGrace, []string{"although it has been healthy", "which was not lost"}, "", 11},
		{"unconfirmed reads", sim.BugStaleRead, []string{"stale read", "not linearizable"}, "stop-coordinator", 3},
		{"a flipped bit is not noticed", sim.BugDamageUnnoticed, []string{"is not what was committed"}, "disk-bit-flip", 1},
		{"a repaired node votes", sim.BugEmptyNodeVotes, []string{"is not what was committed", "not linearizable"}, "disk-bit-flip", 3},
		{"a cut-off worker goes on to start", sim.BugStartsAlone, []string{"after it was declared lost"}, "cut-off-worker", 80},
		{"double grant after adoption", sim.BugAdoptedTwice, []string{"is executed again"}, "agent-restart", 1},
		{"tasks run beside their repetitions", sim.BugOrphansRun, []string{"whose agent is not there"}, "agent-gone", 6},
		{"reads of what is not durable", sim.BugReadEarly, []string{"not linearizable"}, "", 3},
		{"a welcomed worker starts what is void", sim.BugWelcomeFirst, []string{"after it was declared lost"}, "stop-agent", 21},
		{"devices are given twice", sim.BugDeviceTwice, []string{"is used twice"}, "", 1},
		{"a multi-node job is granted in part", sim.BugPartialMultiNode, []string{"nodes were granted", "has neither a lease nor ended"}, "", 6},
		{"a rank is retried alone", sim.BugSingleRank, []string{"is executed twice under lease", "has not (execution"}, "", 1},
		{"two attempts of a multi-node job", sim.BugOverlappingAttempts, []string{"runs on worker", "is executed again", "has not failed"}, "", 35},
		{"a zombie's checkpoint is recorded", sim.BugZombieSaves, []string{"is recorded for", "is told of checkpoint"}, "", 16},
		{"a queued lease starts at once", sim.BugQueueJumped, []string{"runs in the same slot"}, "", 5},
		{"quotas are not kept", sim.BugQuotaIgnored, []string{"beyond its quota"}, "", 2},
		{"ranks start before all are ready", sim.BugStartEarly, []string{"was never ready"}, "", 3},
		{"a snapshot forgets a fence", sim.BugForgetFence, []string{"a replay refuses", "the fencing token does not grow", "differs from the committed one"}, "partition-asymmetric", 18},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			var found atomic.Pointer[sim.Failure]
			try := func(seed uint64) bool {
				_, err := sim.Run(sim.Options{Seed: seed, Bug: tt.bug, Scenario: tt.scenario})
				var f *sim.Failure
				if errors.As(err, &f) && slices.ContainsFunc(tt.want, func(w string) bool { return strings.Contains(f.What, w) }) {
					found.Store(f)
				}
				// Another symptom of the bug is no find: it goes on.
				return found.Load() == nil
			}
			if tt.first == 0 || try(tt.first) {
				seeds(plantSeeds, try)
			}
			f := found.Load()
			if f == nil {
				t.Fatalf("not found in %d seeds", plantSeeds)
			}
			t.Logf("found with seed %d: %s", f.Seed, f.What)
		})
	}
}

// TestSimulationRepeats: the same seed is the same run.
func TestSimulationRepeats(t *testing.T) {
	t.Parallel()
	for seed := range uint64(longtest.Size(2, 4)) {
		a, err := sim.Run(sim.Options{Seed: seed + 1000})
		if err != nil {
			t.Fatal(err)
		}
		b, err := sim.Run(sim.Options{Seed: seed + 1000})
		if err != nil {
			t.Fatal(err)
		}
		if a != b {
			t.Errorf("seed %d: %+v, then %+v", seed, a, b)
		}
	}
}
