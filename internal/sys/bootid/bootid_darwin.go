// SPDX-License-Identifier: Apache-2.0

package bootid

import "golang.org/x/sys/unix"

// Read returns the boot id, a UUID. It is empty if the system does not tell it.
func Read() string {
	id, _ := unix.Sysctl("kern.bootsessionuuid")
	return id
}
