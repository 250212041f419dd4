// SPDX-License-Identifier: Apache-2.0

// Package delivery puts the files that tasks have written into the user's project, and remembers which files it has put
// there. docs/reference/files.md says what users may expect.
//
// # The way of a file
//
// With JobSpec.keeps_written, a worker stores the new and changed files of a task's copy of the project as outputs of that
// task (package outputfiles). Later steps of a flow get them from the coordinator (package flows). A command lists them when
// the job has ended, and gives those with only one version to [Deliver] (package download).
//
// Delivered files have the time of their delivery. If a finished job gets the setting later, the files that its tasks
// have left are taken. A task runs again only if those are gone, or if it is a shard or a rank that has left some.
//
// # The ledger
//
// A [Ledger] has the digests of what the jobs of one name and folder have delivered. It lies in the nearest .volley and has
// only relative paths, so it moves with the project. If it is lost, every file counts as the user's, which is the safe side.
// Sweeps that share their trials under several names share one ledger: see [ReadSharedLedger].
//
// The loader of job files asks it about each file. One that is as it was delivered is left out. The exception is a file that
// tasks got and have rewritten, as `sed -i` does, or that they append to. They still need it, so it is sent. Provenance.delivered
// then says that its change does not count against the last job, and only against that one.
//
// # Invariants
//
//   - Nothing is deleted. A file is replaced by one rename, and is set aside before that unless the job alone has made it,
//     or has delivered and then continued it.
//   - The ledger names a content before the project has it. So after a kill no delivered file is taken for the user's.
//   - Nothing is written outside the project, or into .git and .volley, whatever names and links there are.
//   - The deliveries of one .volley take turns.
package delivery
