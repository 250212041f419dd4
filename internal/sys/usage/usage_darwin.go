// SPDX-License-Identifier: Apache-2.0

package usage

import "syscall"

// readMemory sets only the peak, which darwin reports in bytes.
func (u *Usage) readMemory() {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err == nil {
		u.PeakRSS = r.Maxrss
	}
}
