// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The node has 8 CPUs, 16 GiB and 8 GPUs.
func TestRoomThatAnArrayCannotUse(t *testing.T) {
	t.Parallel()
	const gib = 1 << 30
	sharing := func(cpus int64) *volleyv1.JobSpec {
		spec := withGPUs(1, 500)
		spec.Resources.CpuMilli = cpus * 1000
		return spec
	}
	for name, tt := range map[string]struct {
		// first has one task, and may be nil.
		first, array, later *volleyv1.JobSpec
		// The slots that they get.
		ofArray, ofLater uint64
	}{
		"CPUs are scarce":                 {nil, needing(3, 0, 4*gib), needing(1, 0, 6*gib), 2, 1},
		"all that is left":                {nil, needing(3, 0, 0), needing(1, 0, 0), 2, 2},
		"memory is scarce":                {nil, needing(1, 0, 6*gib), needing(1, 0, 2*gib), 2, 2},
		"GPUs are scarce":                 {nil, needing(1, 3, 0), needing(1, 1, 0), 2, 2},
		"GPUs are left over":              {nil, needing(3, 1, 0), needing(1, 2, 0), 2, 2},
		"shares of GPUs":                  {nil, sharing(3), needing(1, 1, 0), 2, 2},
		"beside a task of like size":      {needing(3, 0, gib), needing(3, 0, 0), needing(1, 0, 0), 1, 2},
		"the array can grow":              {needing(1, 0, 0), needing(4, 0, 0), needing(1, 0, 0), 1, 0},
		"its second task needs the room":  {needing(5, 0, 0), needing(4, 0, 0), needing(1, 0, 0), 0, 0},
		"a large task needs a part of it": {needing(4, 0, 0), needing(7, 0, 0), needing(1, 0, 0), 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, owner := range []string{"ann", "bob"} {
				c := newPreemptCluster(t)
				c.putQueue(&volleyv1.Queue{Name: "first", Tier: 5, NoPreempt: true})
				if tt.array.GetResources().GetGpu() > 0 {
					c.hello("a", 8, cards("a", 8)...)
				} else {
					c.node("a", 8)
				}
				if tt.first != nil {
					c.submit("ann", "first", 1, tt.first)
					c.run(time.Second)
				}
				array := c.submit("ann", "first", 50, tt.array)
				c.run(time.Second)
				var later []uint64
				for range 5 { // one by one, so that each finds those before it running
					later = append(later, c.submit(owner, "", 1, tt.later))
					c.run(time.Second)
				}
				slots := uint64(0)
				for _, id := range later {
					slots += c.st.Job(id).Slots()
				}
				if got := c.st.Job(array).Slots(); got != tt.ofArray || slots != tt.ofLater {
					t.Errorf("the array has %d slots and %s has %d, want %d and %d", got, owner, slots, tt.ofArray, tt.ofLater)
				}
			}
		})
	}
}

func TestRoomThatAnArrayCannotUseOnSeveralNodes(t *testing.T) {
	t.Parallel()
	c := newPreemptCluster(t)
	c.node("a", 8)
	c.node("b", 8)
	c.node("c", 7)
	array := c.submit("ann", "", 50, needing(3, 0, 0))
	c.submit("ann", "", 50, needing(1, 0, 0))
	c.expectSlots(6, 5)
	c.endTasks(array, 6)
	c.expectSlots(6, 5)
}

// Two clusters differ only in an endless array of small tasks behind the one that waits. Whichever tasks end, that
// has as many slots in both.
func TestLaterTasksNeverDelayAnArray(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		draw := func(label string, mostCPUs int64) *volleyv1.JobSpec {
			return needing(rapid.Int64Range(1, mostCPUs).Draw(t, label), 0, rapid.Int64Range(0, 8).Draw(t, label+" memory")<<30)
		}
		pair := []*preemptCluster{newPreemptCluster(t), newPreemptCluster(t)}
		both := func(do func(c *preemptCluster)) {
			for _, c := range pair {
				do(c)
				c.run(time.Hour)
			}
		}
		both(func(c *preemptCluster) { c.node("a", 12) })
		for range rapid.IntRange(0, 3).Draw(t, "earlier jobs") {
			spec := draw("earlier", 4)
			if room := pair[0].st.WorkerByNode("a").Room(); room.Fits(state.ShapeOf(spec.GetResources())) > 0 {
				both(func(c *preemptCluster) { c.submit("ann", "", 1, spec) })
			}
		}
		var array uint64
		spec := draw("waiting", 12)
		size := rapid.Uint64Range(1, 6).Draw(t, "size")
		both(func(c *preemptCluster) { array = c.submit("ann", "", size, spec) })
		if pair[0].st.Job(array).Ready() == 0 {
			return
		}
		pair[1].submit("ann", "", 1000, draw("later", 3))
		pair[1].run(0)
		for range 8 {
			job := rapid.Uint64Range(1, array).Draw(t, "ending job")
			both(func(c *preemptCluster) { c.endTasks(job, 1) })
			alone := pair[0].st.Job(array).Slots()
			if beside := pair[1].st.Job(array).Slots(); beside != alone {
				t.Fatalf("the array has %d slots, and %d without later tasks", beside, alone)
			}
		}
	})
}

// BenchmarkSpareRoom is the dearest question about a kept worker: its tasks can end in maxEndings ways.
func BenchmarkSpareRoom(b *testing.B) {
	for _, waiting := range []uint64{10, 100_000_000} {
		b.Run(fmt.Sprint("waiting=", waiting), func(b *testing.B) {
			c := newPreemptCluster(b)
			c.node("a", 29)
			for memory := range int64(9) {
				c.submit("ann", "", 1, needing(3, 0, (memory+1)<<20))
			}
			array := c.st.Job(c.submit("ann", "", waiting, needing(3, 0, 0)))
			c.run(time.Second)
			small := state.ShapeOf(needing(1, 0, 0).GetResources())
			b.ReportAllocs()
			for b.Loop() {
				if n := tasksBeside(c.st, array.Class(), c.st.WorkerByNode("a"), small); n != 2 {
					b.Fatalf("%d spare CPUs, want 2", n)
				}
			}
		})
	}
}
