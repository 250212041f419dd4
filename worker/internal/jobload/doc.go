// SPDX-License-Identifier: Apache-2.0

// Package jobload measures what the processes of a job use together, for the coordinator's choice of how many run
// (coordinator/internal/pacer).
//
// CPU time is read from /proc while a process runs, and from its result when it has ended, so that short commands
// count too. The worker's own CPU time is divided among the jobs by their calls, since it carries each of them.
// Without /proc a warm program is not measured at all.
//
// Nothing here is safe for concurrent use.
package jobload
