// SPDX-License-Identifier: Apache-2.0

package nemesis

import "golang.org/x/sys/unix"

// now is the boot clock in nanoseconds. All processes of a machine share it, so
// that what they write down has one order.
func now() int64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		panic(err) // every Linux has it
	}
	return t.Nano()
}
