// SPDX-License-Identifier: Apache-2.0

//go:build linux || darwin

package clock

import "golang.org/x/sys/unix"

func now() Moment {
	var ts unix.Timespec
	if err := unix.ClockGettime(clockID, &ts); err != nil {
		return fallback() // a seccomp filter refuses every call, so the two clocks never mix
	}
	return Moment(ts.Nano())
}
