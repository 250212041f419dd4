// SPDX-License-Identifier: Apache-2.0

// Package filesweep removes the inputs and outputs of deleted and aged jobs within seconds, from all coordinators and
// from the store. Only the leader does.
//
// A file that no job refers to may be garbage, or on its way to a job. The hourly collection tells them apart by age.
// A [Sweeper] instead removes only files that it has seen with a job, and spares those that are claimed:
//
//   - by a user who has uploaded or asked for them, until that user's submit or for ten minutes;
//   - by a job whose task has stored them, until the job ends;
//   - by a call that is about to write to the journal, or writes a backup: the sweep waits for it and looks again.
//
// Claims are in memory. A new leader does not know what running tasks have stored before, and an old worker does not
// say for which job it stores. While such a job has tasks on nodes, all files that are newer than the job stay.
// Whatever a Sweeper misses, the hourly collection removes.
//
// Everything is safe for concurrent use. Only Sweeper.Sweep and Sweeper.Close block.
package filesweep
