// SPDX-License-Identifier: Apache-2.0

// Package earlystop applies the stop rules of jobs (package stoprule) to their running tasks, beside the engine
// (judgeAll in judge.go).
//
// Only its verdicts are journaled. Its tables are made from histories, so a new leader makes them again: from the
// results of the tasks that have ended, and from what workers send when they connect. Each running task is then
// compared once more at its last rung.
package earlystop
