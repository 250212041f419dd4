// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"os"
	"path/filepath"
	"testing"
)

func TestWhichCgroupsAreReused(t *testing.T) {
	t.Parallel()
	limits := Limits{CPUMilli: 500, MemoryBytes: 64 << 20}
	// ending is the end of a task, and the limits of the next.
	type ending struct {
		*fakeKernel
		*cgroup2
		wasKilled bool
		next      Limits
	}
	set := func(name, value string) func(*ending) error {
		return func(e *ending) error { e.put(filepath.Join(e.dir, name), value); return nil }
	}
	for _, tt := range []struct {
		name   string
		change func(*ending) error
		want   bool
	}{
		{"tiny task", set("cpu.max", "used up"), true},
		{"larger task", set("memory.peak", "3000000\n"), false},
		{"peak not known", func(e *ending) error { return os.Remove(filepath.Join(e.dir, "memory.peak")) }, false},
		{"out of memory", set("memory.events", "oom 0\noom_kill 1\n"), false},
		{"process left", func(e *ending) error { e.setProcs(e.dir, []int{1 << 30}); return nil }, false},
		{"cgroup left", func(e *ending) error { return e.mkdir(filepath.Join(e.dir, "own")) }, false},
		{"killed", func(e *ending) error { e.wasKilled = true; return nil }, false},
		{"other limits", func(e *ending) error { e.next.MemoryBytes *= 2; return nil }, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			k := newFakeKernel(t, "cpu memory", "w")
			g, err := newCgroups2(k, filepath.Join(k.root, "w"), "w1", discard())
			if err != nil {
				t.Fatal(err)
			}
			defer g.scopes.unlock()
			var slot slotCgroup
			reuseOrCreate := func(l Limits) *cgroup2 {
				c, err := slot.reuseOrCreate(g, l)
				c2, ok := c.(*cgroup2)
				if !ok {
					t.Fatal(err)
				}
				return c2
			}
			e := &ending{fakeKernel: k, cgroup2: reuseOrCreate(limits), next: limits}
			k.put(filepath.Join(e.dir, "memory.peak"), "500000\n")
			if err := tt.change(e); err != nil {
				t.Fatal(err)
			}
			slot.release(e.cgroup2, e.wasKilled)
			next := reuseOrCreate(e.next)
			if names, _ := k.children(g.scope); (next == e.cgroup2) != tt.want || len(names) != 1 {
				t.Errorf("the next task gets %s of %v; want a reuse: %v", filepath.Base(next.dir), names, tt.want)
			}
			if got := k.get(filepath.Join(next.dir, "cpu.max")); got != "50000 100000" {
				t.Errorf("its quota is %q", got)
			}

			// The controllers are turned off between two tasks.
			k.put(filepath.Join(next.dir, "memory.peak"), "500000\n")
			slot.release(next, false)
			if err := g.release(); err != nil {
				t.Fatal(err)
			}
			if got := k.get(filepath.Join(reuseOrCreate(e.next).dir, "cpu.max")); got != "50000 100000" {
				t.Errorf("after a release the quota is %q", got)
			}
		})
	}
}

func TestSmallLimitNeedsSmallerPeak(t *testing.T) {
	t.Parallel()
	if isTinyPeak(1<<20, 8<<20) || !isTinyPeak(1<<20, 16<<20) || !isTinyPeak(0, 0) {
		t.Error("what is left in a reused cgroup may be a sixteenth of its limit, and no more")
	}
}

// TestResultsInReusedCgroup: a task is blamed neither for the memory of the one before it nor for its end.
//
//test:system
func TestResultsInReusedCgroup(t *testing.T) {
	t.Parallel()
	r := newRunner(t, Options{})
	if !hasCgroups(r) {
		t.Skip("no cgroup is writable")
	}
	slot := r.NewSlot()
	defer slot.Close()
	run := func(spec *Spec) Result {
		spec.Limits = Limits{CPUMilli: 1000, MemoryBytes: 32 << 20}
		return slot.Run(spec, nil)
	}
	// A task that reads its program from the disk is charged for it, so the first may not be tiny.
	for try := 0; slot.cgroup.spare == nil; try++ {
		if got := run(shell("exit 0")); got.PeakMemoryBytes == 0 && r.Enforcement() == "cgroup2" {
			t.Skip("the kernel does not tell the peak of a cgroup")
		} else if try == 100 {
			t.Fatalf("no cgroup is kept after %+v", got)
		}
	}
	if got := run(eat(64)); got.Outcome != outOfMem || got.Reason != ReasonOutOfMemory || slot.cgroup.spare != nil {
		t.Errorf("64 MiB with a limit of 32: %+v", got)
	}
	if got := run(shell("exit 3")); got.Outcome != failed {
		t.Errorf("the task after it: %+v", got)
	}
	if got := run(eat(16)); got.Outcome != succeeded || slot.cgroup.spare != nil {
		t.Errorf("16 MiB: %+v; its cgroup is kept: %v", got, slot.cgroup.spare != nil)
	}
}
