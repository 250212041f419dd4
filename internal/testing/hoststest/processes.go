// SPDX-License-Identifier: Apache-2.0

package hoststest

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Processes returns the command lines that contain a text, by process id. Linux only.
func Processes(text string) map[int]string {
	found := map[int]string{}
	paths, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is valid
	for _, path := range paths {
		data, _ := os.ReadFile(path) // it may have ended
		if line := strings.ReplaceAll(string(data), "\x00", " "); strings.Contains(line, text) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			found[pid] = line
		}
	}
	return found
}
