// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package destination

import (
	"io"
	"io/fs"
)

func writeUnnamed(string, fs.FileMode, func(io.Writer) error) (supported bool, _ error) {
	return false, nil
}
