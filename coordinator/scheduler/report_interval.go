// SPDX-License-Identifier: Apache-2.0

package scheduler

import "time"

// reportCost is the time of one core that the coordinator budgets for a report and its
// answer. They take about 60 µs, mostly in the sockets, so 10,000 reports a second leave
// time for other work.
const reportCost = 100 * time.Microsecond

const (
	minReportInterval = 50 * time.Millisecond
	maxReportInterval = time.Second
)

// ReportEvery returns how long each worker should collect results of short tasks before it
// reports them: 50 ms up to 500 workers, then 100 µs per worker, at most a second. Each
// report costs a write to the coordinator's disk: at 10 ms that was a twentieth of the CPU
// time of two cores running /bin/true. With a fixed interval the coordinator of a large
// cluster would spend all its time on reports of one task each.
func ReportEvery(workers int) time.Duration {
	return min(max(time.Duration(workers)*reportCost, minReportInterval), maxReportInterval)
}

// backlogIntervals is how many report intervals of work a worker should hold: one until it
// reports, one until the answer arrives, and one to spare.
const backlogIntervals = 3
