// SPDX-License-Identifier: Apache-2.0

// Package starttime estimates when the next task of a waiting job starts, as a median and a bound that
// holds 9 times out of 10. Nothing that the coordinator decides depends on it.
//
// [Capture] copies a [Model] from the state: the nodes that the job could use, what runs there, who
// waits, and what was submitted lately. That is the only part for the engine's goroutine, and its cost is
// bounded whatever waits. [Model.Estimate] then plays the future some dozens of times, with random
// durations and arrivals and a simplified fair order, and reads the range off the starts. The same
// state gives the same range. A [Cache] bounds how much of that is done for callers who keep asking.
//
// # Durations
//
// The tasks of a job are expected to take as long as those of it that have ended, else as its
// `estimate` says, else as those of recent jobs like it. A task that is overdue is expected to go on in
// proportion to its age. If the start mostly depends on tasks for which there is none of these, there is
// no estimate.
//
// # What the model leaves out
//
// It has no preemption, drains or backfill, no day and night, and no nodes that come or go. Work ahead is
// assumed to need the job's nodes even if it could run elsewhere, which errs towards a later start. Of a
// large cluster it has a sample. A waiting multi-node job counts as so many separate tasks, and gets no
// estimate here: the scheduler has its reservation.
//
// TestCoverage compares the ranges with the true starts in package sharesim.
package starttime
