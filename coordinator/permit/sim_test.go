// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/sys/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// sim is a cluster in its own time: coordinators that die, are cut off and do not
// know it, workers with wrong clocks, a network that delays and parts, and the other
// side of the limits, which writes down when it was used.
type sim struct {
	t      *testing.T
	r      *rand.Rand
	now    int64 // true nanoseconds
	events events
	n      int
	calm   bool // nothing fails, and everybody always wants more
	quick  bool // within a data centre, and nobody is late
	set    []*volleyv1.Limit
	// longest is for how long slots are held at most.
	longest time.Duration

	journal map[string]*journalv1.LimitLedger // what is durable
	term    int
	leader  *simLeader
	old     []*simLeader
	agents  []*simAgent

	uses map[string][]int64 // arrivals, by limit, one for each cost
	busy map[string]int     // slots that are in use
	most map[string]int
}

type event struct {
	at int64
	n  int
	f  func()
}
type events []event

func (e events) Len() int { return len(e) }
func (e events) Less(i, j int) bool {
	return e[i].at < e[j].at || e[i].at == e[j].at && e[i].n < e[j].n
}
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)   { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	old := *e
	x := old[len(old)-1]
	*e = old[:len(old)-1]
	return x
}

func (s *sim) at(t int64, f func()) {
	s.n++
	heap.Push(&s.events, event{max(t, s.now), s.n, f})
}

func (s *sim) after(d time.Duration, f func()) { s.at(s.now+int64(d), f) }

func (s *sim) between(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(s.r.Int64N(int64(hi-lo)+1))
}

// simClock is a boot clock: it began at another time, and is a little fast or slow.
type simClock struct {
	offset int64
	ppm    int64
}

func (s *sim) clock() simClock {
	return simClock{s.r.Int64N(int64(time.Hour)), s.r.Int64N(200) - 100}
}
func (c simClock) read(t int64) int64 { return c.offset + t + t/1_000_000*c.ppm }

// when is the true time at which the clock says m.
func (c simClock) when(m int64) int64 {
	t := m - c.offset
	return t - t/1_000_000*c.ppm
}

type simLeader struct {
	s     *sim
	term  int
	clock simClock
	a     *Authority
	wake  int64
	dead  bool
	sent  map[Source]int64
}

func (l *simLeader) now() clock.Moment { return clock.Moment(l.clock.read(l.s.now)) }

func (s *sim) lead() {
	s.term++
	l := &simLeader{s: s, term: s.term, clock: s.clock(), sent: map[Source]int64{}}
	if s.leader != nil {
		switch s.r.IntN(3) {
		case 0:
			l.clock = s.leader.clock // started again on the same machine
		case 1:
			l.clock.offset = s.leader.clock.offset - int64(s.between(0, 8*time.Second)) // booted a little later
		}
	}
	var stored []Stored
	for _, set := range s.set {
		st := Stored{Limit: set}
		if m := s.journal[set.GetName()]; m != nil {
			st.Ledger = proto.CloneOf(m)
		}
		stored = append(stored, st)
	}
	l.a = New(fmt.Sprint(l.clock), l.now(), stored)
	s.leader = l
	for _, a := range s.agents {
		s.after(s.between(0, 300*time.Millisecond), func() { a.connect(l) })
	}
}

// change has the leader die, or be cut off from the others with some of the workers.
func (s *sim) change() {
	l := s.leader
	if s.r.IntN(2) == 0 {
		l.dead = true
	} else {
		s.old = append(s.old, l)
		s.after(s.between(0, 40*time.Second), func() { l.dead = true })
	}
	s.term++ // nothing that it writes now is durable
	s.after(s.between(50*time.Millisecond, 2*time.Second), s.lead)
}

func (l *simLeader) run() {
	if l.dead {
		return
	}
	s := l.s
	answers, again := l.a.Grant(l.now(), 0)
	srcs := make([]Source, 0, len(answers))
	for src := range answers {
		srcs = append(srcs, src)
	}
	slices.Sort(srcs)
	for _, src := range srcs {
		l.send(src, answers[src])
	}
	if m := l.a.Reserve(l.now()); m != nil {
		m := proto.CloneOf(m)
		s.after(s.between(time.Millisecond, 20*time.Millisecond), func() {
			if l.term != s.term {
				return // it has no majority
			}
			for _, g := range m.GetLedgers() {
				s.journal[g.GetLimit()] = g
			}
			// It hears of it later, perhaps when others lead.
			s.after(s.between(0, 5*time.Millisecond), func() {
				if !l.dead {
					l.a.Reserved()
					l.run()
				}
			})
		})
	}
	if again > 0 {
		l.at(again)
	}
	l.at(l.now() + clock.Moment(250*time.Millisecond))
}

func (l *simLeader) at(m clock.Moment) {
	t := max(l.clock.when(int64(m)), l.s.now+int64(100*time.Microsecond))
	if l.wake > l.s.now && l.wake <= t {
		return
	}
	l.wake = t
	l.s.at(t, func() {
		if l.wake == t {
			l.wake = 0
			l.run()
		}
	})
}

func (l *simLeader) send(src Source, r *volleyv1.PermitResponse) {
	a := l.s.agents[src]
	if a.leader != l {
		return
	}
	r.Now, r.Epoch = int64(l.now()), uint64(l.term)
	if l.a.CoversHeldSlots(l.now()) {
		r.Sent, l.sent[src] = l.sent[src], 0
	}
	conn := a.conn
	l.s.arrive(&a.down, func() {
		if a.conn == conn {
			a.handle(r)
		}
	})
}

// arrive has f happen after a delay, in order.
func (s *sim) arrive(last *int64, f func()) {
	d := s.between(50*time.Microsecond, time.Millisecond)
	if s.quick {
		d /= 2
	} else if s.r.IntN(50) == 0 {
		d = s.between(time.Millisecond, 50*time.Millisecond)
	}
	*last = max(*last, s.now+int64(d))
	s.at(*last, f)
}
