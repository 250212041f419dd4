// SPDX-License-Identifier: Apache-2.0

// Package dispatch holds the sessions of workers: leases go out, results come
// in.
//
// # Order
//
// A session begins with a Hello, which goes through the engine like every
// command. Its effects attach the session to the worker; from then on the
// session sends messages for the worker's effects, in the order in which their
// batches became durable. A session only gets effects of its own Hello and of
// later entries. If a worker has two streams for a moment, the newer Hello
// closes the older stream.
//
// Messages that a closed session had not sent yet are dropped. The next Hello
// lists the leases that the worker holds, and the state requeues the
// difference, so nothing here needs to be stored or repeated.
//
// # Multi-node jobs
//
// The ranks of a multi-node job start when all of its workers have reported, in
// their current sessions, that their ranks are ready. This is kept in memory
// only: workers report it again after every Hello, along with any start message
// that they have received. What they report of container images is not stored
// either.
//
// # Blocking
//
// Release is called by the engine and only appends to queues. A report blocks
// the receiver while the engine's inbox is full: that is the back-pressure on
// workers. Task output travels on the same stream but has its own flow-control
// credit, so a slow log reader never delays reports. If a worker exceeds its
// credit and the reader falls too far behind, the read fails.
//
// Every message proves that its worker is alive.
//
// # Devices
//
// Device samples are kept in the worker's session only: they are not durable,
// and a disconnected worker has none. Changes of device health are journaled,
// in order with the worker's reports. For a task that leaves its devices idle
// for longer than its queue allows, the session proposes a preemption; the
// state decides what follows.
package dispatch
