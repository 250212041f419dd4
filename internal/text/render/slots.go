// SPDX-License-Identifier: Apache-2.0

package render

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// HasConcurrency reports whether a limit bounds the slots that are held, be it to none.
func HasConcurrency(l *volleyv1.Limit) bool { return l.GetConcurrency() > 0 || l.GetZeroConcurrency() }

// TakenSlots returns how many slots of a limit are not available: those that are held, or used up.
func TakenSlots(l *volleyv1.LimitInfo) uint64 { return max(uint64(l.GetHeld()), l.GetUsedUp()) }

// FreeSlots returns how many slots of a limit with a concurrency are available.
func FreeSlots(l *volleyv1.LimitInfo) uint64 {
	total := uint64(l.GetLimit().GetConcurrency())
	return total - min(total, TakenSlots(l))
}
