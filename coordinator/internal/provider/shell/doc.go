// SPDX-License-Identifier: Apache-2.0

// Package shell has what the providers share that run programs and write shell scripts.
//
// Run blocks until the program has exited or its context ends. Tokens travel on standard input, because every user
// of a machine can read command lines.
package shell
