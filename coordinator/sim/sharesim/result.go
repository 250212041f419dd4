// SPDX-License-Identifier: Apache-2.0

package sharesim

import (
	"fmt"
	"time"
)

// Result is what a run has measured. The package comment defines the figures.
type Result struct {
	WaitMedian, WaitP95 time.Duration
	// WithZerosMedian and WithZerosP95 count a job that starts at once as a wait of zero.
	WithZerosMedian, WithZerosP95 time.Duration
	// SmallFirstP95 leaves out the small jobs that came behind a waiting job of their own user.
	SmallP95, SmallFirstP95 time.Duration
	WholeNodeMax            time.Duration
	Jain                    float64
	// Used and lost are parts of the capacity, 0 to 1. Work that was lost to preemption is not used.
	CPUsUsed, GPUsUsed float64
	CPUsLost, GPUsLost float64
	// Started and Preempted count attempts of tasks.
	Started, Preempted int
}

// Mean averages each figure over runs, of which there must be at least one. WholeNodeMax is the largest.
func Mean(runs []Result) (mean Result) {
	n := len(runs)
	for _, r := range runs {
		mean.WaitMedian += r.WaitMedian / time.Duration(n)
		mean.WaitP95 += r.WaitP95 / time.Duration(n)
		mean.WithZerosMedian += r.WithZerosMedian / time.Duration(n)
		mean.WithZerosP95 += r.WithZerosP95 / time.Duration(n)
		mean.SmallP95 += r.SmallP95 / time.Duration(n)
		mean.SmallFirstP95 += r.SmallFirstP95 / time.Duration(n)
		mean.WholeNodeMax = max(mean.WholeNodeMax, r.WholeNodeMax)
		mean.Jain += r.Jain / float64(n)
		mean.CPUsUsed += r.CPUsUsed / float64(n)
		mean.GPUsUsed += r.GPUsUsed / float64(n)
		mean.CPUsLost += r.CPUsLost / float64(n)
		mean.GPUsLost += r.GPUsLost / float64(n)
		mean.Started += r.Started
		mean.Preempted += r.Preempted
	}
	mean.Started /= n
	mean.Preempted /= n
	return mean
}

func (r Result) String() string {
	return fmt.Sprintf("waits %7s, %7s  with zeros %7s, %7s  small %7s, first %7s  whole node %7s  Jain %.3f  used %.2f / %.2f %%  lost %.2f / %.2f %%  %d starts, %d preempted",
		roughly(r.WaitMedian), roughly(r.WaitP95), roughly(r.WithZerosMedian), roughly(r.WithZerosP95),
		roughly(r.SmallP95), roughly(r.SmallFirstP95), roughly(r.WholeNodeMax), r.Jain,
		100*r.CPUsUsed, 100*r.GPUsUsed, 100*r.CPUsLost, 100*r.GPUsLost, r.Started, r.Preempted)
}

func roughly(d time.Duration) string {
	switch {
	case d < 3*time.Minute:
		return fmt.Sprintf("%.0f s", d.Seconds())
	case d < 100*time.Minute:
		return fmt.Sprintf("%.0f min", d.Minutes())
	}
	return fmt.Sprintf("%.1f h", d.Hours())
}
