// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// holdPropagation is how long after a hold permits may still arrive that the coordinator gave before
// it knew.
const holdPropagation = time.Second

// pendingSignal is what the coordinator is to be told of one limit.
type pendingSignal struct {
	limit    string
	key      string // empty: all of them, or it has none
	job      uint64 // of more and less; 0: none
	refusals uint32
	late     uint32
	hold     clock.Moment // until then; 0: none
	more     []*volleyv1.Cost
	sent     clock.Moment
	// Said once at most:
	less            []*volleyv1.Credit
	answers, errors latencySum
}

// latencySum counts answers, and sums up their times to the first byte.
type latencySum struct {
	n    uint32
	took time.Duration
}

func (a *latencySum) add(o latencySum) { a.n, a.took = a.n+o.n, a.took+o.took }

func (a *latencySum) toProto() *volleyv1.Answers {
	if a.n == 0 {
		return nil
	}
	return &volleyv1.Answers{Count: a.n, TookUs: a.took.Microseconds()}
}

func (s *pendingSignal) merge(o *pendingSignal) {
	s.refusals += o.refusals
	s.late += o.late
	s.hold = max(s.hold, o.hold)
	s.less = append(s.less, o.less...)
	s.answers.add(o.answers)
	s.errors.add(o.errors)
	for _, m := range o.more {
		i := slices.IndexFunc(s.more, func(c *volleyv1.Cost) bool { return c.GetDimension() == m.GetDimension() })
		if i < 0 {
			s.more = append(s.more, proto.CloneOf(m))
			continue
		}
		s.more[i].Amount += m.GetAmount()
	}
}

// isUrgent says whether the signal is worth a message of its own. Latencies alone wait for the next
// one, which comes with the next request for permits.
func (s *pendingSignal) isUrgent() bool {
	return s.refusals+s.late > 0 || s.hold > 0 || len(s.more)+len(s.less) > 0
}

func (s *pendingSignal) toProto(now clock.Moment) *volleyv1.LimitSignal {
	m := &volleyv1.LimitSignal{Limit: s.limit, Key: s.key, Job: s.job, Refusals: s.refusals, Late: s.late, More: s.more, Less: s.less, Answers: s.answers.toProto(), Errors: s.errors.toProto()}
	if s.hold > now {
		m.HoldMs = int64((s.hold.Sub(now) + time.Millisecond - 1) / time.Millisecond)
	}
	return m
}

// queueSignal adds s to what the next message says.
func (c *Client) queueSignal(s *pendingSignal) {
	i := slices.IndexFunc(c.unsentSignals, func(o *pendingSignal) bool { return o.limit == s.limit && o.key == s.key && o.job == s.job })
	if i < 0 {
		c.unsentSignals = append(c.unsentSignals, &pendingSignal{limit: s.limit, key: s.key, job: s.job})
		i = len(c.unsentSignals) - 1
	}
	c.unsentSignals[i].merge(s)
	if s.isUrgent() {
		c.wakeSender()
	}
}

// Signal tells the coordinator, and by it all users of the limit, what its other side
// has said. With a hold, permits of this worker that are not used yet are dropped at
// once. It does not block; what it says arrives at least once, but for what was not used
// and how long answers took, which do at most once.
func (c *Client) Signal(limit string, s Signal) {
	if !s.Refused && s.Hold <= 0 && len(s.More)+len(s.Less) == 0 && s.Took <= 0 {
		return
	}
	c.mu.Lock()
	defer c.unlockAndNudge()
	if c.closed {
		return
	}
	now := c.now()
	x := &pendingSignal{limit: limit, key: s.Key, job: s.Job, more: s.More}
	if s.Refused {
		x.refusals = 1
	}
	switch a := (latencySum{1, s.Took}); {
	case s.Took <= 0:
	case s.Failed:
		x.errors = a
	default:
		x.answers = a
	}
	// Of a permit by another clock it cannot be said: it counts as used.
	if p, ok := s.Permit.(*Reservation); ok && p.block.epoch == c.clock.epoch {
		for _, l := range s.Less {
			x.less = append(x.less, &volleyv1.Credit{Dimension: l.GetDimension(), Amount: l.GetAmount(), At: p.block.at, Guessed: s.Guess})
		}
	}
	if s.Hold > 0 {
		x.hold = now.Add(s.Hold)
		c.dropHeld(limit, s.Key, now, min(s.Hold, holdPropagation))
	}
	c.queueSignal(x)
}

// dropHeld drops what is in hand under a limit, for the key if there is one, and what comes
// for the next d.
func (c *Client) dropHeld(limit, key string, now clock.Moment, d time.Duration) {
	for _, k := range c.kinds {
		if !k.usesLimit(limit, key) {
			continue
		}
		k.heldUntil = max(k.heldUntil, now.Add(d))
		for i := range k.blocks {
			c.dropSlot(k.blocks[i].slot)
		}
		k.blocks = nil
	}
	for w := range c.waiters {
		if w.has && w.kind.usesLimit(limit, key) {
			w.block.epoch = c.clock.epoch - 1 // of no time at all
			w.wake()
		}
	}
}

// takeSignals returns the signals for a message that is sent now, and keeps them until it is answered.
func (c *Client) takeSignals(now clock.Moment) (list []*volleyv1.LimitSignal) {
	for _, s := range c.unsentSignals {
		s.sent = now
		list = append(list, s.toProto(now))
	}
	c.unansweredSignals = append(c.unansweredSignals, c.unsentSignals...)
	c.unsentSignals = nil
	return list
}
