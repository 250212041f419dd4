// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
	"github.com/volley-batch/volley/worker/executor"
)

// localWorker is the worker of this process.
type localWorker struct {
	agent  *worker.Agent
	cancel context.CancelFunc
	done   chan struct{}
	err    error
	// withdraw removes the workerRecord. Only its first call does so: the next may be another process's.
	withdraw func()
}

func workerConfig(d directory, c Config, dial func(context.Context) (grpc.ClientConnInterface, io.Closer, error)) worker.Config {
	w := worker.Config{DataDir: d.path("worker"), Dial: dial, Capacity: c.Capacity, MaxOutputBytes: c.MaxOutput, Devices: c.Devices, RemoteShell: c.RemoteShell, Store: c.Store, Peer: &worker.Peer{}, Version: c.Version, Logger: c.Logger}
	w.UseBaseEnvOfJobs, w.MountRoots = true, []string{"/"} // its tasks can open all that their user can anyway
	w.SharesStoreDir = true
	w.KeepsToVisibleGPUs = c.Listen != "" // the list of a command that is no server is for its own jobs alone
	if len(c.Supervisor) > 0 {
		w.Supervisor, w.Apart = c.Supervisor, c.Own.runsApart
	}
	return w
}

// newAgent makes a worker after the results of a killed process are recorded. Otherwise they
// would count as not done when the next job is planned, and their points would run again.
func newAgent(ctx context.Context, c worker.Config) (*worker.Agent, error) {
	a, err := worker.New(c)
	if err != nil || a.Pending() == 0 {
		return a, err
	}
	if err := a.Deliver(ctx); err != nil {
		return nil, fmt.Errorf("record the results of an earlier process: %w", err)
	}
	return worker.New(c)
}

// newAgentWhenFree is newAgent for a new owner. A guest of the last one may still have the worker's directory, until it
// notices that its coordinator has gone.
func newAgentWhenFree(ctx context.Context, c worker.Config) (*worker.Agent, error) {
	for begin := time.Now(); ; {
		a, err := newAgent(ctx, c)
		if !errors.Is(err, worker.ErrInUse) || time.Since(begin) > ownerTimeout {
			return a, err
		}
		if err := clock.Sleep(ctx, lockPollInterval); err != nil {
			return nil, err
		}
	}
}

// newJoinedAgent is newAgent for the coordinator of another process, which may end meanwhile.
func newJoinedAgent(ctx context.Context, c worker.Config) (*worker.Agent, error) {
	short, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()
	a, err := newAgent(short, c)
	if err != nil && ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
		err = &client.Error{Kind: client.Unreachable, Err: err, Msg: err.Error()}
	}
	return a, err
}

func startWorker(d directory, a *worker.Agent, fail func(what string, err error)) *localWorker {
	ctx, cancel := context.WithCancel(context.Background())
	r := &localWorker{agent: a, cancel: cancel, done: make(chan struct{}), withdraw: recordWorker(d)}
	go func() {
		defer close(r.done)
		r.err = a.Run(ctx)
		if r.err != nil && ctx.Err() == nil {
			fail("the worker has stopped", r.err)
		}
	}()
	return r
}

// stop stops the worker. With leave, tasks under the supervisor keep running.
func (r *localWorker) stop(leave bool) error {
	r.withdraw()
	if !leave || !r.agent.HasApart() || !r.agent.Detach() {
		r.cancel()
	}
	<-r.done
	return r.err
}

// dialer connects a worker to the coordinator of another process.
func dialer(o client.Options) func(context.Context) (grpc.ClientConnInterface, io.Closer, error) {
	return func(context.Context) (grpc.ClientConnInterface, io.Closer, error) {
		conn, err := client.Connect(o, worker.DialOptions()...)
		return conn, conn, err
	}
}

// workerDir is the data directory of the worker, as coordinator.Config.LocalNode.
type workerDir string

func (d workerDir) NodeID() string { return worker.ReadNodeID(string(d)) }

func (d workerDir) MeasureSpace(ctx context.Context) (*volleyv1.PlaceSpace, error) {
	return executor.MeasureSpace(ctx, string(d))
}
