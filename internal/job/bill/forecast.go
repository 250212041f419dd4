// SPDX-License-Identifier: Apache-2.0

package bill

import (
	"math"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// CountWork returns how many records of a map, or else tasks, a job has tried itself, and how many are left. Reused ones
// are neither.
func CountWork(j *volleyv1.Job) (tried, left uint64) {
	if r := j.GetRecords(); r != nil {
		tried = r.GetDone() + r.GetFailed()
		return tried, r.GetTotal() - min(r.GetTotal(), r.GetReused()+tried)
	}
	ended := j.GetCounts().GetSucceeded()
	if !j.GetCancelled() { // otherwise most failed tasks have never run
		ended += j.GetCounts().GetFailed()
	}
	return ended - j.GetCounts().GetSkipped(), j.GetSize() - min(j.GetSize(), ended)
}

// maxUnmeasuredShare is the part of its requests whose cost a bill may have guessed or left out, and still be a sample.
const maxUnmeasuredShare = 0.05

// IsMeasured reports whether a bill knows what nearly all of its requests have cost.
func IsMeasured(b *volleyv1.Bill) bool {
	unmeasured := float64(b.GetEstimated()) + float64(b.GetUnpriced()) + float64(b.GetNotUnderstood())
	wasOnlyRefused := b.GetNoCredit() > 0 && !IsPaid(b)
	return unmeasured <= maxUnmeasuredShare*float64(b.GetRequests()) && !wasOnlyRefused
}

// Extrapolate returns what left records will use, given the sample that tried ones have used. It is nil if the sample
// says nothing, or is not measured.
//
// Replayed answers count at the price of the others. They are usually those of the first records, up to where an
// earlier run has come, so their saving does not go on.
func Extrapolate(sample *volleyv1.Bill, tried, left uint64) *volleyv1.Bill {
	if tried == 0 || Requests(sample) == 0 || !IsMeasured(sample) {
		return nil
	}
	factor := float64(left) / float64(tried)
	if sample.GetRequests() > 0 {
		factor *= 1 + float64(sample.GetReplayed())/float64(sample.GetRequests())
	}
	rest := &volleyv1.Bill{}
	from := countersOf(sample)
	into := countersOf(rest)
	for i := range usageCounters {
		*into[i] = uint64(min(math.Round(float64(*from[i])*factor), 1<<62))
	}
	return rest
}

// Stated returns the bill of one permit with these costs.
func Stated(costs []*volleyv1.Cost) *volleyv1.Bill {
	b := &volleyv1.Bill{Permits: 1}
	for _, c := range costs {
		if c.GetDimension() == "tokens" {
			b.StatedTokens = c.GetAmount() // a later one corrects an earlier one
		}
	}
	return b
}
