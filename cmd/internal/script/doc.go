// SPDX-License-Identifier: Apache-2.0

// Package script connects a command to the Python script that has started it, by JSON lines.
//
// The first line from the script is a [Call]; further ones are requests. The end of the
// lines interrupts the command, so that it also ends with a script that is killed.
//
// Each line to the script is an object with one member: "stdout" or "stderr" with text that the command prints,
// "plan" with what `volley run` is about to do, "progress" with the state of the job that it follows, "warnings" with
// each [Finding] once, "highlights" with the lines of the summary that a script prints, or one of an operation's own.
// Sending blocks while the script does not read. The package and the program are released together,
// so the lines are no stable interface.
package script
