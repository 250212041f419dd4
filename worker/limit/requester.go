// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"errors"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/answers"
)

// Requester is a task, or another program, that takes permits.
type Requester struct {
	// Taker is nil on a worker without limits, where every request is refused.
	Taker    Taker
	Settings *Settings // nil: none are known
	Job      uint64
	Priority int32
	Waits    *Waits          // nil: it is not a task
	Answers  *answers.Keeper // nil: each request is sent
	// StopsWithoutCredit is set if the job's rules make finding.NoCredit an error.
	StopsWithoutCredit bool
}

var errNoLimits = &RefusedError{Reason: "this worker has no limits"}

// settingsOf returns the current settings of a limit, or nil if the coordinator has not told them.
func (q Requester) settingsOf(limit string) *volleyv1.Limit { return q.Settings.find(limit) }

// takePermit blocks until there is a permit.
func (q Requester) takePermit(ctx context.Context, r Request) (Permit, error) {
	if q.Taker == nil {
		return nil, errNoLimits
	}
	r.Job, r.Priority = q.Job, q.Priority
	for _, use := range r.Limits {
		q.addToBill(use.GetName(), nil) // so the coordinator knows that the limit is not bypassed, long before the answer
	}
	defer q.Waits.noteRequest(r)()
	p, err := q.Taker.Take(ctx, r)
	if held, ok := p.(*Reservation); ok {
		held.onRelease = new(q.Waits.NoteSlots(held))
	}
	return p, err
}

// takeAndUse blocks until there is a permit, and marks it as used on behalf of another process. It skips
// a permit that would expire before that process has read the response.
func (q Requester) takeAndUse(ctx context.Context, uses []*volleyv1.LimitUse) (Permit, error) {
	for {
		p, err := q.takePermit(ctx, Request{Limits: uses, Named: true})
		if err != nil {
			return nil, err
		}
		if err = p.Use(); err == nil {
			if t, ok := p.(expiringPermit); !ok || !t.IsExpiring() {
				q.noteOwnCall(uses)
				return p, nil
			}
			err = ErrLate
		}
		refundPermit(p)
		if !errors.Is(err, ErrLate) {
			return nil, err
		}
	}
}

// noteOwnCall notes a permit for a call that does not pass the proxy. Unlike a slot, a rate stands for a paid or scarce call.
func (q Requester) noteOwnCall(uses []*volleyv1.LimitUse) {
	for _, use := range uses {
		if len(q.settingsOf(use.GetName()).GetRates()) > 0 {
			q.Answers.NoteOwnCall(q.Job, func(delta *volleyv1.Bill) { q.addToBill(use.GetName(), delta) })
		}
	}
}

func (q Requester) sendSignal(limit string, s Signal) {
	if q.Taker != nil {
		if len(s.More)+len(s.Less) > 0 || s.Reason != "" {
			s.Job = q.Job
		}
		q.Taker.Signal(limit, s)
	}
}

// addToBill adds to the job's bill under a limit. It does not block, and does not keep delta. What is added before the
// task ends reaches the coordinator no later than that end, so call it before the program sees the end of its answer.
func (q Requester) addToBill(limit string, delta *volleyv1.Bill) {
	if b, ok := q.Taker.(biller); ok && limit != "" {
		b.AddToBill(q.Job, limit, delta)
	}
}

// expiringPermit knows how much of its time is left.
type expiringPermit interface {
	Remaining() time.Duration
	IsExpiring() bool
}

// latencyPermit reports whether its limit adapts to the latency of responses.
type latencyPermit interface{ WantsLatency() bool }
