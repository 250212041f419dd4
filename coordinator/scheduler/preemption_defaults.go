// SPDX-License-Identifier: Apache-2.0

package scheduler

import "time"

// The bounds on preemption where SharePolicy sets none.
const (
	DefaultMaxLost = 10 * time.Minute
	// DefaultMinRun is less than DefaultMaxLost, so that tasks without checkpoints can be reclaimed too.
	DefaultMinRun = 5 * time.Minute
	// DefaultLostBudgetMilli is in thousandths of a pool's time.
	DefaultLostBudgetMilli = 10
)
