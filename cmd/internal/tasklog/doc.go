// SPDX-License-Identifier: Apache-2.0

// Package tasklog prints the output of many tasks on one pair of streams.
//
// [Lines] and [RankLines] put a task's index or rank before each line, and never let two tasks
// share a line. Neither is safe for concurrent use. A [Follower] prints the tasks of a job while
// they run, and does not repeat output after a reconnect.
package tasklog
