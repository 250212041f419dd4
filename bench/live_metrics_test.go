// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

// BenchmarkDispatchBesideMetrics is BenchmarkDispatch beside running tasks with a stop rule, which in turn are
// silent and report ten times a second. The tasks are processes on ten workers, and the benchmark writes to their
// sockets for them. So the slowdown includes what a cluster spends on its nodes.
func BenchmarkDispatchBesideMetrics(b *testing.B) {
	const workers = 10
	running, tasks := slices.Max(benchtest.Cases([]int{workers, 1000})), benchtest.Size(uint64(3_000_000))
	srv, dir := startCoordinator(b), b.TempDir()
	for n := range workers {
		startWorker(b, srv, worker.Config{Name: fmt.Sprint("node", n), Capacity: &volleyv1.Resources{CpuMilli: int64(running / workers * 9), MemoryBytes: 1 << 40}})
	}
	cl := client.New(srv.Conn())
	job, err := cl.Submit(b.Context(), client.Submission{Spec: &volleyv1.JobSpec{
		Name: "train", Run: `echo "$VOLLEY_SOCKET" >> sockets; exec sleep 3600`, Workdir: dir, Resources: &volleyv1.Resources{CpuMilli: 9},
		Space:  &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: uint64(running)}},
		Metric: &volleyv1.Metric{Name: "loss", Goal: volleyv1.Goal_GOAL_MIN}, Stop: &volleyv1.StopRule{Method: volleyv1.StopMethod_STOP_METHOD_ASHA},
	}})
	if err != nil {
		b.Fatal(err)
	}
	var paths []string
	waittest.Until(b, "all tasks run", func() bool {
		text, _ := os.ReadFile(filepath.Join(dir, "sockets"))
		paths = strings.Fields(string(text))
		return len(paths) == running
	})
	sockets := make([]net.Conn, running)
	for i, path := range paths {
		if sockets[i], err = net.Dial("unix", path); err != nil {
			b.Fatal(err)
		}
	}
	startNoopWorkers(b, srv, 4)
	timeArray := func() time.Duration {
		began := time.Now()
		runNoopArray(b, cl, tasks)
		return time.Since(began)
	}
	var silent, reporting []time.Duration
	var reportingTime time.Duration
	step := uint64(0)
	for b.Loop() {
		silent = append(silent, timeArray())
		stop := make(chan struct{})
		go reportUntil(stop, sockets, &step)
		took := timeArray()
		stop <- struct{}{}
		reporting, reportingTime = append(reporting, took), reportingTime+took
		waittest.Until(b, "the coordinator has every last step", func() bool {
			current := 0
			for h, err := range cl.Histories(b.Context(), &volleyv1.ListHistoriesRequest{JobId: job.GetJobId(), MaxValues: 1}) {
				if err == nil && h.Series[0].Steps[0] == step {
					current++
				}
			}
			return current == running
		})
	}
	for _, s := range sockets {
		_ = s.Close()
	}
	b.ReportMetric(100*(medianRatio(reporting, silent)-1), "%-slower")
	b.ReportMetric(float64(tasks)/median(silent).Seconds(), "silent-tasks/s")
	b.ReportMetric(float64(step)*float64(running)/reportingTime.Seconds(), "reports/s")
}

// reportUntil writes the same values to all sockets, so that no task is stopped.
func reportUntil(stop <-chan struct{}, sockets []net.Conn, step *uint64) {
	for tick := time.Tick(100 * time.Millisecond); ; {
		*step++
		line := fmt.Appendf(nil, `{"metrics": {"loss": %g, "accuracy": 0.5}, "step": %d}`+"\n", 1/float64(*step), *step)
		for _, s := range sockets {
			_, _ = s.Write(line) // the benchmark misses the step if this fails
		}
		select {
		case <-tick:
		case <-stop:
			return
		}
	}
}
