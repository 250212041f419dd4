// SPDX-License-Identifier: Apache-2.0

// Package vfork starts a process that makes a list of system calls, of which the last is execve. It is
// the part of the runner's start of a task that cannot be written in Go, and exists for Linux on amd64.
//
// syscall.ForkExec (Go 1.26, syscall/exec_linux.go) makes some 60 more system calls in the child, to reset
// each signal handler, and a pipe for the error of exec. Here the kernel resets the handlers, and the
// error is left in the memory that parent and child share.
//
// The package must import nothing that imports syscall: see [InitialFileLimit].
package vfork
