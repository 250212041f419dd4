// SPDX-License-Identifier: Apache-2.0

package filewriters

import "os"

// Exist cannot be determined on macOS, where only changes show that a file is being written.
func Exist(*os.File) bool { return false }
