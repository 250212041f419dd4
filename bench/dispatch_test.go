// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator"
	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

// noop is a task that costs nothing: what is left is the way to it and back.
type noop struct{}

func (noop) Execute(t *worker.Task, r *worker.Result) {
	now := time.Now()
	t.MarkStarted()
	*r = worker.Result{StartedAt: now, Duration: time.Since(now)}
}

// BenchmarkDispatch runs arrays of tasks that do nothing through a coordinator
// with its journal on disk and workers that are connected over loopback TCP.
func BenchmarkDispatch(b *testing.B) {
	for _, workers := range benchtest.Cases([]int{1, 4, 64}) {
		for _, tasks := range benchtest.Cases([]uint64{100_000, 1_000_000}) {
			b.Run(fmt.Sprintf("workers=%d/tasks=%d", workers, tasks), func(b *testing.B) { dispatch(b, workers, tasks) })
		}
	}
}

func dispatch(b *testing.B, workers int, tasks uint64) {
	srv := startCoordinator(b)
	startNoopWorkers(b, srv, workers)
	cl := client.New(srv.Conn())
	for b.Loop() {
		runNoopArray(b, cl, tasks)
	}
	b.ReportMetric(float64(tasks)*float64(b.N)/b.Elapsed().Seconds(), "tasks/s")
}

const loopbackToken = "0123456789abcdef0123456789abcdef"

func startCoordinator(b *testing.B) *coordinator.Server {
	srv, err := coordinator.Open(b.Context(), coordinator.Config{DataDir: filepath.Join(b.TempDir(), "c"), Listen: "127.0.0.1:0", Token: loopbackToken, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = srv.Close() })
	return srv
}

func dialAsWorker(srv *coordinator.Server) (grpc.ClientConnInterface, io.Closer, error) {
	conn, err := grpc.NewClient(srv.Addr(), append(worker.DialOptions(),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithPerRPCCredentials(credential.PerRPC(loopbackToken)))...)
	return conn, conn, err
}

// startWorker runs a worker until the benchmark ends.
func startWorker(b *testing.B, srv *coordinator.Server, c worker.Config) {
	c.DataDir, c.Logger = filepath.Join(b.TempDir(), "w"), slog.New(slog.DiscardHandler)
	c.Dial = func(context.Context) (grpc.ClientConnInterface, io.Closer, error) { return dialAsWorker(srv) }
	a, err := worker.New(c)
	if err != nil {
		b.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- a.Run(b.Context()) }()
	b.Cleanup(func() {
		if err := <-done; err != nil {
			b.Error(err)
		}
	})
}

func startNoopWorkers(b *testing.B, srv *coordinator.Server, workers int) {
	for n := range workers {
		startWorker(b, srv, worker.Config{Name: fmt.Sprint("w", n), Executor: noop{}, Capacity: &volleyv1.Resources{CpuMilli: 2000, MemoryBytes: 1 << 30}})
	}
}

func runNoopArray(b *testing.B, cl *client.Client, tasks uint64) {
	spec := &volleyv1.JobSpec{Name: "noop", Command: []string{"/bin/true"}, Space: &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: tasks}}}
	r, err := cl.Submit(b.Context(), client.Submission{Spec: spec})
	if err != nil {
		b.Fatal(err)
	}
	for job, err := range cl.Watch(b.Context(), r.GetJobId(), 100*time.Millisecond) {
		if err != nil {
			b.Fatal(err)
		}
		if job.GetCounts().GetFailed() > 0 {
			b.Fatalf("failed: %v", job)
		}
	}
}
