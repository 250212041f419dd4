// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxPerKindInAttempt keeps reports small. The bound is for each kind, so that none crowds out one that decides something.
const maxPerKindInAttempt = 3

// AddToAttempt returns the findings of an attempt with those of more that are new and not nil, as far as there is room.
// Results are copied by value, so it never writes to the memory of list.
func AddToAttempt(list []*volleyv1.Finding, more ...*volleyv1.Finding) []*volleyv1.Finding {
	for _, f := range more {
		if f != nil && isWantedInAttempt(list, f) {
			list = append(slices.Clip(list), f)
		}
	}
	return list
}

func isWantedInAttempt(list []*volleyv1.Finding, f *volleyv1.Finding) bool {
	ofKind := 0
	for _, other := range list {
		if KeyOf(other) == KeyOf(f) {
			return false
		}
		if other.GetKind() == f.GetKind() {
			ofKind++
		}
	}
	return ofKind < maxPerKindInAttempt
}
