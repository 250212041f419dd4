// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/internal/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
)

// fleet is many simulated workers.
type fleet struct {
	r     *run
	ctx   context.Context
	conns []*grpc.ClientConn

	mu      sync.Mutex
	workers []*simulated
	tallies map[uint64]*tally
	random  *rand.Rand
	running sync.WaitGroup
}

func newFleet(ctx context.Context, r *run) (*fleet, error) {
	f := &fleet{r: r, ctx: ctx, tallies: map[uint64]*tally{}, random: rand.New(rand.NewPCG(r.c.Seed, 1))}
	for range r.c.Connections {
		conn, err := f.connect()
		if err != nil {
			return nil, errors.Join(err, f.hangUp())
		}
		f.conns = append(f.conns, conn)
	}
	f.running.Go(f.beat)
	return f, nil
}

func (f *fleet) connect() (*grpc.ClientConn, error) {
	conn, _, err := f.r.dial(f.ctx)
	if err != nil {
		return nil, err
	}
	c, ok := conn.(*grpc.ClientConn)
	if !ok {
		return nil, fmt.Errorf("a connection is a %T", conn)
	}
	return c, nil
}

func (f *fleet) hangUp() error {
	var errs []error
	for _, c := range f.conns {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// tally of a job, made at its first sight.
func (f *fleet) tally(job, size uint64) *tally {
	f.mu.Lock()
	defer f.mu.Unlock()
	t := f.tallies[job]
	if t == nil {
		t = newTally(size)
		f.tallies[job] = t
	}
	return t
}

// add makes a worker that is not connected.
func (f *fleet) add(conn *grpc.ClientConn) *simulated {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := len(f.workers)
	w := &simulated{
		f: f, conn: conn, jobs: map[uint64]*tally{}, core: core.New(core.Config[*tally]{}),
		welcomed: make(chan struct{}), ended: make(chan struct{}), leased: make(chan time.Time, 1),
		hello: &volleyv1.Hello{
			NodeId: fmt.Sprintf("bench-%016x-%d", f.random.Uint64(), n), Name: fmt.Sprintf("bench-%s-%d", host(), n),
			Epoch: 1, Version: f.r.c.Version, Platform: f.r.report.Machine.System,
			Capacity: &volleyv1.Resources{CpuMilli: int64(f.r.c.Slots) * 1000, MemoryBytes: 1 << 40},
		},
	}
	f.workers = append(f.workers, w)
	return w
}

// joining is how many workers connect at once. With all at once the benchmark would measure its own
// queueing.
const joining = 32

// join connects n workers and blocks until the coordinator has welcomed all.
func (f *fleet) join(n int, h *histogram) error {
	next := make(chan *simulated)
	var wg sync.WaitGroup
	for range min(joining, n) {
		wg.Go(func() {
			for w := range next {
				begin := time.Now()
				f.running.Go(w.run)
				select {
				case <-w.welcomed:
					h.add(time.Since(begin))
				case <-f.ctx.Done():
				}
			}
		})
	}
	for i := range n {
		w := f.add(f.conns[i%len(f.conns)])
		select {
		case next <- w:
		case <-f.ctx.Done():
		}
	}
	close(next)
	wg.Wait()
	return f.ctx.Err()
}

// probe adds workers one by one while a job runs, each on its own connection, and measures the time to
// its first lease. It stops when less than 5 % of the tasks are runnable: after that a new worker would
// wait for others to return leases.
func (f *fleet) probe(ctx context.Context, job string, most int, h *histogram) {
	for range most {
		if !f.waits(ctx, job) {
			return
		}
		conn, err := f.connect()
		if err != nil {
			f.r.fail(err)
			return
		}
		f.mu.Lock()
		f.conns = append(f.conns, conn)
		wait := time.Duration(f.random.Int64N(int64(20 * time.Millisecond)))
		f.mu.Unlock()
		if clock.Sleep(ctx, wait) != nil {
			return
		}
		w := f.add(conn)
		begin := time.Now()
		f.running.Go(w.run)
		select {
		case at := <-w.leased:
			h.add(at.Sub(begin))
		case <-ctx.Done():
			return // the job has ended: there was nothing left to lease
		}
	}
}

// waits reports whether at least 5 % of a job's tasks are runnable.
func (f *fleet) waits(ctx context.Context, job string) bool {
	jobs, err := f.r.t.client.Describe(ctx, false, job)
	if err != nil || len(jobs) == 0 {
		if ctx.Err() == nil {
			f.r.fail(fmt.Errorf("describe job %s: %w", job, err))
		}
		return false
	}
	j := jobs[0].GetJob()
	return j.GetCounts().GetRunnable() >= max(j.GetSize()/20, 1)
}

// beat sends the heartbeats of idle workers.
func (f *fleet) beat() {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-f.ctx.Done():
			return
		}
		f.mu.Lock()
		workers := slices.Clip(f.workers)
		f.mu.Unlock()
		for _, w := range workers {
			w.beat()
		}
	}
}

// leave makes every worker deregister, and blocks until all are gone. cancel ends the fleet's context.
func (f *fleet) leave(cancel context.CancelFunc) error {
	f.mu.Lock()
	workers := f.workers
	f.mu.Unlock()
	for _, w := range workers {
		w.bye()
	}
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		for _, w := range workers {
			<-w.ended
		}
	}()
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-gone:
	case <-f.ctx.Done(): // interrupted: the coordinator finds out by itself
	case <-timer.C:
	}
	f.forget(workers)
	cancel()
	f.running.Wait()
	return f.hangUp()
}

// forget removes the workers from an external coordinator, which would otherwise list them for a week.
func (f *fleet) forget(workers []*simulated) {
	if f.r.t.own {
		return
	}
	for _, w := range workers {
		if f.ctx.Err() != nil {
			return
		}
		if _, err := f.r.t.client.RemoveNode(f.ctx, w.hello.GetNodeId()); err != nil {
			f.r.c.Logger.Warn("a simulated worker was not removed", "node", w.hello.GetNodeId(), "error", err)
			return
		}
	}
}
