// SPDX-License-Identifier: Apache-2.0

// Package outputfiles saves the outputs of tasks and records: it finds them in a working directory, stores their
// content with the coordinator, and copies them to the job's `to`.
//
// Storing waits for a coordinator that is away or full, so that no work is lost. A copy that fails is only a warning:
// the content is safe by then, and a client can copy it.
//
// The limits of a result are checked before any file is read. [ListSoFar] finds the outputs of a running task, for its
// checkpoints.
//
// A [Part] of a table that tasks write goes to the table's folder, and to the coordinator only from a node that cannot
// write there.
//
// A worker may be root. So files are read and written as the task's user, and no link is followed out of the task's
// directory.
package outputfiles
