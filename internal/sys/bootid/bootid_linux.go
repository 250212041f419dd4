// SPDX-License-Identifier: Apache-2.0

package bootid

import (
	"os"
	"strings"
)

// Read returns the boot id, a UUID. It is empty if the system does not tell it.
func Read() string {
	b, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(b))
}
