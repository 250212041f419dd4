// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package stage

import "os"

// copyInKernel is not supported here; the caller copies the content.
func copyInKernel(*os.File, Section) int64 { return 0 }
