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
//
// lag is how long reports take to become durable. A worker whose answer is late runs low and
// reports sooner, so a coordinator that falls behind would get ever more reports. Instead
// twice the lag is added, up to maxSlowdown: the reports of a few workers are not its cause.
func ReportEvery(workers int, lag time.Duration) time.Duration {
	budget := time.Duration(workers) * reportCost
	return min(max(min(budget+2*lag, maxSlowdown*budget), minReportInterval), maxReportInterval)
}

// maxSlowdown is by what factor a lagging coordinator may cut the rate of reports.
const maxSlowdown = 4

// backlogIntervals is how many report intervals of work a worker should hold. A lease is topped
// up when half is left: one until it reports, and one until the answer arrives.
const backlogIntervals = 4
