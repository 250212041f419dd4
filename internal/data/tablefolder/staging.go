// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const (
	stagingFolder = receiptFolder + "/staged"
	markerSuffix  = ".marker"
)

// folderIDPattern is the time of a submit in Unix milliseconds, and a random text.
var folderIDPattern = lazyregexp.New(`^\d+-[A-Z2-7]{16}$`)

// StagedPath is where a task's part waits until its receipts are journaled. No reader of the table finds it there.
func StagedPath(to string, job, part uint64) string {
	return destination.Join(to, fmt.Sprintf("%s/%d-%020d.staged", stagingFolder, job, part))
}

// HasMarker reports whether this process sees the very folder that got the id, and not one with the same path.
func HasMarker(ctx context.Context, to, folderID string) bool {
	if !folderIDPattern.MatchString(folderID) {
		return false
	}
	marker, err := destination.Open(ctx, markerPath(to, folderID))
	if err != nil {
		return false
	}
	return marker.Close() == nil
}

func markerPath(to, folderID string) string {
	return destination.Join(to, receiptFolder+"/"+folderID+markerSuffix)
}

// abandonedWrites returns the temporary files that killed processes have left in a staging folder on a file server.
func abandonedWrites(to string) (paths []string) {
	const longestSilence = time.Hour
	if destination.IsURL(to) {
		return nil
	}
	dir := destination.Join(to, stagingFolder)
	entries, _ := os.ReadDir(dir) // the table is right with them
	for _, e := range entries {
		if info, err := e.Info(); err == nil && atomicfile.IsTemporary(e.Name()) && time.Since(info.ModTime()) > longestSilence {
			paths = append(paths, destination.Join(dir, e.Name()))
		}
	}
	return paths
}

// LockFolder waits until no other process has this lock, so that two commands that follow one job publish in turn.
// Where there are no locks, the second may fail instead.
func LockFolder(to string) (unlock func()) {
	dir, err := os.Open(destination.Join(to, receiptFolder))
	if err != nil {
		return func() {}
	}
	_ = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX)
	return func() { dir.Close() }
}
