// SPDX-License-Identifier: Apache-2.0

package indexlist

import (
	"fmt"
	"strconv"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Format returns the text that sharding.ParseIndexes reads, such as "1-9:2,20".
func Format(ranges []*volleyv1.IndexRange) string {
	items := make([]string, len(ranges))
	for i, r := range ranges {
		switch {
		case r.GetFirst() == r.GetLast():
			items[i] = strconv.FormatUint(r.GetFirst(), 10)
		case r.GetStep() <= 1:
			items[i] = fmt.Sprintf("%d-%d", r.GetFirst(), r.GetLast())
		default:
			items[i] = fmt.Sprintf("%d-%d:%d", r.GetFirst(), r.GetLast(), r.GetStep())
		}
	}
	return strings.Join(items, ",")
}

// Describe names the indexes of a job with size tasks in a sentence: "the indexes 1-9:2,20", or without ranges "the
// indexes 0 to 9". It leaves out the middle of a long list.
func Describe(ranges []*volleyv1.IndexRange, size uint64) string {
	const mostRanges = 20
	switch {
	case len(ranges) == 0:
		return fmt.Sprintf("the indexes 0 to %d", size-1)
	case size == 1:
		return "only the index " + Format(ranges)
	case len(ranges) > mostRanges:
		return "the indexes " + Format(ranges[:mostRanges-1]) + ",…," + Format(ranges[len(ranges)-1:])
	}
	return "the indexes " + Format(ranges)
}

// OfEvent returns the indexes of the tasks of an event; nil for the own event of a job.
func OfEvent(e *volleyv1.Event) []*volleyv1.IndexRange {
	if len(e.GetIndexes()) > 0 || e.Index == nil {
		return e.GetIndexes()
	}
	return []*volleyv1.IndexRange{{First: e.GetIndex(), Last: e.GetIndex() + max(e.GetCount(), 1) - 1}}
}
