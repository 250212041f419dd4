// SPDX-License-Identifier: Apache-2.0

package dispatchtest

import (
	"context"
	"log/slog"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/journal/journaltest"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Config overrides the defaults.
type Config struct {
	Engine engine.Options
	// Refused is the directory of malformed reports. Empty: they are not kept.
	Refused string
	// Journal, if set, wraps the journal.
	Journal func(journal.Journal) journal.Journal
	// Serve, if set, registers more services at each start, before the engine
	// runs. release gets the effects after the dispatcher, and stop ends the
	// services.
	Serve func(*Cluster, *grpc.Server) (release func(*state.State, []state.Effect), stop func())
}

// Cluster is a single coordinator that leads. Restart replaces Engine, Dispatch
// and Conn.
type Cluster struct {
	testing.TB
	Ctx      context.Context // ends when the test hangs
	Engine   *engine.Engine
	Dispatch *dispatch.Dispatcher
	Conn     *grpc.ClientConn

	cfg  Config
	disk *journaltest.Disk
	stop func()
}

// New starts a coordinator that ends with the test.
func New(t testing.TB, cfg Config) *Cluster {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waittest.Patience)
	t.Cleanup(cancel)
	c := &Cluster{TB: t, Ctx: ctx, cfg: cfg, disk: &journaltest.Disk{}}
	c.open()
	t.Cleanup(func() { c.stop() })
	return c
}

// Restart stops the coordinator cleanly and starts it from the journal.
func (c *Cluster) Restart() {
	c.Helper()
	c.stop()
	c.open()
}

func (c *Cluster) open() {
	c.Helper()
	memory, err := journaltest.NewMemory(journaltest.MemoryConfig{Disk: c.disk})
	if err != nil {
		c.Fatal(err)
	}
	var j journal.Journal = memory
	if c.cfg.Journal != nil {
		j = c.cfg.Journal(j)
	}
	d := dispatch.New(slog.New(slog.DiscardHandler))
	d.SetMalformedReportDir(c.cfg.Refused)
	release, stop := func(*state.State, []state.Effect) {}, func() {}
	c.Dispatch = d
	c.Engine = engine.New(engine.Config{Options: c.cfg.Engine, Journal: j, ClusterID: "test", Release: func(s *state.State, e []state.Effect) {
		d.Release(s, e)
		release(s, e)
	}})
	d.Bind(c.Engine)

	l := bufconn.Listen(1 << 20)
	const most = 64 << 20
	c.Conn, err = grpc.NewClient("passthrough:///test", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(most), grpc.MaxCallSendMsgSize(most)),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
	if err != nil {
		c.Fatal(err)
	}
	server := grpc.NewServer(grpc.WaitForHandlers(true), grpc.MaxRecvMsgSize(most), grpc.MaxSendMsgSize(most))
	volleyv1.RegisterWorkerServiceServer(server, d)
	if c.cfg.Serve != nil {
		release, stop = c.cfg.Serve(c, server)
	}

	run, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{}, 2)
	go func() {
		_ = c.Engine.Run(run)
		ended <- struct{}{}
	}()
	go func() {
		_ = server.Serve(l)
		ended <- struct{}{}
	}()
	conn := c.Conn
	c.stop = func() {
		c.stop = func() {}
		stop()
		d.Close()
		_ = conn.Close()
		server.Stop()
		cancel()
		<-ended
		<-ended
		_ = memory.Close()
	}
	select {
	case <-c.Engine.Leads():
	case <-c.Ctx.Done():
		c.Fatal("the engine does not lead")
	}
}

// View reads the state.
func (c *Cluster) View(f func(*state.State)) {
	c.Helper()
	if err := c.Engine.View(c.Ctx, f); err != nil {
		c.Fatal(err)
	}
}

// Until waits until ok holds for the state. Each check is a round trip through
// the engine, so it neither spins nor sleeps.
func (c *Cluster) Until(what string, ok func(*state.State) bool) {
	c.Helper()
	for done := false; !done; {
		if c.Ctx.Err() != nil {
			c.Fatalf("never: %s", what)
		}
		c.View(func(s *state.State) { done = ok(s) })
	}
}

// Worker creates a worker and connects it.
func (c *Cluster) Worker(o workertest.Options) *workertest.Worker {
	c.Helper()
	w := workertest.New(o)
	c.Connect(w)
	return w
}

// Connect connects or reconnects a worker.
func (c *Cluster) Connect(w *workertest.Worker) {
	c.Helper()
	if err := w.Connect(c.Ctx, c.Conn); err != nil {
		c.Fatal(err)
	}
}

// Hold is a workertest.Options.Run that keeps every task running.
func Hold(workertest.Task) workertest.Result { return workertest.Result{Hold: true} }
