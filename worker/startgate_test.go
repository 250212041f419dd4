// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// timed is steady and notes when tasks start.
type timed struct {
	steady
	mu     sync.Mutex
	starts []time.Time
}

func (x *timed) Execute(t *Task, r *Result) {
	x.mu.Lock()
	x.starts = append(x.starts, time.Now())
	x.mu.Unlock()
	x.steady.Execute(t, r)
}

// since counts the starts after a moment.
func (x *timed) since(at time.Time) (n int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, s := range x.starts {
		if s.After(at) {
			n++
		}
	}
	return n
}

// pass lets virtual time pass.
func pass(d time.Duration) { <-time.After(d) }

// suspendable is a machine in virtual time that can be suspended.
type suspendable struct {
	begin time.Time
	slept atomic.Int64
}

// boot is the clock that goes on while the machine is suspended.
func (s *suspendable) boot() clock.Moment {
	return clock.Moment(time.Hour + time.Since(s.begin) + time.Duration(s.slept.Load()))
}

// answering answers heartbeats and reports until told to stop.
func (s *fakeSession) answering(l *ledger) (stop func()) {
	end, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			s.mu.Lock()
			list := s.messages[s.seen:]
			s.seen = len(s.messages)
			s.mu.Unlock()
			for _, m := range list {
				answer := &volleyv1.ConnectResponse{Heartbeat: m.GetHeartbeat()}
				if m.GetReport() != nil {
					l.add(m.GetReport())
					answer.AckedSeq = m.GetReport().GetSeq()
				}
				if answer.GetHeartbeat() || answer.GetAckedSeq() > 0 {
					if s.stream.Send(answer) != nil {
						return
					}
				}
			}
			select {
			case <-s.more:
			case <-end:
				return
			case <-s.gone:
				return
			}
		}
	}()
	return func() {
		close(end)
		<-done
	}
}

// TestCutOff: a worker that the coordinator may have given up starts nothing,
// whatever has cut it off. What runs goes on, and after the return everything
// is run, once.
func TestCutOff(t *testing.T) {
	t.Parallel()
	const loss = 4 * time.Second
	for name, cut := range map[string]func(c *coordinator, s *fakeSession, stop func(), machine *suspendable){
		"the connection ends": func(c *coordinator, s *fakeSession, stop func(), _ *suspendable) {
			c.away.Store(true)
			stop()
			s.end <- errors.New("gone")
			pass(10 * time.Minute)
		},
		"silence": func(c *coordinator, _ *fakeSession, stop func(), _ *suspendable) {
			c.away.Store(true)
			stop()
			pass(10 * time.Minute)
		},
		"it is not heard": func(c *coordinator, s *fakeSession, stop func(), _ *suspendable) {
			stop()
			for range 100 { // and told things all the time
				s.send(&volleyv1.ConnectResponse{ReportEveryMs: 10})
				pass(100 * time.Millisecond)
			}
			c.away.Store(true)
			s.end <- errors.New("gone")
		},
		"the machine is suspended": func(c *coordinator, s *fakeSession, stop func(), machine *suspendable) {
			stop()
			machine.slept.Add(int64(time.Hour))
			pass(3 * time.Second) // tasks end in it
			c.away.Store(true)
			s.end <- errors.New("gone")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				const tasks = 100
				c, led, x := newCoordinator(t), newLedger(t), &timed{}
				machine := &suspendable{begin: time.Now()}
				c.start(Config{Executor: x, Capacity: cpus(4), boot: machine.boot})
				s := c.next()
				s.send(&volleyv1.ConnectResponse{
					Welcome: &volleyv1.Welcome{LeaseTtlMs: 30_000, EarliestLossMs: loss.Milliseconds()},
					Jobs:    []*volleyv1.WorkerJob{jobOf(1, tasks, nil)},
					Grants:  []*volleyv1.Grant{grantOf(7, 4, 0, tasks)},
				})
				stop := s.answering(led)
				pass(10500 * time.Millisecond)
				if n := x.since(time.Time{}); n < 40 {
					t.Fatalf("%d tasks started in 10 s, want 44 or so", n)
				}
				began := time.Now()
				cut(c, s, stop, machine)
				from := began.Add(loss)
				if name == "the machine is suspended" {
					from = began // the rest of the second is for the looks at the clock
				}
				if n := x.since(from.Add(startCheckEvery)); n > 0 {
					t.Errorf("%d tasks started when others may have had them", n)
				}
				c.away.Store(false)
				s = c.next()
				s.send(&volleyv1.ConnectResponse{Welcome: &volleyv1.Welcome{LeaseTtlMs: 30_000, EarliestLossMs: loss.Milliseconds()}})
				stop = s.answering(led)
				pass(time.Minute)
				stop()
				if n := led.finished(7); n != tasks {
					t.Errorf("%d results of %d", n, tasks)
				}
				if n := x.since(time.Time{}); n != tasks {
					t.Errorf("%d starts of %d", n, tasks)
				}
				for i, r := range led.results[7] {
					if r.outcome != 0 || r.duration != 1_000_000 {
						t.Errorf("index %d: %+v", i, r)
					}
				}
			})
		})
	}
}

// TestAsks: after a long rest the worker asks before it starts something, and
// once for many tasks.
func TestAsks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, led, x := newCoordinator(t), newLedger(t), &timed{}
		machine := &suspendable{begin: time.Now()}
		c.start(Config{Executor: x, Capacity: cpus(4), boot: machine.boot})
		s := c.next()
		s.send(&volleyv1.ConnectResponse{Welcome: &volleyv1.Welcome{LeaseTtlMs: 300_000, EarliestLossMs: 4000}, Jobs: []*volleyv1.WorkerJob{jobOf(1, 4, nil)}})
		pass(15 * time.Second)
		s.send(&volleyv1.ConnectResponse{Grants: []*volleyv1.Grant{grantOf(7, 4, 0, 4)}})
		synctest.Wait()
		if n := x.since(time.Time{}); n > 0 {
			t.Errorf("%d tasks started unasked", n)
		}
		s.await("heartbeat", func(m *volleyv1.ConnectRequest) bool { return m.GetHeartbeat() })
		s.send(&volleyv1.ConnectResponse{Heartbeat: true})
		synctest.Wait()
		if n := x.since(time.Time{}); n != 4 {
			t.Errorf("%d tasks started after the answer", n)
		}
		s.mu.Lock()
		for _, m := range s.messages[s.seen:] {
			if m.GetHeartbeat() {
				t.Error("it asked twice")
			}
		}
		s.mu.Unlock()
		stop := s.answering(led)
		pass(2 * time.Second)
		stop()
		if n := led.finished(7); n != 4 {
			t.Errorf("%d results", n)
		}
	})
}
