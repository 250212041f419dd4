// SPDX-License-Identifier: Apache-2.0

// Package taskfile opens and removes files in the directory of a task, which
// the task may have rearranged.
//
// A task that starts in a subdirectory of its own directory can replace that
// with a link. A worker with more rights than the task must not follow it.
// Calls block on the disk, and may run concurrently.
package taskfile
