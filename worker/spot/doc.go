// SPDX-License-Identifier: Apache-2.0

// Package spot watches for notices that this machine is about to be preempted or shut down.
//
// # Notices
//
// [Watch] calls its function for each new [Notice], again when its kind or time changes, and once more
// with [Notice.Withdrawn] when it no longer applies: a cancelled maintenance, a removed file. Calls
// come one at a time, in order for each source, and a slow one blocks all sources. Two sources that
// announce the same shutdown give two notices, and the earliest [Notice.Deadline] counts.
//
// # Sources
//
//   - EC2: Spot interruptions, rebalance recommendations, scheduled events, and Auto Scaling
//     terminations. Polled once a second.
//   - Google Cloud: preemption and maintenance, by long polling. Its service gives no times, so they are
//     the documented ones; the shortest, for a notice that is there at the start.
//   - Azure: scheduled events that name this machine, polled once a second. The reboot from which the
//     machine has just come back is left out.
//   - A file that appears, or lines that a command prints: for batch systems, other
//     clouds, and tests on a laptop. See [Config.File].
//   - A time that is known from the beginning: [Config.End].
//
// The cloud is identified from the firmware ([Detect]), so that nothing is sent to 169.254.169.254
// outside a cloud, where that address could be anyone's.
//
// # Time
//
// A notice is delivered within a second plus the source's response time; one from a file within half a
// second. [Notice.At] is the announced wall time. [Notice.Deadline] is the same moment on the monotonic
// clock, so that a clock step does not change the time left. A time in the past means now.
//
// # Failure
//
// If the cloud named in [Config.Cloud] does not respond to three tries in the first five seconds or so,
// it is given up with one log line. If the firmware identified it, or it has ever responded, polling
// continues with one warning, and current notices stay valid. A malformed response counts as none. A
// malformed file or line counts as a notice of an immediate shutdown, since its writer meant to give
// one.
package spot
