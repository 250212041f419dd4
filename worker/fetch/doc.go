// SPDX-License-Identifier: Apache-2.0

// Package fetch gives the tasks of a map over objects in S3, or over files that were sent, local files. It does
// the same for the files that the cells of a table name, of which a record may have several.
//
// A task has a [Claim] on its records. It waits for those that it needs now, and releases those that it has
// done. Meanwhile the rest of the claim, and the records of tasks that start next ([Job.Expect]), are
// downloaded ahead of use. A file is removed when nobody claims or expects its record; small ones that were
// released wait for a few more, or for the end of a claim.
//
// The disk holds what tasks are waiting for or working on, and beyond that at most [Limits] for all jobs
// together. Once tasks release records as they go, fewer are fetched for those that have not started.
//
// A file has the folders and name of its key, in a directory of its own below that of the [Store]. A sandbox shows
// a task only [Job.Dir]. Without one, tasks cannot list those directories or guess their names. After a crash the names are
// the same for the next agent. [Open] removes what was left, except for jobs whose tasks still run.
// Of those, [Job.RemoveUnclaimed] keeps only the files of the adopted tasks.
// A process never gets a directory that another has changed, or that an earlier agent has left.
// Files that are far ahead of use get their directories only in [Claim.Await].
//
// Everything is safe for concurrent use. Only Open, NewJob, Claim.Await, Claim.TakeLostOutput and the Close
// methods of Store and Job block; the others may be called under the agent's lock.
package fetch
