// SPDX-License-Identifier: Apache-2.0

// Package livehistory has the metrics of running attempts, in the leader's memory. Updates do not touch the engine.
// Nothing here is durable: workers send all of it again to the next leader.
//
// Updates are not checked against leases. Readers ask with the worker that the state names, so what another worker
// says of a task is never seen.
package livehistory
