// SPDX-License-Identifier: Apache-2.0

// Package points computes what the indexes of a job stand for: parameters or records, and their
// identities. The state stores only the spec, because a job may have more points than fit in memory.
//
// Identities decide what counts as done before, also for jobs of earlier releases, so they must not
// change for a spec that worked.
//
// [Points] may enumerate a space for seconds and read files, so they are never made or used in a view.
// They belong to one goroutine, which closes them. [Cache] is safe for concurrent use, and gives each
// caller a copy. It goes by job number, and must be cleared when the state is replaced.
package points
