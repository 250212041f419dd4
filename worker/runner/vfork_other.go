// SPDX-License-Identifier: Apache-2.0

//go:build !linux || !amd64

package runner

import "syscall"

func startProcess(path string, args []string, attr *syscall.ProcAttr) (int, error) {
	return syscall.ForkExec(path, args, attr)
}

// StartInNamespaces needs package vfork, which this platform lacks.
func StartInNamespaces(*Namespaces, string, []string, *syscall.ProcAttr) (int, error) {
	return 0, ErrNoNamespaces
}

func holdCPU() bool { return false }

// LeaveCPU does nothing: on this platform no thread stays on a CPU.
func LeaveCPU() {}
