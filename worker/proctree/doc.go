// SPDX-License-Identifier: Apache-2.0

// Package proctree finds the processes that belong to a task, in /proc. They are its first process, the
// descendants of that, and all in its session or process group, which a child keeps when its parent has
// ended. Without /proc it finds none.
//
// All processes of the machine are read, some 10 µs each, which costs the same for one task as for a
// hundred. Walking down from each task instead would need a file for each of its threads.
//
// [PlanStop] decides which of them get a stop signal first, so that a program can save while its data loaders and
// the readers of its output live.
//
// A [Table] is for one goroutine at a time.
package proctree
