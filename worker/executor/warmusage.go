// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"time"

	"github.com/volley-batch/volley/worker/runner"
)

// usagePause is the shortest time between two measurements of a warm program. The kernel counts CPU time in
// steps of this size, and shorter tasks would notice the tens of microseconds that a measurement takes.
const usagePause = 10 * time.Millisecond

// crawlUsagePause replaces it in a crawl, whose tasks take long but compute little.
const crawlUsagePause = 500 * time.Millisecond

// warmUsage divides what the process of a warm program uses among its tasks. Each gets the CPU time since the
// last measurement, so the first has that of loading, and the peak of memory since the start of the process. It
// belongs to the goroutine of the slot.
type warmUsage struct {
	measuredAt time.Time
	cpuTime    time.Duration // that tasks have got
	peakBytes  int64
}

// measure returns the share of a task that ends while the process runs on. pid is 0 if it is not known yet.
func (u *warmUsage) measure(pid int, pause time.Duration) (cpuTime time.Duration, peakBytes int64) {
	now := time.Now()
	if pid == 0 || now.Sub(u.measuredAt) < pause {
		return 0, u.peakBytes
	}
	u.measuredAt = now
	return u.update(runner.TreeUsage(pid))
}

// update takes the totals of the process, and returns the share of the current task.
func (u *warmUsage) update(totalCPU time.Duration, peak int64) (cpuTime time.Duration, peakBytes int64) {
	cpuTime = max(0, totalCPU-u.cpuTime) // the total shrinks if a child ends and is not waited for
	u.cpuTime, u.peakBytes = u.cpuTime+cpuTime, max(u.peakBytes, peak)
	return cpuTime, u.peakBytes
}
