// SPDX-License-Identifier: Apache-2.0

// Package trialfiles decides whether trials may have spoiled each other through a file: several points have written one
// path, or all have begun with a save that was there before the job. A trial is a point of a sweep with all its ranks, a
// task of an array, or a whole multi-node job.
//
// It takes two steps, since no worker sees all trials. When a process has ended, its worker describes what it did with
// each file as a [Use], and [WriteNote] and [StartNote] turn that into notes. These are entries of the job's
// volleyv1.Reads under names that no lookup of a path finds. So they add up over tasks and nodes, reach a sweep from the
// jobs of its points, and stay with results that are reused. A note has the stamp of its trial, and that of a sum is
// reads.Varies if two trials are in it. [Warnings] then judges the sums.
//
// What a program did often fits two stories. One that finds no file, writes it and loads it next time has a cache, or
// resumes. The rules go by what was seen as far as that tells, and then by the [Role] that the file's name suggests.
//
// All is pure, and safe for concurrent use.
package trialfiles
