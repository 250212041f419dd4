// SPDX-License-Identifier: Apache-2.0

// Package trialfiles finds the trials whose results are spoiled through a file. A trial is a point of a sweep with all its
// ranks, or a task of an array. It is spoiled if it has loaded what another trial has saved as its own work, or if it
// has gone on from an old save that other trials use too.
//
// It takes two steps, since no worker sees all trials. When a process has ended, its worker describes what it did with
// each file as a [Use], and reports those that matter. The leader's [Judge] compares them.
//
// A verdict fails a task, so it needs all of this: two trials use one path, one saves there, and the other has loaded
// a version that is not certainly its own. Trials that overwrite a file in turn, or never load it, spoil no score. What a
// program did often fits two stories: one that finds no file, writes it and loads it next time has a cache, or resumes.
// The [Role] that the file's name suggests tells those apart, and in doubt nothing fails. So an old save that is only
// loaded counts as an input, unless the job has `checkpoint`.
//
// Nothing here does I/O. A Judge is not safe for concurrent use.
package trialfiles
