// SPDX-License-Identifier: Apache-2.0

// Package taskdisk measures what running tasks have written to the worker's disk. It kills a task that exceeds its
// limit, says who has filled the disk, and deletes the largest files of that task if it fails (see leftovers.go).
//
// File systems with quotas are rare on nodes, so files are counted. That happens only for a task with a limit, and for all
// tasks while the disk runs short. A limit can thus be exceeded by what is written between two counts, which are about a
// second apart. The free space is read more often as it shrinks, because a runaway task may delete its files the moment
// that it fails. What a count has found is remembered with each task (see blame.go).
//
// Once half of the room has gone during a job, the files and logs of whole jobs are counted too, since many tasks that
// succeed may fill a disk together (see jobs.go). The coordinator keeps such a job from filling the next node. Files in a
// `workdir` are not counted, and a worker that starts on a full disk knows no filler.
//
// A folder that ranks share counts for each of them. Nothing is deleted without a cluster, or for a map that has `outputs`
// or a warm program.
//
// A [Guard] is safe for concurrent use. Only Run, Look and DebtOf block on the disk, and End after a failure or when half
// of the room may have gone.
package taskdisk
