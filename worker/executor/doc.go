// SPDX-License-Identifier: Apache-2.0

// Package executor runs a worker's tasks as processes. The agent (package worker) decides which task
// starts and when, and reports the result; this package does everything in between.
//
// [Processes] holds what all tasks of a worker share: the runner or supervisor, the sandbox, and the
// stores of output, inputs and checkpoints. [Processes.Prepare] turns a [Job] into a [Prepared] once per
// job. A [Slot] runs one [Task] at a time: it creates the working directory, restores the checkpoint,
// builds command line and environment, starts the process, and fills in a [Result]. Tasks that an earlier
// agent left under the supervisor come back as [Adopted].
//
// The process of a map with `serve` is a [WarmProgram]. It stays in its slot after a task, until the slot gets a
// task that it cannot serve or a retry after it has failed records, becomes idle or is closed. The task that starts
// the next process tells why.
//
// A task of a map with Map.data may take several processes, which share its output: see mapTask and package
// records. What such tasks had reported when an agent was killed comes back as [Leftover].
//
// A job's container [Image] is loaded apart from its Prepared, because it is held only while the job has tasks
// here. Its tasks get the image's variables in place of the worker's, and `volley` in their PATH: see
// installPortable.
//
// The package reaches the agent only through the callbacks in [Agent], [MultiNode] and [RecordSink]. These take the
// agent's lock, so a method that calls them must not be called under it; methods that may be called under
// it say so. The agent's lock is taken before that of a Task.
//
// What a task sees, and what becomes of fused processes, is described in package worker.
package executor
