// SPDX-License-Identifier: Apache-2.0

// Package taskdir lets users into the directories of their tasks, for `volley shell` and `volley get`.
//
// A worker writes a [Note] about each process that runs for a while or fails. [Visit] runs in a process of the
// user's own, and needs only those notes and the directories. For users without a login, the worker itself calls
// [RestoreDir]. When a launched worker ends, [Keep] moves both out of its
// data directory. Notes are not synced, and have only the names of secrets and of a login's variables.
package taskdir
