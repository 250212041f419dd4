// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"fmt"

	"github.com/volley-batch/volley/internal/data/destination"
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
