// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/sys/clock"
)

const (
	// restoredFile, in the data directory, is empty. Its time is that of the last restore.
	restoredFile = "restored"
	// restoreGrace is how long an operator has to notice that a newer backup should have been restored.
	restoreGrace = 24 * time.Hour
)

// MarkRestored has the coordinator of a data directory keep, for a day, the files, logs and checkpoints of the jobs
// that its restored journal does not know.
func MarkRestored(dataDir string) error {
	return atomicfile.Write(filepath.Join(dataDir, restoredFile), nil, 0o600)
}

// afterRestoreGrace calls collect when that day has passed, unless ctx ends first.
func afterRestoreGrace(ctx context.Context, dataDir string, collect func()) {
	if info, err := os.Stat(filepath.Join(dataDir, restoredFile)); err == nil {
		if err := clock.Sleep(ctx, restoreGrace-max(0, time.Since(info.ModTime()))); err != nil {
			return
		}
	}
	collect()
}
