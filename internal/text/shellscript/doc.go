// SPDX-License-Identifier: Apache-2.0

// Package shellscript makes a script for sh or bash fail when one of its commands does, and tells what it leaves in the background.
//
// # Failed commands
//
// There are two steps. [WithErrexit] puts `set -e` and a mark before the script, where they can matter. That text is stored,
// and identifies the job's results. [WithChecks] rewrites a marked script just before it starts. To a shell the mark is
// only an assignment, so a worker that does not know it still runs the script. Neither step moves a command to another line.
//
// The option pipefail would not do: many a /bin/sh lacks it, and it fails `yes | head`. Instead, each stage of a pipeline
// reports its status through one more pipe, before its own pipes are closed. So a stage that ends after its reader was cut
// short by it, whatever status it gives for that. A pipeline is left alone where the checks would change what the
// script means (needsCheck in pipeline.go).
//
// A command before `&&` becomes the last of its list, so that `set -e` holds for it, unless it is a test (questions.go).
// Where the `set -e` is not the script's own, it does not hold for a search that finds nothing, or a status that the script handles.
//
// A command in the background counts at the next bare `wait`, or at the script's end if it has ended by then. A script that
// kills processes, traps only signals or waits for single ones looks after them itself.
//
// Only the text itself is changed, with that of an inner `sh -c`, and no file that it calls. All functions are safe for concurrent use, and only
// [FindBackground] and [FindEndless] read files.
package shellscript
