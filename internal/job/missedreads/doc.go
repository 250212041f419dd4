// SPDX-License-Identifier: Apache-2.0

// Package missedreads compares what the tasks of a job have looked for with the project on this machine, and says what
// to add to `inputs`.
//
// It reads the paths that a spec and its tasks name, and blocks on the disk. So only a process of the job's own user may
// call it: a command, or the coordinator that is embedded in one. A shared coordinator would give away the names of its
// own files. Where the project is not found, no file counts as missed.
package missedreads
