// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

func TestOptionsOfDevice(t *testing.T) {
	t.Parallel()
	const mountinfo = "25 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw\n\n" +
		"61 25 0:52 / /home rw,relatime shared:30 - nfs4 files:/home rw,vers=4.2,hard\n" +
		"62 25 0:5 / /mnt/my\\040data rw - nfs files:/data rw,vers=3,soft\n"
	for device, want := range map[uint64][]string{
		unix.Mkdev(0, 52): {"rw", "vers=4.2", "hard"},
		unix.Mkdev(0, 5):  {"rw", "vers=3", "soft"},
		unix.Mkdev(9, 9):  nil,
	} {
		if diff := cmp.Diff(want, optionsOfDevice(mountinfo, device)); diff != "" {
			t.Errorf("device %d: %s", device, diff)
		}
	}
}
