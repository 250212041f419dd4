// SPDX-License-Identifier: Apache-2.0

// Package provenance looks at what the results of a job come from, on the machine that submits it:
// the state of a path ([Observe]) and the project ([Projects]). It also has the two rules that client,
// coordinator and worker must share: which paths are ignored, and which jobs are of one project.
//
// It records and does not judge. Whether a change was the job's own writing is decided in
// coordinator/internal/reuse, which knows when the job ran.
//
// The times are those of the inode (birth and last change), because programs set modification times:
// `cp -p` and `tar` make a new file look old. Digests use modification times, so that a folder that
// was restored is the same again.
//
// # Jobs that tasks submit
//
// Such a job comes from the task's copy of a project, whose path has the number of the task's job. [HomeFinder] follows
// that to the user's folder. Nothing is stored for it, so the jobs of every version are treated alike. Only finished
// results and tables are shared in this way: a live job or a flow stays with the task that has submitted it.
package provenance
