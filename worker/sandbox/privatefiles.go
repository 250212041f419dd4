// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

// layoutsDir is the directory in Home that holds what tasks write in images.
const layoutsDir = "containers"

// slotTmpLink leads to the temporary directory of a slot, whose name may have another number, and an account's id.
func slotTmpLink(home string, slot int) string {
	return filepath.Join(home, "tmp", "slot-"+strconv.Itoa(slot))
}

// FindPrivateFiles returns the directory below Options.Home that holds the /tmp of a task, and in an image also what
// else it writes; empty: it has none. The sandbox may belong to another process, so the directories of ranks and images
// are recognized through the task's pid. With 0, the answer is that of the slot.
func FindPrivateFiles(home string, slot, pid int) string {
	ofSlot, _ := os.Readlink(slotTmpLink(home, slot))
	seen, err := os.Stat(fmt.Sprintf("/proc/%d/root/tmp", pid))
	isSeen := func(dir string) bool {
		info, err := os.Stat(dir)
		return err == nil && os.SameFile(info, seen)
	}
	if err != nil || isSeen(ofSlot) || isSeen("/tmp") {
		return ofSlot
	}
	for parent, tmp := range map[string]string{"tmp": ".", layoutsDir: "tmp"} {
		entries, _ := os.ReadDir(filepath.Join(home, parent)) // there may be none
		for _, entry := range entries {
			if dir := filepath.Join(home, parent, entry.Name()); entry.IsDir() && isSeen(filepath.Join(dir, tmp)) {
				return dir
			}
		}
	}
	return ofSlot
}
