// SPDX-License-Identifier: Apache-2.0

package answerstore

import (
	"slices"

	"github.com/volley-batch/volley/internal/job/handout"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// claim is how good a caller's right to an answer is. The best claim wins, and of equal ones the oldest answer.
type claim int

const (
	noClaim      claim = iota // a result of the caller's job rests on the answer, or will
	unusedAnswer              // it was bought for other work
	ownRecord                 // it was bought for the caller's record, or for the same position in an earlier job
	sameCall                  // the caller's message is repeated
)

// maxCallers is for how many jobs an answer remembers who has got it.
const maxCallers = 8

// judgeClaim judges the claim to an answer that earlier callers have got. isReused reports whether the result of one of
// those counts for the caller's job.
func judgeClaim(earlier []*volleyv1.Caller, now *volleyv1.Caller, isReused func(*volleyv1.Caller) bool) claim {
	isAtSamePosition := func(c *volleyv1.Caller) bool { return handout.Repeats(c.GetHandouts(), now.GetHandouts()) }
	inSameJob := findCallerOfJob(earlier, now.GetJob())
	switch {
	case inSameJob == nil:
	case inSameJob.GetCall() == now.GetCall():
		return sameCall
	case isAtSamePosition(inSameJob):
		return ownRecord
	case inSameJob.GetHasLeft():
		return unusedAnswer
	default:
		return noClaim
	}
	switch {
	case slices.ContainsFunc(earlier, func(c *volleyv1.Caller) bool { return !c.GetHasLeft() && isReused(c) }):
		return noClaim
	case slices.ContainsFunc(earlier, isAtSamePosition):
		return ownRecord
	}
	return unusedAnswer
}

func findCallerOfJob(callers []*volleyv1.Caller, job uint64) *volleyv1.Caller {
	for _, c := range callers {
		if c.GetJob() == job {
			return c
		}
	}
	return nil
}

// withCaller returns the callers of an answer after one more has got it.
func withCaller(earlier []*volleyv1.Caller, now *volleyv1.Caller) []*volleyv1.Caller {
	callers := []*volleyv1.Caller{now}
	for _, c := range earlier {
		if c.GetJob() != now.GetJob() && len(callers) < maxCallers {
			callers = append(callers, c)
		}
	}
	return callers
}
