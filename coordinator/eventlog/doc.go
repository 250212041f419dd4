// SPDX-License-Identifier: Apache-2.0

// Package eventlog keeps the newest events of jobs and tasks in memory.
//
// The state derives events from each entry, and the engine appends those of a journal record when it is durable
// (publishEvents in coordinator/engine/core.go), on the leader and on followers alike. An event is named by the index
// of its record and its number there (see [Position]). So every coordinator gives it the same id, and neither the
// journal nor a snapshot stores anything for it. A start replays only the records after the snapshot, so the last
// events before it are saved in a file, see [Log.SaveUpTo]. A coordinator that gets a snapshot from the leader, or
// crashes right after its own, has none from before it.
//
// A change of consecutive tasks is one event, whatever their number. The log has a fixed capacity and drops
// the oldest. It knows nothing of its readers: each has a position, waits with [Log.Changed], and gets
// [ErrGone] if it has fallen behind. Whoever stores a position can continue from it on any coordinator.
//
// A Log is safe for concurrent use. A reader holds its lock for one page at most.
package eventlog
