// SPDX-License-Identifier: Apache-2.0

package handout

import (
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

// FirstTask returns the index of the first task that h is about.
func FirstTask(h *volleyv1.Handout) uint64 {
	if h.Shard != nil {
		return h.GetShard()
	}
	return h.GetFirst()
}
