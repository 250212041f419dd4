// SPDX-License-Identifier: Apache-2.0

package survive

import (
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// Who is hurt at a point.
const (
	agentDies       = "agent"
	machineDies     = "machine"
	taskDies        = "task"
	coordinatorDies = "coordinator"
	storeDies       = "store"
	gcDies          = "gc"
	cutFromStore    = "cut from the store"
	cutFromCluster  = "cut from the coordinator"
)

// patience is how long a point waits for its request. If none comes it strikes anyway.
const patience = 3 * time.Second

// points counts where it has struck.
type points struct {
	mu    sync.Mutex
	count map[string]int // "PURPOSE VICTIM"
	left  atomic.Int64
}

func (p *points) note(purpose, victim string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count[purpose+", "+victim]++
}

// by sums up the first or second word of what was counted.
func (p *points) by(word int) map[string]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := map[string]int{}
	for name, n := range p.count {
		out[strings.SplitN(name, ", ", 2)[word]] += n
	}
	return out
}

// strike has something done at a request of a client, and returns for what that was.
func (f *field) strike(client string, r *rand.Rand, purposes []string, do func()) string {
	want := purposes[r.IntN(len(purposes))]
	t := &trap{purpose: want, after: r.IntN(2) == 0, do: do, done: make(chan struct{})}
	f.proxy.arm(client, t)
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-t.done:
		return want
	case <-f.ctx.Done():
	case <-timer.C:
	}
	if !f.proxy.disarm(client, t) {
		<-t.done
		return want
	}
	do()
	return other
}

// hurt hurts a worker at points until there are none left.
func (f *field) hurt(w *server, seed uint64, p *points) {
	r := rand.New(rand.NewPCG(seed, 2))
	for f.ctx.Err() == nil && take(&p.left) {
		victim := []string{agentDies, agentDies, machineDies, taskDies, taskDies, cutFromStore, cutFromCluster}[r.IntN(7)]
		hold := time.Duration(r.Int64N(int64(300 * time.Millisecond)))
		var heal func()
		at := f.strike(w.Name(), r, []string{syncing, committing, committing, restoring}, func() {
			switch victim {
			case agentDies, machineDies:
				w.kill(victim == machineDies)
				heal = w.start
			case taskDies:
				f.killOne(w.Node, w.trainings(), r)
			case cutFromStore:
				f.link(w.Node, f.relay, true)
				heal = func() { f.link(w.Node, f.relay, false) }
				hold *= 10
			case cutFromCluster:
				// Long enough for others to get its tasks, now and then.
				f.link(w.Node, f.coordinator.Node, true)
				heal = func() { f.link(w.Node, f.coordinator.Node, false) }
				hold *= 20
			}
		})
		p.note(at, victim)
		_ = clock.Sleep(f.ctx, hold) // what was done is undone in any case
		if heal != nil {
			heal()
		}
	}
}

// collect runs the collection of garbage, and kills it now and then, while there are points.
func (f *field) collect(seed uint64, p *points) (whole int) {
	r := rand.New(rand.NewPCG(seed, 3))
	for f.ctx.Err() == nil && p.left.Load() > 0 {
		var killed atomic.Bool
		done := make(chan struct{})
		struck := make(chan struct{})
		if r.IntN(2) == 0 {
			go func() {
				defer close(struck)
				// One of its first hundred requests.
				skip := f.proxy.count(collecting) + r.IntN(100)
				for f.proxy.count(collecting) < skip {
					select {
					case <-done:
						return
					case <-time.After(time.Millisecond):
					}
				}
				if f.killOne(f.coordinator.Node, f.running(f.coordinator.Node, "gc"), r) {
					killed.Store(true)
					take(&p.left)
					p.note(collecting, gcDies)
				}
			}()
		} else {
			close(struck)
		}
		out, code := f.run(nil, "checkpoint", "gc", "--store", storeAt(0))
		close(done)
		<-struck
		switch {
		case code == 0:
			whole++
		case !killed.Load() && !excused(out):
			f.t.Errorf("volley checkpoint gc: exit %d: %s", code, out)
		}
		_ = clock.Sleep(f.ctx, 500*time.Millisecond)
	}
	return whole
}

// excused is an error of a command that a coordinator or store explains which is away.
func excused(out string) bool {
	for _, text := range []string{"not reach", "does not answer", "connection", "EOF", "injected", "deadline", "no coordinator", "unavailable", "not available"} {
		if strings.Contains(out, text) {
			return true
		}
	}
	return false
}
