// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"errors"
	"slices"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Request says what a permit is for.
type Request struct {
	// Limits must all allow the permit at the same time.
	Limits []*volleyv1.LimitUse
	// Scope is set for an HTTP request under a limit that pauses per credential. It must not change later.
	Scope *volleyv1.PauseScope
	// The number of the job that asks, and its priority; 0: none.
	Job      uint64
	Priority int32
	// Named is set if the user has stated the costs; a dimension that the limit lacks is then an error.
	// Guessed is set if the costs are only a guess.
	Named, Guessed bool
	// StartsTask is set for the permit with which a task starts. Its use puts its costs on the job's bill.
	StartsTask bool
	// Risk is set for an HTTP request that may cost more than its estimate. It must not change later.
	Risk *volleyv1.CostRisk
}

// Taker gives permits. It is safe for concurrent use.
type Taker interface {
	// Take blocks until a permit can be used now, or ctx ends. It fails with a
	// *RefusedError if there never will be one.
	Take(ctx context.Context, r Request) (Permit, error)
	// Signal passes feedback from a limit's upstream on to all users of the limit.
	Signal(limit string, s Signal)
}

// Permit is the right to one call, or to hold something until Release.
type Permit interface {
	// Use is called right before what the permit is for. It returns ErrLate if its
	// time has passed meanwhile: then another one has to be taken.
	Use() error
	// Tokens returns the fencing tokens of its slots, in the order of Request.Limits, with 0 for a limit
	// without concurrency. Tokens only grow, so the protected resource can reject an earlier holder.
	Tokens() []uint64
	// Lost is closed when a slot could not be renewed; the work under it must then stop at once. It is
	// nil for a permit without slots.
	Lost() <-chan struct{}
	// Release returns the permit, and must be called for each. Further calls do nothing.
	Release()
}

// Signal is feedback from the upstream that a limit protects.
type Signal struct {
	// Refused is set if the upstream has throttled a request.
	Refused bool
	// Reason is what it has said then, as valid UTF-8; empty: not known.
	Reason string
	// Hold is the pause that it has asked for; 0: none.
	Hold time.Duration
	// More is by how much a permit's actual cost exceeded the cost that it was taken for.
	More []*volleyv1.Cost
	// Less is by how much the actual cost of Permit fell short. Guess is set if it was taken for a
	// guessed cost.
	Less   []*volleyv1.Cost
	Permit Permit
	Guess  bool
	// Job that Reason, More and Less are of; 0: none.
	Job uint64
	// Took is the time to the first byte of a response, and Failed is set if that was an error.
	Took   time.Duration
	Failed bool
	// Key restricts the signal to one key of a keyed limit.
	Key string
	// Scope restricts the pause to one credential and resource; nil: it is for all.
	Scope *volleyv1.PauseScope
}

// addActualCost adds what a permit has really cost under one of its limits.
func (s *Signal) addActualCost(u *volleyv1.LimitUse, p Permit, used []*volleyv1.Cost) {
	s.More = slices.Clip(s.More)
	for _, c := range used {
		var taken uint64
		for _, t := range u.GetCosts() {
			if t.GetDimension() == c.GetDimension() {
				taken = t.GetAmount()
			}
		}
		switch n := c.GetAmount(); {
		case n > taken:
			s.More = append(s.More, &volleyv1.Cost{Dimension: c.GetDimension(), Amount: n - taken})
		case n < taken:
			s.Less, s.Permit = append(s.Less, &volleyv1.Cost{Dimension: c.GetDimension(), Amount: taken - n}), p
		}
	}
}

// ErrLate says that a permit was not used in its time.
var ErrLate = errors.New("limit: the permit has expired")

// RefusedError says why a permit will never be given.
type RefusedError struct {
	Reason string
	// BadRequest is set if the request itself is wrong, see Request.Named.
	BadRequest bool
	// MaxGuess is the largest guessed cost that the limit accepts; 0: the refusal has another reason.
	MaxGuess uint64
}

func (e *RefusedError) Error() string { return e.Reason }
