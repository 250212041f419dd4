// SPDX-License-Identifier: Apache-2.0

// Package workdir makes and removes the working directories of tasks.
//
// The directory of an attempt is ROOT/JOB/INDEX.ATTEMPT. Large arrays have a level of INDEX/1000
// before it, and an attempt that runs a second time gets a number after it. The directory is
// removed when the task leaves nothing in it, and so are its parents when they are empty. Package provenance
// reads these paths, and the stable ones, to find the project of a job that a task submits.
//
// Each slot of the worker has a [Slot], which only the slot's goroutine calls. Slots share a
// root. A Slot passes one directory, with the job's files in it, from task to task by
// renaming it, as long as the tasks leave it unchanged. From one job with a single task to the
// next, it renames the job's directory instead, on Linux. If the file system cannot rename without
// replacing, as NFS cannot, the new name is claimed first (orClaim in rename.go).
//
// The files also stay for the slot's next job, if the same user has submitted it. Then only those that differ are
// changed. Another user's job, or one whose user the coordinator does not name, gets a new copy.
//
// # Stable paths
//
// Programs store the resolved path of their folder in their checkpoints. So while a task with checkpoints runs, its
// directory is at ROOT/0/JOB/INDEX.RANK, named after the task that began the training, and its home, the path above, is
// a link. Afterwards the two change places. A bind mount would need privileges, and programs see through a link. So all
// attempts have one path (see stable_path.go), and an unchanged program resumes from the save that package resumeargs
// chooses.
package workdir
