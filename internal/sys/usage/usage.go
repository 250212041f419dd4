// SPDX-License-Identifier: Apache-2.0

package usage

import (
	"syscall"
	"time"
)

// Usage of one process.
type Usage struct {
	User, System time.Duration
	// RSS and PeakRSS are bytes of memory, now and at most.
	RSS, PeakRSS int64
	// Written counts bytes that the process caused to be written to storage.
	Written int64
}

// CPU is the time in user and system mode.
func (u Usage) CPU() time.Duration { return u.User + u.System }

// Self is what this process has used.
func Self() Usage {
	u := cpuTimes(syscall.RUSAGE_SELF)
	u.readMemory()
	return u
}

// Children returns the CPU time of child processes that have exited and been waited for, including
// their descendants. Running ones are not counted.
func Children() Usage { return cpuTimes(syscall.RUSAGE_CHILDREN) }

func cpuTimes(who int) Usage {
	var r syscall.Rusage
	if err := syscall.Getrusage(who, &r); err != nil {
		return Usage{} // cannot happen with these arguments
	}
	return Usage{User: time.Duration(r.Utime.Nano()), System: time.Duration(r.Stime.Nano())}
}
