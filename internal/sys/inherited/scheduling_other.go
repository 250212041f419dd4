// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package inherited

import "syscall"

func readNiceness() int {
	niceness, _ := syscall.Getpriority(syscall.PRIO_PROCESS, 0) // it cannot fail for this process
	return niceness
}

// readCPUs returns nil: macOS does not bind processes to CPUs.
func readCPUs() []int { return nil }
