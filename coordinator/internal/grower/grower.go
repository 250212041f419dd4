// SPDX-License-Identifier: Apache-2.0

package grower

import (
	"context"
	"sync"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/sharding"
)

// Grower starts, wakes and stops the goroutines of growing jobs. It is safe for concurrent use, and only Close blocks.
type Grower struct {
	engine request.Engine
	points *points.Cache
	blobs  dataset.Blobs

	running sync.WaitGroup
	mu      sync.Mutex
	jobs    map[uint64]*jobGoroutine
	closed  bool
}

// jobGoroutine controls the goroutine of a growingJob, an adaptiveSweep or watchListing.
type jobGoroutine struct {
	wake chan struct{}
	stop context.CancelFunc
}

// New returns a grower for the jobs of an engine.
func New(eng request.Engine, cache *points.Cache, blobs dataset.Blobs) *Grower {
	return &Grower{engine: eng, points: cache, blobs: blobs, jobs: map[uint64]*jobGoroutine{}}
}

// Resume continues the jobs of the previous leader. Call it in a view.
func (g *Grower) Resume(st *state.State) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id := range st.JobIndex().All().All() {
		g.jobChanged(st, id)
	}
}

// Release takes the effects of a durable batch.
func (g *Grower) Release(st *state.State, effects []state.Effect) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, e := range effects {
		if changed, ok := e.(state.JobEffect); ok {
			g.jobChanged(st, changed.Job)
		}
	}
}

// jobChanged is called under mu.
func (g *Grower) jobChanged(st *state.State, id uint64) {
	switch j, growing := st.Job(id), g.jobs[id]; {
	case j == nil || !j.Live():
		g.stopJob(id)
	case !j.AwaitsRecords() && state.PointsWanted(j) == 0 || g.closed:
	case growing == nil:
		ctx, cancel := context.WithCancel(context.Background())
		wake := make(chan struct{}, 1)
		g.jobs[id] = &jobGoroutine{wake, cancel}
		run := (&growingJob{grower: g, id: id, spec: j.Spec, hasNewRows: wake}).run
		if sharding.IsAdaptive(j.Spec) {
			run = (&adaptiveSweep{engine: g.engine, id: id, spec: j.Spec, wantsPoints: wake}).run
		}
		if state.LacksUnits(j) {
			run = func(ctx context.Context) { watchListing(ctx, g.engine, id) }
		}
		g.running.Go(func() { run(ctx) })
	default:
		select {
		case growing.wake <- struct{}{}:
		default:
		}
	}
}

// stopJob is called under mu.
func (g *Grower) stopJob(id uint64) {
	if growing := g.jobs[id]; growing != nil {
		growing.stop()
		delete(g.jobs, id)
	}
}

// Reset forgets all jobs. Call it on loss of leadership.
func (g *Grower) Reset() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id := range g.jobs {
		g.stopJob(id)
	}
}

// Close returns when all goroutines have ended.
func (g *Grower) Close() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.Reset()
	g.running.Wait()
}
