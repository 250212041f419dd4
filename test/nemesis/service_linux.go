// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/rpc"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/testing/netns"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// loadEnv has the configuration of a client process.
const loadEnv = "VOLLEY_NEMESIS_LOAD"

// Main is a node, a process of clients, the other side of limits or a task that uses it,
// if this program was started as that, and does not return then. Call it first in TestMain.
func Main() {
	netns.Main()
	var err error
	switch load, sink, n, asks := os.Getenv(loadEnv), os.Getenv(sinkEnv), os.Getenv(hammerEnv), os.Getenv(askEnv); {
	case load != "":
		err = serveLoad(load)
	case sink != "":
		err = serveSink(sink)
	case n != "":
		var tasks int
		if tasks, err = strconv.Atoi(n); err == nil {
			runRequestTask(tasks)
		}
	case asks != "":
		err = runPermitTask(asks)
	default:
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "nemesis:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// serveLoad does what it is told over a socket, until that is closed.
func serveLoad(text string) error {
	var cfg loadConfig
	if err := json.Unmarshal([]byte(text), &cfg); err != nil {
		return err
	}
	l, err := newLoad(cfg)
	if err != nil {
		return err
	}
	return serveRPC(cfg.Socket, "Load", &loadService{l: l})
}

// loadProcess is the other side of serveLoad.
type loadProcess struct{ rpc *rpc.Client }

func (p *loadProcess) close() { _ = p.rpc.Close() }

// Leadership is what the cluster says of its coordinators.
type Leadership struct {
	Leader string
	// Healthy ones have a vote, can be reached, and have applied nearly all.
	Healthy int
}

func (p *loadProcess) leader() (v Leadership, err error) {
	return v, p.rpc.Call("Load.Leader", 0, &v)
}

// ProbeArgs says how to look for a coordinator that serves: by asking each by
// itself, on new connections, or as an ordinary client.
type ProbeArgs struct{ Each bool }

// Probed is when a submit was acknowledged that was begun after the question.
type Probed struct{ At int64 }

func (p *loadProcess) probe(a ProbeArgs) (r Probed, err error) {
	return r, p.rpc.Call("Load.Probe", a, &r)
}

func (p *loadProcess) start() error { return p.rpc.Call("Load.Start", 0, new(int)) }

// end waits for the clients and answers with errors that no fault explains.
func (p *loadProcess) end() (errs map[string]int, err error) {
	return errs, p.rpc.Call("Load.End", 0, &errs)
}

// settle waits until all jobs have ended, and answers with all of them.
func (p *loadProcess) settle(timeout time.Duration) (f Final, err error) {
	return f, p.rpc.Call("Load.Settle", timeout, &f)
}

// loadService is what a loadProcess calls.
type loadService struct {
	l  *load
	mu sync.Mutex
	n  int
}

// Leader says who leads.
func (s *loadService) Leader(_ int, v *Leadership) error {
	var errs []error
	for _, conn := range s.l.conns {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		r, err := client.New(conn).Coordinators(ctx)
		cancel()
		if err != nil {
			errs = append(errs, err)
			continue
		}
		for _, m := range r.GetCoordinators() {
			if m.GetLeader() {
				v.Leader = m.GetId()
			}
			if m.GetVoter() && m.GetUnreachable() == "" && m.GetLag() < 500 {
				v.Healthy++
			}
		}
		return nil
	}
	return errors.Join(errs...)
}

// Start lets the clients go.
func (s *loadService) Start(int, *int) error {
	s.l.start()
	return nil
}

// End waits until all tasks are submitted.
func (s *loadService) End(_ int, errs *map[string]int) (err error) {
	*errs, err = s.l.end()
	return err
}

// Probe submits jobs of one task until one is acknowledged.
func (s *loadService) Probe(a ProbeArgs, r *Probed) error {
	l := s.l
	s.mu.Lock()
	s.n++
	who := 500 + 10*s.n
	s.mu.Unlock()
	l.mu.Lock()
	k := l.newJob("plain", 1, rand.New(rand.NewPCG(l.cfg.Seed, uint64(who))))
	l.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	if !a.Each {
		c, err := l.dialAll(ctx, []int{0, 1, 2})
		for err != nil && client.Kind(err) == client.Unreachable && ctx.Err() == nil {
			c, err = l.dialAll(ctx, []int{0, 1, 2})
		}
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		for {
			err := l.submit(ctx, c, who, k)
			r.At = now()
			if err == nil || ctx.Err() != nil {
				return err
			}
		}
	}
	first := make(chan int64, len(l.cfg.Endpoints))
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	for i, addr := range l.cfg.Endpoints {
		conn, err := client.Connect(client.Options{Addr: addr, Identity: l.cfg.Identity})
		if err != nil {
			return err
		}
		all.Go(func() {
			defer func() { _ = conn.Close() }()
			for ctx.Err() == nil {
				one, stop := context.WithTimeout(ctx, 5*time.Second)
				err := l.submit(one, client.New(conn), who+1+i, k)
				stop()
				if err == nil {
					first <- now()
					return
				}
				_ = clock.Sleep(ctx, 10*time.Millisecond)
			}
		})
	}
	select {
	case r.At = <-first:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Settle waits until all jobs have ended.
func (s *loadService) Settle(timeout time.Duration, f *Final) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c, err := s.l.dialAll(ctx, []int{0, 1, 2})
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	for {
		*f = Final{}
		open := ""
		for j, err := range c.List(ctx, &volleyv1.ListJobsRequest{}) {
			if err != nil {
				return fmt.Errorf("%w; has not ended: %s", err, open)
			}
			if !ended(j) {
				open = j.GetId()
			}
			f.Jobs = append(f.Jobs, FinalJob{
				ID: j.GetId(), Key: j.GetName(), Succeeded: j.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED,
				View: view(j), Lost: j.GetLostAttempts(), Stale: j.GetStaleResults(), Attempts: j.GetFinishedAttempts(),
			})
		}
		if open == "" {
			break
		}
		if clock.Sleep(ctx, 200*time.Millisecond) != nil {
			why, err := c.Explain(context.WithoutCancel(ctx), client.Ref{ID: open})
			return fmt.Errorf("job %s has not ended after %v: %v, %w", open, timeout, why, err)
		}
	}
	for _, j := range f.Jobs {
		for ch, err := range c.Children(ctx, &volleyv1.ListChildrenRequest{JobId: j.ID}) {
			if err != nil {
				return err
			}
			row := FinalRow{Job: j.ID, Index: ch.GetIndex(), Reason: ch.GetStatusReason()}
			switch ch.GetState() {
			case volleyv1.JobState_JOB_STATE_SUCCEEDED:
				row.State = RowSucceeded
			case volleyv1.JobState_JOB_STATE_FAILED:
				row.State = RowFailed
			default:
				row.State = ch.GetState().String()
			}
			for _, at := range ch.GetAttempts() {
				a := FinalAttempt{Number: at.GetAttempt(), Node: at.GetNode(), Exit: -1, Reason: at.GetStatusReason()}
				if at.ExitCode != nil {
					a.Exit = at.GetExitCode()
				}
				row.Attempts = append(row.Attempts, a)
			}
			f.Rows = append(f.Rows, row)
		}
	}
	return nil
}
