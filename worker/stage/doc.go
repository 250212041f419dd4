// SPDX-License-Identifier: Apache-2.0

// Package stage stores the input files of jobs on a worker, by the digest of their content, and lays them
// out in the working directories of tasks as they were in the project: real files, with their modes,
// that a task may change.
//
// # Store
//
// A file is fetched once however many jobs and tasks use it. Fetch blocks until it is complete and
// verified; concurrent callers share one transfer. A file gets its name by an atomic rename and never
// changes afterwards. Files are not synced: one is verified again at its first use after a reboot, and if its
// mode or time shows that a task has written to it.
//
// The directory of a launched worker ends with the worker. After Store.KeepIn, content goes into the user's cache on
// the host instead, and into the store's directory only if that cache is full or broken.
//
// An archive is unpacked once, during the download, for all tasks and users of the node: a virtual
// environment has ten thousand files that nobody changes. Tasks get one link to it. Hard-linking each
// file would cost a slot a second, and a change to one would show in all slots.
//
// The files of a job that has ended stay for the next one, until a Sweep. So an edit costs the transfer of one file.
//
// A worker in the process of its coordinator fetches no file of a project: slots copy from [LocalBlobs]. Only what tasks
// use at a path of its own comes into the store, without a transfer: archives, large files and the data of maps.
//
// Methods may be called concurrently.
//
// # Trees
//
// The files are copied once for each slot of the worker, not for each task. A Tree passes from task to
// task by a rename. inotify reports what the last task has changed, under whatever name; for most tasks
// that is one empty read. What a task has created or changed is moved to the task's own directory, and
// what it has changed or removed is put back.
//
// So a project of 200 files costs a task no more than a single file. Mounting an overlay for each task is
// far slower, and needs root or a user namespace, which a thread of a Go process cannot enter. Without
// inotify (the user has too many watches) each file is checked after each task. If the kernel has dropped
// events or a directory was replaced, the tree is created again.
//
// On a network file system, inotify misses what a task does from another machine. So each directory is also listed once
// after each task, which costs NFS about two calls (touchDifferences in tree.go).
//
// From one job to the next, Tree.Update changes the files that differ in content, mode or time, and no others.
//
// Files share their blocks with the store where the file system can (XFS, Btrfs). Those above
// 64 MiB are links into the store, to be read only.
//
// Files keep their modification times, to the millisecond: see setFileTimes. Compiled Python modules
// (__pycache__) stay in the tree until the content of any file changes, and are no result.
package stage
