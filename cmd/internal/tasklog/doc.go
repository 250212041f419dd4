// SPDX-License-Identifier: Apache-2.0

// Package tasklog prints the output of many tasks on one pair of streams.
//
// [Lines] and [RankLines] put a task's index or rank before each line, and never let two tasks
// share a line. Neither is safe for concurrent use. A [Follower] prints the tasks of a job while
// they run, and does not repeat output after a reconnect.
//
// An [OrderedPrinter] is for pipes: it prints the last attempt of each task unchanged, one task after another. Output
// waits for its turn on the node that has it, so neither a slow task nor a slow reader takes memory, and a slow reader
// does not slow the job. In a job without retries, the task whose turn it is gets printed while it runs.
package tasklog
