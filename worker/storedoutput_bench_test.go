// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// BenchmarkStoredOutput is a short task that says something, through the whole worker: with a
// store that takes its output every second, fifteen times as often as it is, and without. They
// take turns, and what is reported are medians of the ratios, of time and of time of the CPU.
func BenchmarkStoredOutput(b *testing.B) {
	batch := uint64(500)
	if testing.Short() {
		batch = 20
	}
	spec := &volleyv1.JobSpec{Run: "echo $VOLLEY_INDEX"}
	var sessions [2]*fakeSession
	for i := range sessions {
		dir, err := objstore.OpenDir(b.TempDir())
		if err != nil {
			b.Fatal(err)
		}
		cfg := Config{Capacity: cpus(2), Store: dir}
		if i == 1 {
			cfg.OutputStore, cfg.storeOutputEvery = "s", time.Second
		}
		c := newCoordinator(b)
		c.start(cfg)
		sessions[i] = c.next()
		// One rests while the other works, and hears nothing.
		sessions[i].send(&volleyv1.ConnectResponse{Welcome: &volleyv1.Welcome{ClusterId: "test", LeaseTtlMs: time.Hour.Milliseconds()}})
		sessions[i].send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{jobOf(1, 1<<40, spec)}})
		sessions[i].pump(0, batch)
	}
	first := batch
	var ratios, cpu []float64
	for b.Loop() {
		var took, used [2]time.Duration
		for k := range sessions {
			i := (k + len(ratios)) % 2 // who begins takes turns, too
			at, before := time.Now(), usedSoFar(b)
			sessions[i].pump(first, batch)
			took[i], used[i] = time.Since(at), usedSoFar(b)-before
		}
		first += batch
		ratios, cpu = append(ratios, took[1].Seconds()/took[0].Seconds()), append(cpu, used[1].Seconds()/used[0].Seconds())
	}
	for unit, list := range map[string][]float64{"time-ratio": ratios, "cpu-ratio": cpu} {
		slices.Sort(list)
		b.ReportMetric(list[len(list)/2], unit)
		b.Logf("%s: quartiles of %d are %.3f and %.3f", unit, len(list), list[len(list)/4], list[len(list)*3/4])
	}
}

// usedSoFar is what this process and the tasks that have ended have used.
func usedSoFar(b *testing.B) time.Duration {
	b.Helper()
	total := int64(0)
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var u syscall.Rusage
		if err := syscall.Getrusage(who, &u); err != nil {
			b.Fatal(err)
		}
		total += u.Utime.Nano() + u.Stime.Nano()
	}
	return time.Duration(total)
}
