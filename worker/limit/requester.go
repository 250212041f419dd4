// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"errors"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Requester is a task, or who else takes permits.
type Requester struct {
	// Nil: there are no limits here, and everything under one is refused.
	Taker    Taker
	Job      uint64
	Priority int32
}

var errNoLimits = &RefusedError{Reason: "this worker has no limits"}

// takePermit blocks until there is a permit.
func (a Requester) takePermit(ctx context.Context, r Request) (Permit, error) {
	if a.Taker == nil {
		return nil, errNoLimits
	}
	r.Job, r.Priority = a.Job, a.Priority
	return a.Taker.Take(ctx, r)
}

// takeAndUse blocks until there is a permit, and marks it as used for a program that is told of it. It
// skips a permit that is about to expire, which would be over before the program has read the answer.
func (a Requester) takeAndUse(ctx context.Context, uses []*volleyv1.LimitUse) (Permit, error) {
	for {
		p, err := a.takePermit(ctx, Request{Limits: uses, Named: true})
		if err != nil {
			return nil, err
		}
		if err = p.Use(); err == nil {
			if t, ok := p.(expiringPermit); !ok || !t.IsExpiring() {
				return p, nil
			}
			err = ErrLate
		}
		p.Release()
		if !errors.Is(err, ErrLate) {
			return nil, err
		}
	}
}

func (a Requester) sendSignal(limit string, s Signal) {
	if a.Taker != nil {
		if len(s.More)+len(s.Less) > 0 {
			s.Job = a.Job
		}
		a.Taker.Signal(limit, s)
	}
}

// expiringPermit knows how much of its time is left.
type expiringPermit interface {
	Remaining() time.Duration
	IsExpiring() bool
}

// latencyPermit says whether its limit wants to know how long the answer took.
type latencyPermit interface{ WantsLatency() bool }
