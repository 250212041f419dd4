// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// holdPropagation is how long after a hold permits may still arrive that the coordinator gave before
// it knew.
const holdPropagation = time.Second

// pendingSignal is the feedback on one limit that waits to be sent to the coordinator.
type pendingSignal struct {
	limit    string
	key      string // empty: all keys, or the limit is not keyed
	job      uint64 // of reason, more and less; 0: none
	scope    *volleyv1.PauseScope
	refusals uint32
	reason   string // of the last refusal
	late     uint32
	hold     clock.Moment // until then; 0: none
	more     []*volleyv1.Cost
	sent     clock.Moment
	// Sent at most once:
	less            []*volleyv1.Credit
	measured        []*volleyv1.MeasuredCall
	answers, errors latencySum
}

// newRefund returns the signal for unused permits under one limit. All are dated like the first, which errs on the safe side.
func newRefund(l *volleyv1.LimitUse, job uint64, b *permitBlock) *pendingSignal {
	less := []*volleyv1.Credit{{Dimension: "requests", Amount: uint64(b.count), At: b.at, Guessed: true}}
	for _, cost := range l.GetCosts() {
		less = append(less, &volleyv1.Credit{Dimension: cost.GetDimension(), Amount: cost.GetAmount() * uint64(b.count), At: b.at, Guessed: true})
	}
	return &pendingSignal{limit: l.GetName(), key: l.GetKey(), job: job, less: less}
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
	s.reason = cmp.Or(o.reason, s.reason)
	s.late += o.late
	s.hold = max(s.hold, o.hold)
	s.less = append(s.less, o.less...)
	s.measured = append(s.measured, o.measured...)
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
	return s.refusals+s.late > 0 || s.hold > 0 || len(s.more)+len(s.less)+len(s.measured) > 0
}

func (s *pendingSignal) toProto(now clock.Moment) *volleyv1.LimitSignal {
	m := &volleyv1.LimitSignal{Limit: s.limit, Key: s.key, Scope: s.scope, Job: s.job, Refusals: s.refusals, Reason: s.reason, Late: s.late, More: s.more, Less: s.less, Measured: s.measured, Answers: s.answers.toProto(), Errors: s.errors.toProto()}
	if s.hold > now {
		m.HoldMs = int64((s.hold.Sub(now) + time.Millisecond - 1) / time.Millisecond)
	}
	return m
}

// signalQueue holds signals until the coordinator has answered the request that carried them.
type signalQueue struct {
	unsent, unanswered []*pendingSignal
}

// add merges s into the unsent signal for the same limit, key, scope and job.
func (q *signalQueue) add(s *pendingSignal) {
	i := slices.IndexFunc(q.unsent, func(o *pendingSignal) bool {
		isSamePart := o.key == s.key && proto.Equal(o.scope, s.scope)
		return o.limit == s.limit && o.job == s.job && isSamePart
	})
	if i < 0 {
		q.unsent = append(q.unsent, &pendingSignal{limit: s.limit, key: s.key, scope: s.scope, job: s.job})
		i = len(q.unsent) - 1
	}
	q.unsent[i].merge(s)
}

// popUnsent returns the signals for a request that is sent now, and keeps them until it is answered.
func (q *signalQueue) popUnsent(now clock.Moment) (list []*volleyv1.LimitSignal) {
	for _, s := range q.unsent {
		s.sent = now
		list = append(list, s.toProto(now))
	}
	q.unanswered = append(q.unanswered, q.unsent...)
	q.unsent = nil
	return list
}

// acknowledge forgets the signals of the requests that were sent up to the given moment.
func (q *signalQueue) acknowledge(sent clock.Moment) {
	q.unanswered = slices.DeleteFunc(q.unanswered, func(s *pendingSignal) bool { return s.sent <= sent })
}

// requeueUnanswered is called when a stream has ended. It drops credits and measurements, which may have
// arrived and must not count twice.
func (q *signalQueue) requeueUnanswered() {
	for _, s := range q.unanswered {
		s.less, s.answers, s.errors = nil, latencySum{}, latencySum{}
		s.measured = nil
		if s.isUrgent() {
			q.add(s)
		}
	}
	q.unanswered = nil
}

// dropCredits removes the unsent credits, which refer to permits by the previous coordinator's clock.
func (q *signalQueue) dropCredits() {
	for _, s := range q.unsent {
		s.less = nil
	}
}
