// SPDX-License-Identifier: Apache-2.0

// Package spot notices that the machine it runs on is about to go.
//
//	err := spot.Watch(ctx, spot.Config{Cloud: "auto", File: path, Log: log}, func(n spot.Notice) {
//		…
//	})
//
// # Notices
//
// [Watch] calls its function for each new [Notice], again when its kind or its time
// has changed, and once more with [Notice.Withdrawn] when it holds no longer: a cancelled
// maintenance, a removed file. What stays the same is not repeated. Calls come one
// at a time, in order for each source, and a slow one holds up all sources: hand the
// work to somebody else. Two sources that speak of the same end are two notices, and
// the earliest [Notice.Deadline] counts.
//
// # Where from
//
//   - EC2: interruption of Spot, advice to rebalance, scheduled events, and the end
//     that an Auto Scaling group has in mind. Asked once a second.
//   - Google Cloud: preemption and maintenance, told as they happen.
//   - Azure: scheduled events that name this machine, asked once a second.
//   - A file that appears, or lines that a command prints: for batch systems, other
//     clouds, and tests on a laptop. See [Config.File].
//   - A time that is known from the beginning: [Config.End].
//
// Which cloud it is stands in files of the firmware ([Detect]), so that nothing is
// sent to 169.254.169.254 from a machine that has no such service: there it may be
// anybody's.
//
// # What machine it is
//
// [Describe] asks the same services whether the machine is one that its cloud may take
// away, and for its zone and type. Prices they do not tell.
//
// # Time
//
// A notice is told within a second of when its source has it, plus what the source
// takes to answer; a file within half a second. [Notice.At] is the wall time as
// told. [Notice.Deadline] is the same moment on the monotonic clock, so that setting
// the clock during the last two minutes neither wins nor loses any. A time that has
// passed means now.
//
// Asking EC2 for its four documents every second costs less than two seconds of CPU an
// hour, measured with both ends of the connection on one machine (BenchmarkEC2Poll).
//
// # Failure
//
// A cloud that [Config.Cloud] names may not be there: when nothing answers at the start,
// three tries in some five seconds, it is given up, with one line in the log. Where the
// firmware says that it is there, and whenever it has answered, it is asked on with one
// warning, and notices hold meanwhile. An answer that makes no sense
// counts as none. A file or a line that makes none is a notice all the same, with
// the end now: whoever wrote it meant something.
package spot
