// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package destination

import (
	"io"
)

func writeUnnamed(string, Options, func(io.Writer) error) (supported bool, _ error) {
	return false, nil
}
