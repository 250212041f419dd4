// SPDX-License-Identifier: Apache-2.0

package detached

import (
	"crypto/rand"
	"os"
	"path/filepath"
)

// diskReserveBytes is enough for the small files that a server writes when it starts.
const diskReserveBytes = 256 << 10

// releaseDiskReserve lets a server start on a full disk, so that its results can still be fetched and its jobs removed.
// restore sets the space aside again, as far as there is any.
func releaseDiskReserve(stateDir string) (restore func()) {
	path := filepath.Join(stateDir, "disk-reserve")
	os.Remove(path)
	return func() {
		filler := make([]byte, diskReserveBytes)
		_, _ = rand.Read(filler) // a file system may compress zeros
		_ = os.WriteFile(path, filler, 0o600)
	}
}
