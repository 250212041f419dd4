// SPDX-License-Identifier: Apache-2.0

package soak

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/testing/netns"
)

var (
	duration = flag.Duration("duration", 0, "how long jobs and faults go on; 0: each occurs once, and no curve is judged")
	program  = flag.String("volley", "", "absolute path of the volley to run; default: built from this tree")
	keep     = flag.String("keep", "", "new directory for the files of the run, which stay there; default: a temporary one")
)

// These set the pace, and decide nothing.
const (
	sampleEvery   = 5 * time.Second
	pauseOfUser   = 2 * time.Second
	faultLasts    = 15 * time.Second
	betweenFaults = 30 * time.Second
)

// noiseOf is by how much a figure may rise without a trend.
var noiseOf = map[string]float64{memoryMiB: 3, goroutines: 8, descriptors: 6, diskMiB: 1}

// work is what users do, as shell lines that must succeed.
var work = []string{
	`job=$(volley submit -o name array.yaml); volley wait $job; volley results $job`,
	`job=$(volley submit -o name map.yaml); volley wait $job; volley results $job`,
	`volley wait $(volley submit -o name checkpoint.yaml)`,
	`volley wait $(volley submit -o name gpu.yaml)`,
	`volley wait $(volley submit -o name multi-node.yaml)`,
	`job=$(volley submit -o name failure.yaml); volley wait $job || status=$?; [ "$status" = 1 ]; volley why $job`,
	`job=$(volley submit -o name -- sleep 600); timeout 2 volley logs -f $job || true; volley cancel --terminate $job; ! volley wait $job`,
	`volley wait $(volley submit -o name outputs.yaml)`,
}

func TestMain(m *testing.M) {
	netns.Main()
	if len(os.Args) != 4 || os.Args[1] != "sample" {
		os.Exit(m.Run())
	}
	if err := printSample(os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func TestSoak(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Fatal("the soak needs root, for the sandboxes of its workers")
	}
	c := startCluster(t, cmp.Or(*keep, t.TempDir()))
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithTimeout(t.Context(), *duration)
	defer stop()
	var jobs atomic.Int64
	for _, m := range c.users {
		running.Go(func() { workAsUser(ctx, m, &jobs) })
	}
	var ofCoordinator, ofWorker map[string]curve
	running.Go(func() { ofCoordinator = sampleServer(ctx, c.coordinators[0]) })
	running.Go(func() { ofWorker = sampleServer(ctx, c.workers[0]) })
	count := 0
	for faults := c.faults(); count < len(faults) || ctx.Err() == nil; count++ {
		_ = clock.Sleep(ctx, betweenFaults/2)
		c.coordinators[0].repeatUntilDone("volley rm --older-than 1m") // not during a fault: a node that misses it keeps the files for a week
		_ = clock.Sleep(ctx, betweenFaults/2)
		heal := faults[count%len(faults)]()
		_ = clock.Sleep(ctx, faultLasts)
		heal()
	}
	running.Wait()
	t.Logf("%d jobs and %d faults in %v; the median of each sixth of that time, and the peak:", jobs.Load(), count, *duration)
	reportCurves(t, "coordinator", ofCoordinator)
	reportCurves(t, "worker", ofWorker)
}

// workAsUser does the next kind of work until ctx has ended and each kind has had its turn.
func workAsUser(ctx context.Context, m *machine, jobs *atomic.Int64) {
	for ctx.Err() == nil || int(jobs.Load()) < len(work) {
		if _, err := m.runShell(work[int(jobs.Add(1))%len(work)]); err != nil {
			m.t.Error(err)
		}
		_ = clock.Sleep(ctx, pauseOfUser)
	}
}

// sampleServer returns the curves of a server by name, when ctx has ended.
func sampleServer(ctx context.Context, m *machine) map[string]curve {
	curves := map[string]curve{}
	for {
		var s sample
		out, err := m.runProgram("/proc/self/exe", "sample", strconv.Itoa(m.serverPID), m.dataDir())
		if err := cmp.Or(err, json.Unmarshal([]byte(out), &s)); err != nil {
			m.t.Error(err)
		}
		for name, value := range s {
			curves[name] = append(curves[name], value)
		}
		if clock.Sleep(ctx, sampleEvery) != nil {
			return curves
		}
	}
}

func reportCurves(t *testing.T, server string, curves map[string]curve) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(curves)) {
		c := curves[name]
		var medians strings.Builder
		for i := range 6 {
			fmt.Fprintf(&medians, "%7.1f", c.medianOfPart(i, 6))
		}
		t.Logf("%-12s %-25s %s   peak %.1f", server, name, &medians, slices.Max(c))
		noise, isJudged := noiseOf[strings.TrimPrefix(name, supervisors)]
		switch {
		case slices.Min(c) == 0:
			t.Errorf("%s: %s: not measured", server, name)
		case isJudged && !c.levelsOff(noise):
			t.Errorf("%s: %s: does not level off", server, name)
		}
	}
}
