// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package blob

import (
	"os"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// createScratchFile returns a file without a name.
func createScratchFile(dir string) (*os.File, error) {
	f, err := os.CreateTemp(dir, atomicfile.Prefix)
	if err == nil {
		os.Remove(f.Name()) // or the next Open does
	}
	return f, err
}
