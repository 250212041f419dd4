// SPDX-License-Identifier: Apache-2.0

package executor

import "time"

// Overlap gives a warm program further tasks while [Slot.Run] runs its first. The agent implements it. The tasks end in
// any order, and the result of Run is that of the last one.
type Overlap interface {
	// Draw returns the next task of the same lease. If there is none, wait is for how long one is still expected.
	Draw() (t *Task, wait time.Duration)
	// Granted gets a value when a Draw that has found no task may find one.
	Granted() <-chan struct{}
	// Finish reports the end of a task, which must not be the only one that is open.
	Finish(t *Task, r *Result)
}
