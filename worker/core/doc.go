// SPDX-License-Identifier: Apache-2.0

// Package core is the worker's side of worker.proto as a state machine: which leases it holds,
// which task may start, what it reports, what its Hello says and what an acknowledgement lets it
// forget. The agent (package worker), the simulator, the load driver and the test worker all
// drive this one, so the simulator checks the rules that real workers follow.
//
// It is pure: no clock, goroutine, random source, I/O or map order. Times arrive as arguments.
// Nothing blocks, and a Core is not safe for concurrent use. The driver owns the connection, the
// processes, the disk and the capacity of the node.
//
// # Driving it
//
//	c := core.New(core.Config[T]{})
//	c.Restore(report)           // each report that an earlier process left on disk
//	c.Adopt(...)                // each task that it left running
//
//	c.Flush(); c.Hello(h, now)  // a session begins
//	c.Receive(message, now)     // for each message, then its grants and revokes:
//	c.Grant(g); c.Revoke(r)
//
//	for _, l := range c.Ready() // while l.HasFreeSlot() && c.MayStart(now)
//	    c.Start(l, task, 1)     // ... and when it has ended:
//	    c.Finish(l, task, result)
//
//	c.Flush()                   // when ReportDue says so; write the reports to disk
//	c.NextReport(now)           // send each one, then c.NoteSent(report)
//
// # Promises
//
//  1. An index starts at most once under a lease, and its end is reported once: as finished,
//     returned or preempted. A grant that names it again changes nothing until that report is
//     acknowledged or, if it was returned or preempted, until a Hello no longer holds it.
//  2. Reports have consecutive numbers and are sent in that order, in every session, until they
//     are acknowledged. The coordinator ignores duplicates.
//  3. A Hello lists every index in one set only: unfinished, or finished with a report to follow.
//  4. Leases are ready by priority, then by the smaller number; within a lease the smaller index
//     starts first. With Lease.StartsInGrantOrder, that holds within each grant.
//  5. No task starts when the coordinator may have given it to another worker: see startDeadline.
//  6. The records of a map's task are reported before or with its end, and a Hello holds the task
//     until they are acknowledged. For that it may be reported as preempted again: see holdForRecords.
//  7. Leases that were granted for one slot (Grant.slot) run one at a time, in the order of their grants.
//     So they never use more than the room, and the quota, of the first.
//  8. A lease uses at most Grant.parallel slots. Tasks that share a process count as one: see StartOverlapping.
//
// # When a report is due
//
// A report costs the coordinator a durable batch. One is due at once when a task has failed, a
// lease is done and none is queued for its slot, indexes were handed back, or the waiting tasks will
// last less than 20 ms (a quarter of the interval, if that is more) and the lease is not patient
// (isPatient in lease.go). Otherwise it is due when none is
// unacknowledged and the last one is as old as the interval, or when the oldest news is.
// The coordinator sets the interval, see scheduler.ReportEvery; until then it is 10 ms. Without a session
// reports are due ten times a second, for the disk. `started` names only tasks that still run when the
// report is cut.
//
// # Cost
//
// Start and Finish allocate nothing in the steady state: the driver owns the Task, and results
// go straight into the columns of the next report, whose memory is reused once it is acknowledged.
package core
