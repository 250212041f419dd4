// SPDX-License-Identifier: Apache-2.0

// Package engine is the loop of the coordinator: apply, plan, journal, release
// effects.
//
// # Order and durability
//
// Commands are applied to the state as they come, and the scheduler plans on
// the result; both are speculation until the journal has committed the batch
// that they are part of. Nothing leaves the engine before that: not the answer
// to a command, not a grant to a worker, not an acknowledgement, not an event,
// and not what a View has read. So nobody outside can ever have seen something
// that a power cut takes back.
//
// Grants in particular wait for their batch. Sending them ahead would save one
// disk write of latency, but a coordinator that loses the batch would grant
// the same indexes again, under the same lease number, to another worker.
//
// At most two batches are in flight to the disk; commands that arrive meanwhile
// gather in the next. That is the group commit: the slower the disk, the
// larger the batches. A batch collects queued commands for two milliseconds at
// most, those of clients and joining workers before reports, so that their latency
// does not depend on the number of workers.
//
// A View waits for every batch in flight, so one slow sync would hold up all
// clients that poll. ViewJobs answers those from copies of what is durable: see
// polledJobs. In a cluster it does so only while no batch is in flight, or for
// 250 ms from the proposal of one that a majority has committed: a leader whose
// disk hangs may not notice that it was deposed.
//
// # Snapshots
//
// A snapshot is taken when no batch is in flight, so that the
// state holds exactly what the journal has committed. Frozen copies are
// copy-on-write and are written while the loop goes on.
//
// # Two versions side by side
//
// The leader writes only what all coordinators can read. A command that needs more is answered with FAILED_PRECONDITION
// and the names of those that are behind: see format.go. So an upgrade can be undone until the last coordinator has the
// new program.
//
// # Ageing
//
// Above the bound on ended jobs, the series with the most jobs loses its oldest run (chooseSurplusRuns in
// job_series.go). Package filesweep then removes the job's files, and the state remembers that the job has aged.
//
// What ages is decided anew from the jobs and the Options of this start, and no bound is stored. So a job of an earlier
// release is an experiment like any other, and one start's KeepAge means nothing to the next. AgeForecast gives the API
// the dates by the same rules.
//
// # Following and losing leadership
//
// On a node that does not lead the engine applies what the leader has
// committed, takes snapshots of its own, and answers commands and views with
// ErrNotLeader; ViewLocal reads what it has.
//
// When leadership is lost the state holds entries that may never be committed.
// Everything that waits is answered with ErrNotLeader, the journal is closed
// and opened again, and a new state is read from it: there is one way to build
// a state, and it is tested by every start. Undoing entries in place would be a
// second one, taken only on the worst of days. Meanwhile the node takes no part
// in elections, for as long as a start takes.
//
// # Lost workers
//
// Only a worker's own silence gets it declared lost: see livenessTracker in liveness.go, which also decides how long a
// silent host keeps its tasks. A hint that it may be dead shortens nothing by itself. It triggers a probe over the
// worker's session, and the worker is lost if it then stays silent for ProbeGrace, which is shorter than the lease. So
// a wrong or forged hint costs one message, and an attacker who can only forge hints can move no work. While at least
// three workers, and more than half, are away, probes shorten nothing either: this machine's network is the likelier
// cause.
//
// A worker that is declared lost may still be alive. The engine cannot tell, and need
// not: the worker's leases have ended in the state, so its results are refused; its tasks
// are granted again under larger lease numbers; and at its next Hello it is told to drop
// what it still runs. A task may then have run twice. It is recorded once.
//
// # Types
//
// Core is the machine without goroutines, clock or channels, which the simulator drives step by step.
// Engine is the goroutine around it. While submits come in bursts, the heap holds 32 MiB more garbage: see
// submitBurst.
package engine
