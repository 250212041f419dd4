// SPDX-License-Identifier: Apache-2.0

// Package sim runs the state, scheduler and engine of one or three coordinators
// against simulated disks, network and workers, all driven by one seed.
//
// # What is real
//
// engine.Core with state and scheduler. The journal is a small Raft over the
// simulated disks and network. It keeps the contract of package journal and
// produces everything that the contract allows: undecided records that commit
// later or never, deposed leaders that do not know it yet, followers that are
// far behind, installed snapshots. Package dispatch needs goroutines and gRPC,
// so its rule for routing effects to sessions is repeated here, in
// coord.dispatch. Workers are worker/core, the real state machine, with
// simulated processes, spool and supervisor.
//
// # Faults
//
// Without a scenario, a run mixes all of these:
//
//   - Coordinators are killed, singly or all at once, by a signal or a power
//     cut that loses or tears unsynced writes. They are paused for up to ten
//     minutes.
//   - Their disks fail, fill up, become slow and flip bits. A node that finds
//     its disk damaged starts empty, without a vote until it is admitted again.
//   - Clocks are stepped by up to an hour, and drift at changing rates.
//   - Coordinators are partitioned in one direction or both, for long or
//     flapping. Messages are lost, duplicated, delayed and reordered.
//   - Workers are killed, suspended, drained and partitioned, or leave. Their
//     agents are stopped or killed while tasks run, and replaced in time or too
//     late.
//   - Connections break, and each end notices at a different time. Clients
//     retry unanswered calls. Gossip suspects dead workers late, and live ones.
//
// In a third of the runs, workers have devices that fail, recover and are
// cordoned, and jobs ask for them. In a quarter, limits are created, reserved
// and deleted. In a quarter, only coordinators fail. In half, jobs have several
// users, groups and queues, whose weights, quotas, tiers and pools change.
//
// In an eighth, bursts of short separate jobs are queued for the slots of workers.
//
// A scenario injects only one kind of fault: see Options.Scenario and
// docs/testing.md.
//
// The workload includes multi-node jobs: workers prepare their ranks, and
// coordinators run the barrier of package dispatch. RunPair is a separate
// simulation of two multi-node jobs that compete for a few nodes. It has faults
// only on request, and checks that backfilling delays neither job. Package
// sharesim measures how fair the order is over days.
//
// # Time and order
//
// There are no goroutines, no real clock and no dependence on map order: one
// queue of events in virtual time, and seeded random sources. The same seed
// gives the same run, event by event. Streams keep their order; messages
// between coordinators do not.
//
// # What is checked
//
// Every delivered record is on a majority of the disks, and the same on all
// nodes. After every event:
//
//   - Events add up to the states of all jobs and tasks, and have the same ids
//     on every coordinator.
//   - The state's invariants hold, and the effects that an engine released
//     match those of a replica that applies only committed records.
//   - Every recorded attempt is one execution, recorded once, under a current
//     lease.
//   - No task runs twice under one lease, and its leases have growing numbers.
//   - Capacity, devices, parallelism and concurrency are respected.
//   - Leases that share a slot run one at a time.
//   - No grant or submit goes beyond a quota or the limit of a pool.
//   - A worker that is declared lost was really unreachable, and starts nothing
//     under its lost leases, even if it was never told.
//   - A task runs again only if its previous execution failed or can never be
//     reported.
//   - Ranks start only when their whole attempt was granted and ready, and
//     never beside those of another attempt. After the faults stop, no job
//     holds workers beyond its hold time without starting.
//   - A task's newest checkpoint is recorded and passed to its next attempt,
//     and none of an abandoned attempt is.
//   - A read shows everything that was acknowledged to any client before it.
//
// Each new leader's state equals the replica's, with the same accounts of use and
// the same fair order, and contains everything that was
// acknowledged. After the faults stop, every job ends, coordinators with
// damaged disks are voters again, and the clients' history is linearizable
// (package history).
//
// Planted bugs test these checks: each must be found within 200 seeds.
package sim
