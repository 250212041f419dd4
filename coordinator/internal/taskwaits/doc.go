// SPDX-License-Identifier: Apache-2.0

// Package taskwaits knows for what tasks wait that have reached a worker: a store, a disk, the end of a pause.
// Job.waits, `volley why`, start estimates and `stuck` notifications all read it (OfJob in registry.go).
// It also keeps workers' warnings about running tasks, which come in the same message.
//
// A [Registry] joins what the connected workers report with the postponed tasks of the state. Nothing of it is
// journaled: workers report again after a Hello. It is safe for concurrent use and never blocks, so it may be
// read in a view.
//
// Its [Silences] do the same for the tasks that show no progress.
package taskwaits
