// SPDX-License-Identifier: Apache-2.0

package checkpoint

import "os"

// isOpenForWriting cannot be determined on macOS, where only changes show that a file is being written.
func isOpenForWriting(*os.Root, string) (bool, error) { return false, nil }
