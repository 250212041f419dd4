// SPDX-License-Identifier: Apache-2.0

package main

import "golang.org/x/sys/unix"

// hasFanotify reports whether a worker can tell its own opens from those of tasks.
func hasFanotify() bool {
	fd, err := unix.FanotifyInit(unix.FAN_CLOEXEC|unix.FAN_REPORT_DFID_NAME, unix.O_RDONLY)
	if err != nil {
		return false
	}
	_ = unix.Close(fd) // nothing was written
	return true
}
