// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/spot"
)

// TestNoticesLeft: the earliest end counts, weeks ahead a worker goes on, and advice holds for
// a while only.
func TestNoticesLeft(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := notices{map[string]spot.Notice{}, map[string]time.Time{}}
		want := func(what string, left time.Duration, more bool) {
			t.Helper()
			if o, m := n.outlook(); m != more || o.left != left {
				t.Errorf("%s: %v left, more work: %v; want %v, %v", what, o.left, m, left, more)
			}
		}
		in := func(id string, k spot.Kind, d time.Duration) {
			n.update(spot.Notice{ID: id, Kind: k, Deadline: time.Now().Add(d)})
		}
		const forever = time.Duration(1 << 62)
		want("nothing", forever, true)
		in("a", spot.Maintenance, 14*24*time.Hour)
		want("maintenance in two weeks", 14*24*time.Hour, true)
		in("b", spot.Preempt, 2*time.Minute)
		want("it goes in two minutes", 2*time.Minute, false)
		n.update(spot.Notice{ID: "b", Withdrawn: true})
		want("it stays", 14*24*time.Hour, true)
		n.update(spot.Notice{ID: "c", Kind: spot.Rebalance})
		want("advice", 14*24*time.Hour, false)
		time.Sleep(drainAfterRebalance / 2)
		n.update(spot.Notice{ID: "c", Kind: spot.Rebalance}) // said again
		time.Sleep(drainAfterRebalance / 2)
		want("advice that nothing followed", 14*24*time.Hour-drainAfterRebalance, true)
		in("d", spot.Pause, time.Second)
		want("a pause", 14*24*time.Hour-drainAfterRebalance, true)
	})
}

// dictated is a source of notices.
type dictated chan []spot.Notice

func (dictated) Name() string { return "test" }

func (c dictated) Watch(ctx context.Context, tell func([]spot.Notice)) {
	for {
		select {
		case all := <-c:
			tell(all)
		case <-ctx.Done():
			return
		}
	}
}

// lingering is an Executor whose tasks end some time after they are told to.
type lingering chan struct{}

func (c lingering) Execute(t *Task, r *Result) {
	t.MarkStarted()
	<-t.Stopped()
	<-c
	r.Outcome = volleyv1.Outcome_OUTCOME_KILLED
}

// TestMovedThoughItStays: the notice is taken back while a task is still at its end. It was
// moved all the same: counted as lost, it would have failed after a few of these.
func TestMovedThoughItStays(t *testing.T) {
	t.Parallel()
	c, led := newCoordinator(t), newLedger(t)
	notice, end := make(dictated), make(lingering)
	r := c.start(Config{Executor: end, Capacity: cpus(1), Notices: &spot.Config{Cloud: "none", Sources: []spot.Source{notice}}})
	s := c.welcomed()
	s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{jobOf(1, 1, nil)}, Grants: []*volleyv1.Grant{grantOf(7, 1, 0, 1)}})
	s.collect(led, true, "the start", func() bool { return size(led.started, 7) == 1 })
	leaves := func(want bool) {
		t.Helper()
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for {
			r.agent.mu.Lock()
			is := r.agent.machine.leaving
			r.agent.mu.Unlock()
			if is == want {
				return
			}
			select {
			case <-tick.C:
			case <-t.Context().Done():
				t.Fatalf("the worker leaves: %v", is)
			}
		}
	}
	notice <- []spot.Notice{{ID: "end", Kind: spot.Preempt, At: time.Now().Add(time.Second)}}
	leaves(true)
	notice <- nil
	leaves(false)
	close(end)
	s.collect(led, true, "the end", func() bool { return size(led.preempt, 7) == 1 })
	if size(led.moved, 7) != 1 {
		t.Error("the task is told as lost")
	}
}

// TestNoticesLimit: a worker whose time is limited uses most of it.
func TestNoticesLimit(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ all, noMore, save time.Duration }{
		{4 * time.Hour, drainBefore, saveBefore},
		{30 * time.Minute, 5 * time.Minute, 150 * time.Second},
		{2 * time.Minute, time.Minute, 20 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := notices{map[string]spot.Notice{}, map[string]time.Time{}}
			n.update(spot.Notice{ID: "limit/end", Kind: spot.Deadline, Source: spot.LimitSource, Deadline: time.Now().Add(tt.all)})
			time.Sleep(tt.all - tt.noMore - time.Second)
			if o, more := n.outlook(); !more || o.saveBefore != tt.save {
				t.Errorf("%v: %+v, more work: %v; want checkpoints %v before the end", tt.all, o, more, tt.save)
			}
			time.Sleep(time.Second)
			if o, more := n.outlook(); more || o.left != tt.noMore {
				t.Errorf("%v: %+v, more work: %v", tt.all, o, more)
			}
		})
	}
}
