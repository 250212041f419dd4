// SPDX-License-Identifier: Apache-2.0

// Package outputfiles saves the outputs of tasks and records: it finds them in a working directory, stores their
// content with the coordinator, and copies them to the job's `to`.
//
// The leader keeps the content as blobs, or in its store with package outputstore. The list of the files stands before
// the result or row (Prepend in internal/data/filelist/filelist.go), where the collector of blobs reads it
// (AddOutputFiles in coordinator/internal/jobresults/output_files.go).
//
// A worker hashes an output once. Beside its coordinator it copies the file into the store while it does, and otherwise it
// sends the file afterwards. The task's own file never becomes a blob, since a process that the task has left may still
// write to it. The small files of a result are stored together, with one wait for the disk.
//
// Storing waits for a coordinator that is away or full, so that no work is lost. A copy that fails is only a warning:
// the content is safe by then, and a client can copy it.
//
// The limits of a result are checked before any file is read. [ListSoFar] finds the outputs of a running task, for its
// checkpoints.
//
// [Written] finds the outputs of a job that names none: what a task has created or changed, without caches. Whatever is
// wrong with such a file is a warning, and never fails its task.
//
// A [Part] of a table that tasks write goes to the table's folder, and to the coordinator only from a node that cannot
// write there. Once it is staged ([Part.Stage]), only its receipt is journaled, so bulk rows stay out of the
// coordinator: see internal/data/rows/receipt.go. A companion task then moves the part into the table (updateTable in
// internal/data/tablefolder/publisher.go).
//
// A worker may be root. So files are read and written as the task's user, and no link is followed out of the task's
// directory.
package outputfiles
