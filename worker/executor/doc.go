// SPDX-License-Identifier: Apache-2.0

// Package executor runs a worker's tasks as processes. The agent (package worker) decides which task
// starts and when, and reports the result; this package does everything in between.
//
// The process of a map with `serve` is a [WarmProgram]. It stays in its slot after a task, until the slot gets a
// task that it cannot serve or a retry that it may be unfit for, becomes idle or is closed. It is also replaced when
// it keeps failing records. The task that starts the next process tells why.
//
// A program on the socket that asks for more records than its tasks have left draws further tasks through [Overlap].
// warmRun drives the process, and warmTasks divides its log and its use among them. A stop of one task stops the
// process, and the others go on in the next. These tasks share one slot (see worker/overlap.go), so a model does not
// wait at the end of a shard. In Python, reading, preparing and writing run beside the model: see
// python/src/volley/_batches/pipeline.py.
//
// A job's container [Image] is loaded apart from its [Prepared], because it is held only while the job has
// tasks here.
//
// On a full disk the node's caches are evicted, beginning with what is cheapest to get again (evictCachesWhile in
// space_keeper.go).
//
// The package reaches the agent only through the callbacks in [Agent], [MultiNode] and [RecordSink]. These take the
// agent's lock, so a method that calls them must not be called under it; methods that may be called under
// it say so. The agent's lock is taken before that of a Task.
//
// What a task sees, and what becomes of fused processes, is described in package worker.
package executor
