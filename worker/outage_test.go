// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// steady is an Executor whose tasks take a second.
type steady struct{}

func (steady) Execute(t *Task, r *Result) {
	t.MarkStarted()
	select {
	case <-time.After(time.Second):
		r.Duration = time.Second
	case <-t.Stopped():
		r.Outcome, r.ExitCode = volleyv1.Outcome_OUTCOME_FAILED, 143
	}
}

// TestLongOutage: the coordinator is gone for ten minutes. What runs ends, the
// worker tries to connect without hammering, every result is delivered when the
// coordinator is back, and the rest runs then.
func TestLongOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const tasks, outage = 1000, 10 * time.Minute
		c, led := newCoordinator(t), newLedger(t)
		x, machine := &timed{}, &suspendable{begin: time.Now()}
		c.start(Config{Executor: x, Capacity: cpus(4), boot: machine.boot})
		s := c.welcomed()
		s.send(&volleyv1.ConnectResponse{
			Jobs:   []*volleyv1.WorkerJob{jobOf(1, tasks, nil)},
			Grants: []*volleyv1.Grant{grantOf(7, 4, 0, tasks)},
		})
		s.collect(led, true, "the first results", func() bool { return led.finished(7) >= 4 })
		known := uint64(led.finished(7))
		c.away.Store(true)
		s.end <- errors.New("gone")
		time.Sleep(outage)
		// Pauses of two seconds at most, one in the mean.
		if n := c.dials.Load(); n < int64(outage/backoffMax) || n > int64(4*outage/backoffMax) {
			t.Errorf("%d tries to connect in %s", n, outage)
		}
		ran := uint64(x.since(time.Time{})) // now, since the welcome starts more tasks
		c.away.Store(false)
		s = c.welcomed()
		held := s.hello.GetHeld()
		if len(held) != 1 || len(held[0].GetRunning()) != 0 {
			t.Fatalf("held: %v", held)
		}
		if d := cmp.Diff([]uint64{known, ran - known}, held[0].GetFinished()); d != "" || ran < known+4 {
			t.Errorf("finished and not acknowledged, of %d that ran: %s", ran, d)
		}
		if d := cmp.Diff([]uint64{ran, tasks - ran}, held[0].GetUnfinished()); d != "" {
			t.Errorf("not begun: %s", d)
		}
		stop := s.answering(led)
		time.Sleep(tasks * time.Second / 4)
		stop()
		if n := led.finished(7); n != tasks || x.since(time.Time{}) != tasks {
			t.Errorf("%d results of %d starts, want %d of each", n, x.since(time.Time{}), tasks)
		}
		for i, r := range led.results[7] {
			if r.outcome != 0 || r.duration != 1_000_000 {
				t.Errorf("index %d: %+v", i, r)
			}
		}
	})
}

// TestNoWelcome: what takes the call and does not answer, as a leader does that is
// cut off from the others, is left for the next; and waited for longer every time,
// since it may be busy.
func TestNoWelcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t)
		c.start(Config{Executor: steady{}, Capacity: cpus(1)})
		for waited := welcomeTimeoutMin; waited < 4*welcomeTimeoutMin; waited *= 2 {
			s := c.next()
			begin := time.Now()
			<-s.gone
			if d := time.Since(begin); d != waited {
				t.Errorf("left after %v, want %v", d, waited)
			}
		}
		s := c.welcomed()
		time.Sleep(2 * welcomeTimeoutMin) // shorter than its lease, longer than it waits now
		select {
		case <-s.gone:
			t.Error("left after the welcome")
		default:
		}
		s.end <- errors.New("gone")
		begin := time.Now()
		s = c.next()
		<-s.gone
		if d := time.Since(begin); d > welcomeTimeoutMin+2*backoffMin {
			t.Errorf("left after %v, want %v as in the beginning", d, welcomeTimeoutMin)
		}
		c.welcomed()
	})
}
