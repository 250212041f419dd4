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
package provenance
