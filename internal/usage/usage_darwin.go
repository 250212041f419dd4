// SPDX-License-Identifier: Apache-2.0

package usage

import "syscall"

// readMemory knows the peak only, which is in bytes on this system.
func (u *Usage) readMemory() {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err == nil {
		u.PeakRSS = r.Maxrss
	}
}
