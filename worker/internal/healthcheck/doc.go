// SPDX-License-Identifier: Apache-2.0

// Package healthcheck runs the command with which an operator decides whether a node is well.
//
// The command runs in /bin/sh with the worker's rights and variables, in a process group that is killed when it ends. It has
// failed if its exit status is not 0, or if it passes its time limit. One that cannot be killed, as on a dead disk, keeps
// the node closed, and no second one starts beside it. [Checker.Run] and [Checker.Recheck] block, but never on such a command.
package healthcheck
