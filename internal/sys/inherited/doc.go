// SPDX-License-Identifier: Apache-2.0

// Package inherited describes what a process passes on to those that it starts, beside variables and files: its
// niceness, CPUs, umask, user and limits.
//
// The tasks of one command may be started by the process of another. That process records its [Settings] in a file,
// so that the first command can tell its user where they differ from its own. Nothing here is synced to disk.
package inherited
