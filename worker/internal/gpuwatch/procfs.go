// SPDX-License-Identifier: Apache-2.0

package gpuwatch

import (
	"bufio"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/gpulib"
	"github.com/volley-batch/volley/worker/proctree"
)

// readLoadedBytes adds up the memory of a process and all that it has read and written. A download shows only as writes.
func readLoadedBytes(proc string, p *proctree.Process) uint64 {
	var read, written uint64
	text, _ := os.ReadFile(fmt.Sprintf("%s/%d/io", proc, p.PID)) // without it, memory alone counts
	_, _ = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", &read, &written)
	return p.Pages*uint64(os.Getpagesize()) + read + written
}

// readMappedLibraries returns the GPU libraries of a process, with folders that lead into its image if it has one.
func readMappedLibraries(proc string, pid int) (found []gpulib.Library) {
	f, err := os.Open(fmt.Sprintf("%s/%d/maps", proc, pid))
	if err != nil {
		return nil
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		_, file, _ := strings.Cut(lines.Text(), " /")
		lib := gpulib.OfMappedFile(file)
		if lib.Name == "" || slices.ContainsFunc(found, func(other gpulib.Library) bool { return other.Name == lib.Name }) {
			continue
		}
		if lib.Dir != "" {
			lib.Dir = fmt.Sprintf("%s/%d/root/%s", proc, pid, lib.Dir)
		}
		found = append(found, lib)
	}
	return found
}
