// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/volley-batch/volley/bench/load"
	"github.com/volley-batch/volley/internal/testing/benchtest"
)

// loaded runs a load against a coordinator in this process, so that
// -cpuprofile sees all of it, and fails when a task was lost or run twice.
func loaded(b *testing.B, c load.Config) *load.Report {
	b.Helper()
	c.Dir, c.Version = b.TempDir(), "bench"
	r, err := load.Run(b.Context(), c)
	if err != nil {
		b.Fatal(err)
	}
	if !r.OK() {
		b.Fatalf("%+v", r.Checks)
	}
	return r
}

// BenchmarkScale has simulated workers, each with a stream of its own, run one
// array of tasks that take time, while others join. 10,000 workers are more
// than two cores can keep busy with tasks of 20 ms, but not with tasks of 100.
func BenchmarkScale(b *testing.B) {
	for _, bb := range benchtest.Cases([]struct {
		workers int
		tasks   uint64
		each    time.Duration
	}{{100, benchtest.Size[uint64](20_000), 20 * time.Millisecond}, {1000, 200_000, 20 * time.Millisecond}, {10_000, 2_000_000, 20 * time.Millisecond}, {10_000, 500_000, 100 * time.Millisecond}}) {
		b.Run(fmt.Sprintf("workers=%d/tasks=%d/task=%v", bb.workers, bb.tasks, bb.each), func(b *testing.B) {
			var rate, join, peak float64
			for b.Loop() {
				r := loaded(b, load.Config{Kind: load.Scale, Workers: bb.workers, Tasks: bb.tasks, TaskTime: bb.each})
				rate = r.Result.TasksPerSecond
				for _, l := range r.Latencies {
					join = l.P99 // the last one is that of joining workers
				}
				peak = float64(r.Processes[0].PeakRSSBytes) / (1 << 20)
			}
			b.ReportMetric(rate, "tasks/s")
			b.ReportMetric(join, "join-p99-ms")
			b.ReportMetric(peak, "RSS-MiB")
		})
	}
}

// BenchmarkFlat shows that the rate does not fall with the size of the array.
// Each child that has ended takes 28 bytes, so the largest is for those who
// ask: VOLLEY_BENCH_CHILDREN=100000000.
func BenchmarkFlat(b *testing.B) {
	sizes := []uint64{100_000, 1_000_000, 10_000_000}
	if text := os.Getenv("VOLLEY_BENCH_CHILDREN"); text != "" {
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			b.Fatalf("VOLLEY_BENCH_CHILDREN=%q: %v", text, err)
		}
		sizes = append(sizes, n)
	}
	for _, size := range benchtest.Cases(sizes) {
		b.Run(fmt.Sprintf("children=%d/workers=4", size), func(b *testing.B) {
			var rate float64
			for b.Loop() {
				rate = loaded(b, load.Config{Kind: load.Dispatch, Tasks: size}).Result.TasksPerSecond
			}
			b.ReportMetric(rate, "tasks/s")
		})
	}
}
