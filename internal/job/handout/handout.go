// SPDX-License-Identifier: Apache-2.0

package handout

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Repeats reports whether a record of an earlier request of the same job has been handed out again since.
func Repeats(earlier, now []*volleyv1.Handout) bool { return shareRecord(earlier, now, false) }

// Continues reports whether a record of an earlier request is still in the same try.
func Continues(earlier, now []*volleyv1.Handout) bool { return shareRecord(earlier, now, true) }

func shareRecord(earlier, now []*volleyv1.Handout, inSameTry bool) bool {
	for _, a := range earlier {
		for _, b := range now {
			if Overlap(a, b) && (a.GetId() == b.GetId()) == inSameTry {
				return true
			}
		}
	}
	return false
}

// Overlap reports whether two handouts have a record in common.
func Overlap(a, b *volleyv1.Handout) bool {
	isSameShard := (a.Shard == nil) == (b.Shard == nil) && a.GetShard() == b.GetShard()
	return isSameShard && a.GetFirst() < b.GetFirst()+b.GetCount() && b.GetFirst() < a.GetFirst()+a.GetCount()
}

// ListOverlapping returns those of some handouts that have a record in common with any of others.
func ListOverlapping(some, others []*volleyv1.Handout) (list []*volleyv1.Handout) {
	for _, a := range some {
		if slices.ContainsFunc(others, func(b *volleyv1.Handout) bool { return Overlap(a, b) }) {
			list = append(list, a)
		}
	}
	return list
}

// Covers reports whether each of parts lies within one of whole.
func Covers(whole, parts []*volleyv1.Handout) bool {
	return !slices.ContainsFunc(parts, func(part *volleyv1.Handout) bool {
		return !slices.ContainsFunc(whole, func(h *volleyv1.Handout) bool {
			return Overlap(h, part) && h.GetFirst() <= part.GetFirst() && part.GetFirst()+part.GetCount() <= h.GetFirst()+h.GetCount()
		})
	})
}

// CountRecords sums up the records or tasks of handouts.
func CountRecords(handouts []*volleyv1.Handout) (n uint64) {
	for _, h := range handouts {
		n += h.GetCount()
	}
	return n
}

// FirstTask returns the index of the first task that h is about.
func FirstTask(h *volleyv1.Handout) uint64 {
	if h.Shard != nil {
		return h.GetShard()
	}
	return h.GetFirst()
}
