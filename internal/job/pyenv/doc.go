// SPDX-License-Identifier: Apache-2.0

// Package pyenv describes the Python environment of a job on the submitter's machine, so that package envbuild can
// build it on a node. It resolves no versions: it lists what is installed, or passes on what a file asks for.
//
// A recipe holds no path of this machine and no password. The local files that it needs become its own files, and
// passwords become variables of the [Settings], which travel as a secret.
//
// Calls block on the disk and on the interpreter.
package pyenv
