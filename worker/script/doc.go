// SPDX-License-Identifier: Apache-2.0

// Package script says how the `run` text of a job is started.
//
// A shell gets the text as an argument, with the values of the task in it; if that is too long for the
// kernel, it reads a file of the task's own. The shell is /bin/sh, or bash for a text that needs it. Any other interpreter,
// named by a `#!` line, reads it from a file, which is the same for all tasks. That file lies in
// the task's working directory where it can, because programs look for files beside themselves.
package script
