// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package stage

import "os"

// cloneFile is not supported here; the caller copies the file.
func cloneFile(_, _ *os.File) bool { return false }
