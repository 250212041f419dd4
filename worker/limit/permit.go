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
	// All of them have to allow it, at the same time.
	Limits []*volleyv1.LimitUse
	// The number of the job that asks, and its priority; 0: none.
	Job      uint64
	Priority int32
	// Named says that somebody has written down the costs: a word that the limit does not
	// know is a mistake. Guessed says that nobody knows them.
	Named, Guessed bool
}

// Taker gives permits. It is safe for concurrent use.
type Taker interface {
	// Take blocks until a permit can be used now, or ctx ends. It fails with a
	// *RefusedError if there never will be one.
	Take(ctx context.Context, r Request) (Permit, error)
	// Signal tells all users of a limit what its other side has said.
	Signal(limit string, s Signal)
}

// Permit is the right to one call, or to hold something until Release.
type Permit interface {
	// Use is called right before what the permit is for. It returns ErrLate if its
	// time has passed meanwhile: then another one has to be taken.
	Use() error
	// Tokens of the slots that come with it, in the order of Request.Limits, 0 where
	// the limit has no concurrency. They only grow, so that whoever is used through
	// a limit can refuse an earlier holder.
	Tokens() []uint64
	// Lost is closed when a slot could not be renewed: what is done with it has to
	// end at once. Nil: it has no slot.
	Lost() <-chan struct{}
	// Release gives the permit back. Every permit has to be, once; again does
	// nothing.
	Release()
}

// Signal is what the other side of a limit has said.
type Signal struct {
	// It refused a request because there were too many.
	Refused bool
	// Nothing is to be sent to it for so long. 0: it did not say.
	Hold time.Duration
	// A permit cost so much more than it was taken for.
	More []*volleyv1.Cost
	// Of has cost so much less than it was taken for, which was a Guess.
	Less   []*volleyv1.Cost
	Permit Permit
	Guess  bool
	// Job that More and Less are of; 0: none.
	Job uint64
	// Took is how long an answer took to begin, and Failed says that it was an error.
	Took   time.Duration
	Failed bool
	// Of a limit that is keyed: all of this is about one key.
	Key string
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
var ErrLate = errors.New("limit: the time of the permit has passed")

// RefusedError says why a permit will never be given.
type RefusedError struct {
	Reason string
	// BadRequest of who has asked, see Request.Named.
	BadRequest bool
	// MaxGuess is what a guess may be; 0: it is not about that.
	MaxGuess uint64
}

func (e *RefusedError) Error() string { return e.Reason }
