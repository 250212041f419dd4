// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/benchtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// BenchmarkPlan is one result coming in and one task going out, on a cluster
// that is full. The cost must not grow with what waits.
func BenchmarkPlan(b *testing.B) {
	for _, workers := range benchtest.Cases([]int{10, 1000, 10_000}) {
		for _, waiting := range []uint64{10, 10_000, 1_000_000, 100_000_000} {
			b.Run(fmt.Sprintf("waiting=%d/workers=%d", waiting, workers), func(b *testing.B) {
				c := newCluster(b, Options{})
				for i := range workers {
					c.node(fmt.Sprintf("n%d", i), 1)
				}
				// Larger than the benchmark is long.
				c.job(uint64(workers)+max(waiting, 50_000_000), nil)
				emit := func(e *journalv1.Entry) { c.must(e) }
				c.settle()
				if waiting < 50_000_000 {
					// Cancel all but what should wait.
					c.must(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: 1}}})
					c.job(waiting, nil)
					c.settle()
				}
				b.ReportAllocs()
				n := 0
				for b.Loop() {
					c.step(n%workers, emit)
					n++
				}
			})
		}
	}
}

// step ends the task that runs on a worker and plans.
func (c *cluster) step(worker int, emit Emit) {
	w := c.st.Worker(uint32(worker + 1))
	if len(w.Leases()) > 0 {
		l := c.st.Lease(w.Leases()[0])
		first, _ := l.Unstarted(1).Min()
		c.finish(w.NodeID(), l.ID, first, 1, time.Second)
	}
	c.p.Plan(c.st, false, emit)
	if c.st.Job(c.st.LastJob()).Terminal() {
		c.job(c.st.Job(c.st.LastJob()).Size, &volleyv1.JobSpec{})
	}
}

// BenchmarkDevices is one task with devices ending, and the next going out, on a
// cluster of nodes with eight devices each that is full.
func BenchmarkDevices(b *testing.B) {
	for _, workers := range benchtest.Cases([]int{10, 1000, 10_000}) {
		for _, tt := range []struct {
			name string
			n    int64
			req  *volleyv1.GpuRequest
		}{{"whole", 1, nil}, {"four", 4, nil}, {"quarter", 1, &volleyv1.GpuRequest{ShareMilli: 250}}} {
			b.Run(fmt.Sprintf("%s/workers=%d", tt.name, workers), func(b *testing.B) {
				c := newCluster(b, Options{})
				for i := range workers {
					c.hello(fmt.Sprintf("n%d", i), 64, cards(fmt.Sprintf("n%d", i), 8)...)
				}
				spec := gpus(tt.n, tt.req)
				c.job(uint64(workers)*32+50_000_000, spec)
				c.settle()
				emit := func(e *journalv1.Entry) { c.must(e) }
				for n := range workers { // fill up all leases, now that durations are known
					c.step(n, emit)
				}
				b.ReportAllocs()
				n := 0
				for b.Loop() {
					c.step(n%workers, emit)
					n++
				}
			})
		}
	}
}

// BenchmarkArrive is a job of one task that comes, finds its node and ends, on a
// cluster of which all but one node are full.
func BenchmarkArrive(b *testing.B) {
	for _, workers := range benchtest.Cases([]int{10, 1000, 10_000}) {
		for _, devices := range []int{0, 8} {
			b.Run(fmt.Sprintf("devices=%d/workers=%d", devices, workers), func(b *testing.B) {
				c := newCluster(b, Options{})
				for i := range workers {
					c.hello(fmt.Sprintf("n%d", i), 8, cards(fmt.Sprintf("n%d", i), devices)...)
				}
				spec := func() *volleyv1.JobSpec {
					if devices > 0 {
						return gpus(1, nil)
					}
					return &volleyv1.JobSpec{}
				}
				c.job(uint64(workers)*8, spec())
				c.settle()
				last := c.st.Worker(uint32(workers))
				l := c.st.Lease(last.Leases()[0])
				first, _ := l.Unstarted(1).Min()
				c.finish(last.NodeID(), l.ID, first, 1, time.Second)
				emit := func(e *journalv1.Entry) { c.must(e) }
				b.ReportAllocs()
				for b.Loop() {
					id := c.job(1, spec())
					c.p.Plan(c.st, false, emit)
					c.finish(last.NodeID(), c.st.Job(id).Leases()[0], 0, 1, time.Second)
				}
			})
		}
	}
}
