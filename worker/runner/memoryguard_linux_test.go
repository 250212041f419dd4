// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"fmt"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// hold is a command that fills so many MiB, and keeps them until sleep reads them, which is never.
func hold(mib int) string { return fmt.Sprintf("dd if=/dev/zero bs=%dM count=1 | sleep 1000", mib) }

// keepFilling is one process that fills so many MiB until it is killed.
func keepFilling(mib int) string { return fmt.Sprintf("dd if=/dev/zero of=/dev/null bs=%dM", mib) }

func sampledSpec(script string, limitsSum bool) *Spec {
	spec := shell(script)
	spec.Limits = Limits{MemoryBytes: 32 << 20, SampleMemory: limitsSum}
	return spec
}

func TestSampledSumIsKilled(t *testing.T) {
	t.Parallel()
	got := newRunner(t, Options{NoCgroups: true}).Run(sampledSpec(hold(20)+" & "+hold(20), true), nil)
	if got.Outcome != outOfMem || got.Reason != ReasonOutOfMemory || got.PeakMemoryBytes <= 32<<20 {
		t.Errorf("result %+v; want a kill, with the sum as the peak", got)
	}
}

func TestSampledSumMayBeAllowed(t *testing.T) {
	t.Parallel()
	task, _, results := start(t, newRunner(t, Options{NoCgroups: true}), sampledSpec(hold(20)+" & "+hold(20), false))
	waittest.Until(t, "samples above the limit", func() bool {
		task.mu.Lock()
		defer task.mu.Unlock()
		return task.guard.sumWasAbove()
	})
	task.Kill("seen")
	got := <-results
	if got.Reason != "seen" || got.PeakMemoryBytes <= 32<<20 {
		t.Errorf("result %+v; want that it ran on, with the sum as the peak", got)
	}
}

// A process that has kept its first thread free runs the test below.
const orphanMemoryMode = "orphan-memory"

func init() {
	if os.Getenv(helperVar) == orphanMemoryMode {
		runtime.LockOSThread()
	}
	helpers[orphanMemoryMode] = func() int {
		KeepFirstThread()
		r, err := New(Options{NoCgroups: true})
		if err != nil {
			return 2
		}
		// One stays in the task's process group, and one only has its variables.
		spec := sampledSpec("("+hold(20)+" &); (setsid sh -c '"+hold(20)+"' &); sleep 1000", true)
		spec.Env = append(spec.Env, "VOLLEY_JOB_ID=1", "VOLLEY_INDEX=0", "VOLLEY_LEASE=1")
		if res := r.Run(spec, nil); res.Outcome != outOfMem {
			fmt.Println(res)
			return 1
		}
		return 0
	}
}

func TestMemoryOfOrphansCounts(t *testing.T) {
	t.Parallel()
	spec := helperSpec(t, orphanMemoryMode)
	cmd := waittest.Command(t, spec.Path)
	cmd.Env = spec.Env
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// TestSampleCountsWhatIsHeld: neither stacks of threads nor files that are mapped for reading count, and a page that a fork shares counts once.
func TestSampleCountsWhatIsHeld(t *testing.T) {
	t.Parallel()
	const program = `
import ctypes, mmap, os, sys, threading, time
with open(sys.argv[1], 'w+b') as f:
    f.truncate(700 << 20)
    weights = mmap.mmap(f.fileno(), 0, flags=mmap.MAP_PRIVATE)
weights[0]
on_tmpfs = ctypes.CDLL(None).memfd_create(b'weights', 0)  # conda's Python lacks os.memfd_create
os.write(on_tmpfs, b'x' * (60 << 20))
read_only = mmap.mmap(on_tmpfs, 0, prot=mmap.PROT_READ)
read_only.find(b'y', 0)
private = b'x' * (40 << 20)
shared = mmap.mmap(-1, 40 << 20)
shared.write(private)
for _ in range(3):
    ready, tell = os.pipe()
    if os.fork() == 0:
        shared.find(b'y', 0)
        os.write(tell, b'.')
        time.sleep(1000)
    os.read(ready, 1)
for _ in range(64):
    threading.Thread(target=time.sleep, args=(1000,)).start()
print(os.getpid(), flush=True)
`
	spec := shell(`exec python3 -c "$0" "$1"`)
	spec.Args = append(spec.Args, program, t.TempDir()+"/weights")
	task, out, results := start(t, newRunner(t, Options{NoCgroups: true}), spec)
	used := treeMemory([]int{pidLine(t, out)}, 0)
	task.Kill("seen")
	<-results
	if mib := used.sum >> 20; mib < 80 || mib > 115 {
		t.Errorf("the sum is %d MiB; want 80 and the interpreter", mib)
	}
	if mib := used.largest >> 20; mib < 40 || mib > 75 {
		t.Errorf("the largest process has %d MiB; want 40 and the interpreter", mib)
	}
}

func TestMemoryGuard(t *testing.T) {
	t.Parallel()
	const gib = 1 << 30
	type step struct {
		used  memorySample
		pause time.Duration
		kill  bool
	}
	for name, tt := range map[string]struct {
		limitsSum bool
		steps     []step
		peakAbove int64
	}{
		"one sum is no proof": {true, []step{
			{memorySample{}, time.Second / 2, false},
			{memorySample{2 * gib, gib}, 0, false},
			{memorySample{gib, gib}, minGuardPause, false},
			{memorySample{2 * gib, gib}, 0, false},
		}, 0},
		"the sum kills": {true, []step{
			{memorySample{2 * gib, 0}, 0, false},
			{memorySample{3 * gib, 0}, time.Second / 2, true},
		}, 3 * gib},
		"the sum is allowed, and then one process kills": {false, []step{
			{memorySample{2 * gib, 0}, 0, false},
			{memorySample{2 * gib, 0}, time.Second / 2, false},
			{memorySample{9 * gib, gib}, minGuardPause, false}, // with shared pages counted for each
			{memorySample{9 * gib, 2 * gib}, 0, true},
		}, 2 * gib},
	} {
		g := memoryGuard{limit: gib, limitsSum: tt.limitsSum}
		now := time.Now()
		for i, want := range tt.steps {
			if kill := g.record(want.used, now, now); kill != want.kill || g.next.Sub(now) != want.pause {
				t.Errorf("%s, sample %d: kill %v, the next after %v; want %+v", name, i, kill, g.next.Sub(now), want)
			}
		}
		if g.peakAbove != tt.peakAbove {
			t.Errorf("%s: the peak above the limit is %d; want %d", name, g.peakAbove, tt.peakAbove)
		}
	}
}
