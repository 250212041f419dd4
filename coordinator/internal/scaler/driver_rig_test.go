// SPDX-License-Identifier: Apache-2.0

package scaler

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// rig is a real driver, state and scheduler in virtual time, with one pool "p". It plays engine and workers.
type rig struct {
	t   *testing.T
	cfg Config
	// crashPoint is called before and after each entry of the driver.
	crashPoint func()

	mu        sync.Mutex
	state     *state.State
	scheduler *scheduler.Scheduler
	driver    *Driver
	views     int
}

func newAuthority(t *testing.T) *pki.CA {
	t.Helper()
	ca, err := pki.CreateCA(t.TempDir(), "test")
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

func newRig(t *testing.T, cfg Config) *rig {
	t.Helper()
	cfg.JoinAddrs = func() []string { return []string{"127.0.0.1:7480"} }
	g := &rig{t: t, cfg: cfg, state: state.New(), crashPoint: func() {}}
	g.restart()
	return g
}

// restart continues from a snapshot, with a driver that knows nothing.
func (g *rig) restart() {
	if g.driver != nil {
		g.driver.Close()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	var snapshot bytes.Buffer
	writeErr := g.state.Freeze().Write(&snapshot)
	st, err := state.Read(&snapshot)
	if err := errors.Join(writeErr, err); err != nil {
		g.t.Fatal(err)
	}
	g.state, g.scheduler, g.driver = st, scheduler.New(scheduler.Options{}), New(g, g.cfg)
	g.t.Cleanup(g.driver.Close)
	g.driver.Resume(st)
}

func (g *rig) View(ctx context.Context, f func(*state.State)) error {
	g.withState(func() {
		g.views++
		f(g.state)
	})
	return ctx.Err()
}

func (g *rig) DoAll(ctx context.Context, commands []engine.Command) []engine.Outcome {
	outcomes := make([]engine.Outcome, len(commands))
	for i, c := range commands {
		g.withState(func() {
			g.crashPoint()
			err := ctx.Err()
			if err == nil && c.Views.Before != nil {
				err = c.Views.Before(g.state)
			}
			if err == nil {
				err = g.applyLocked(c.Entry)
			}
			g.crashPoint()
			outcomes[i].Err = errors.Join(err, ctx.Err())
		})
	}
	return outcomes
}

func (g *rig) withState(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

func (g *rig) applyLocked(e *journalv1.Entry) error {
	e.TimeMs = time.Now().UnixMilli()
	_, effects, err := g.state.Apply(e)
	g.driver.Release(g.state, effects)
	g.scheduler.Plan(g.state, true, func(e *journalv1.Entry) { _, _, _ = g.state.Apply(e) })
	return err
}

func (g *rig) mustApply(e *journalv1.Entry) {
	g.withState(func() {
		if err := g.applyLocked(e); err != nil {
			g.t.Error(err)
		}
	})
}

func (g *rig) putPool(settings *volleyv1.Provider, scaling *volleyv1.Scaling) {
	g.mustApply(&journalv1.Entry{Op: &journalv1.Entry_PoolPut{PoolPut: &volleyv1.Pool{Name: "p", Provider: settings, Scaling: scaling}}})
}

func (g *rig) deletePool() {
	g.mustApply(&journalv1.Entry{Op: &journalv1.Entry_PoolDelete{PoolDelete: "p"}})
}

func (g *rig) submit(tasks uint64) {
	g.mustApply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: tasks, Array: tasks > 1, Spec: &volleyv1.JobSpec{Name: "j"}}}})
}

// join does nothing for a launch that has ended.
func (g *rig) join(launchID, node string) {
	g.withState(func() {
		if l := g.state.Launch(launchID); l != nil {
			_ = g.applyLocked(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
				NodeId: node, Name: node, Epoch: 1, LaunchId: launchID, Pool: "p", Capacity: l.Offer.Size, KnowsFormat8: true,
			}}}})
		}
	})
}

// giveNotice does nothing for a node that is not connected.
func (g *rig) giveNotice(node string) {
	g.withState(func() {
		_ = g.applyLocked(&journalv1.Entry{Op: &journalv1.Entry_WorkerMachine{WorkerMachine: &journalv1.WorkerMachine{
			NodeId: node, Epoch: 1, Session: 1, Machine: &volleyv1.Machine{Spot: true, Going: true, LeftMs: 1},
		}}})
	})
}

func (g *rig) cancelJobs() {
	g.withState(func() {
		for _, id := range g.state.JobIDs() {
			_ = g.applyLocked(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: id}}})
		}
	})
}

// finishTasks has all workers report their tasks as done.
func (g *rig) finishTasks() {
	g.withState(func() {
		for _, w := range g.state.Workers() {
			for _, id := range slices.Clone(w.Leases()) {
				if l := g.state.Lease(id); l != nil {
					size := g.state.Job(l.Job).Size // those of other leases are skipped
					_ = g.applyLocked(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
						NodeId: w.NodeID(), Epoch: 1, Session: 1, Report: &volleyv1.Report{Seq: 1, Leases: []*volleyv1.LeaseReport{
							{LeaseId: id, Finished: []uint64{0, size}, DurationUs: slices.Repeat([]uint64{60e6}, int(size))},
						}},
					}}})
				}
			}
		}
	})
}

// wait lets time pass. Before that, drained workers leave, without ending their machines.
func (g *rig) wait(d time.Duration) {
	g.withState(func() {
		for _, w := range g.state.Workers() {
			if w.Status == state.NodeDraining && !runsTasksToTheirEnd(w) {
				_ = g.applyLocked(&journalv1.Entry{Op: &journalv1.Entry_WorkerLeft{WorkerLeft: &journalv1.WorkerLeft{NodeId: w.NodeID(), Epoch: 1}}})
			}
		}
	})
	time.Sleep(d)
	synctest.Wait()
}

// launches lists the oldest first.
func (g *rig) launches() (list []*volleyv1.Launch) {
	g.withState(func() { list = g.state.Launches().OfPool("p") })
	slices.SortStableFunc(list, func(a, b *volleyv1.Launch) int { return int(a.RequestedAt - b.RequestedAt) })
	return list
}

func (g *rig) poolInfo() *volleyv1.PoolInfo {
	info := &volleyv1.PoolInfo{Pool: &volleyv1.Pool{Name: "p"}}
	g.withState(func() { g.state.Launches().Describe(info, time.Now().UnixMilli()) })
	return info
}
