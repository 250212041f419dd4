// SPDX-License-Identifier: Apache-2.0

// Package state is what is true about the cluster: jobs, tasks, leases and
// workers, as a pure function of the journal.
//
// # Contract
//
// Apply takes one entry and returns its effects. There is no clock, no
// goroutine, no random source and no I/O in this package, and nothing depends
// on the order of a map: time and ids come in with the entry, so a replay of
// the journal ends in the same state on every machine. Waiting is counted elsewhere,
// by clocks that nobody sets: a wall clock that steps shows a wrong start time, no more.
//
// An entry is either applied whole or refused with an error and no change.
// Refused entries are not journaled; entries read back from the journal are
// never refused, and the caller stops the node when one is.
//
// Effects must not be acted on before the entry is durable. They are a closed
// set of types, see Effect.
//
// A State is not safe for concurrent use. Freeze gives a copy that may be
// written to a snapshot by another goroutine while the State goes on.
//
// # Parts
//
// State routes each entry to the part that owns it. Each part is a type in a file of its own, with
// its snapshot and its invariants, and uses only parts that are listed before it:
//
//	Access          join tokens, identities, revocations, gossip keys
//	Limits          cluster-wide limits, and what was used under them
//	queueTable      settings of queues
//	jobTable        jobs by number, name and idempotency key; copy on write
//	workerTable     workers by number, node and free room; each Worker has a deviceTable
//	leaseTable      leases, what workers are charged for them, revocations
//	multiNodeJobs   phases of multi-node jobs
//	jobLifecycle    submit, dependencies, cancel, rerun, end and purge of jobs
//	resultRecorder  starts, checkpoints and results of attempts; retries
//	nodeLifecycle   Hello, drain, device health and loss of workers; it has the spotAccount
//
// # Jobs
//
// The id of a job is a decimal number that grows, and no UUID: people type it, it
// sorts by age, and it is a few bytes in a grant. A job that has ended is forgotten
// after a time, and its idempotency key with it: the same submit makes a second job
// from then on. A job for which another one waits is kept. In a rerun a dependency
// that was forgotten counts as satisfied, since its outcome is not known any more.
//
// # How a task is stored
//
// A task that nobody has touched costs nothing: it is a member of a run in
// one of the job's sets.
//
//	ready      may be leased now
//	cancelled  failed before it started, by the job's cancelReason
//	depFailed  failed because a dependency failed
//	(none)     pending, if it has no record either
//
// A task that has started has a record of 28 bytes in a chunk of 1024
// neighbours; chunks exist only where records do. Leased tasks are in the
// `remaining` set of exactly one lease. The rare rest (earlier attempts,
// outputs, metrics, use of devices, checkpoints) hangs off the chunk. Outputs are there
// until a StoreOutputs says in which blob they are: see package api.
//
// # Devices
//
// Each worker has a table of devices. Places in it do not change, and leases,
// entries and records name devices by place. A lease has its devices from the
// grant until nothing of it remains; one that is no multi-node job's runs one task at a
// time. So a worker knows what runs next on a device before the device is free.
// Room is what a worker has left, and the one account of it. A lease keeps what it
// was charged with, because the need of a job may change (`gpu: auto`).
//
// A task with `gpu: auto` that finds no memory beside others runs again alone, after
// the rest of its job. Earlier, it would wait until a device is empty, and the others
// would wait with it.
//
// # Multi-node jobs
//
// The tasks of a multi-node job are its ranks, and an attempt is one of all of
// them: they are granted together, under a lease for each worker, and when one has
// failed the others are stopped. Gang says in which phase it is. The next attempt
// begins when the last lease of the one before has ended.
//
// # Fencing
//
// A lease is the right of one worker to run a set of indexes of one job. All
// indexes of a lease run as the same attempt number. First attempts may be
// added to a lease that the worker holds already, unless it is older than the
// last time that the job lost indexes with a worker (they may have started
// unheard); every later attempt opens a new lease. So each execution of an index happens under a lease number larger
// than the one before, and a result counts only if its index is still in the
// `remaining` set of its lease. That one test is what makes recording
// exactly-once: a second report of the same result, or a result of a worker
// that was given up for lost, does not find its index there.
package state
