// SPDX-License-Identifier: Apache-2.0

package vfork

// Call is a system call of the child. What its arguments point to must be on the heap, where it does not move.
type Call struct {
	Number uintptr
	Args   [4]uintptr
	// Want is the result with which the child goes on.
	Want uintptr
}

// CloneArgs is the first version of struct clone_args of clone3(2).
type CloneArgs struct {
	Flags, PidFD, ChildTID, ParentTID, ExitSignal, Stack, StackSize, TLS uint64
}

// Start calls clone3, whose flags must include CLONE_VM, CLONE_VFORK and CLONE_CLEAR_SIGHAND, and returns when the
// child has called execve with success or is exiting. pid is minus errno if there is no child. If a call
// has an unwanted result, the child exits; failed is then true, and result is that result.
//
//go:noescape
func Start(args *CloneArgs, calls []Call) (pid int, failed bool, result int)

// InitialFileLimit is the soft and hard RLIMIT_NOFILE with which this process was started. Package syscall
// raises the soft limit when it is initialized, and keeps the old one to itself. This package is initialized
// before it, as its import path sorts first (https://go.dev/ref/spec#Program_initialization, Go 1.21).
var InitialFileLimit = readFileLimit()

func readFileLimit() (limit [2]uint64) {
	getFileLimit(&limit)
	return limit
}

//go:noescape
func getFileLimit(limit *[2]uint64)
