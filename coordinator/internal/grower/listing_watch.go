// SPDX-License-Identifier: Apache-2.0

package grower

import (
	"context"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/sys/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// listingPatience is how long a listing may find no further unit. In that time it passes some 10⁸ keys that do not match.
const listingPatience = time.Hour

const reasonListingStopped = "Its script has stopped listing the source: run that again"

// watchListing ends a job whose script has gone before the listing of its source was complete. The tasks that it has
// are done first.
func watchListing(ctx context.Context, eng request.Engine, id uint64) {
	for known := -1; ; {
		isAbandoned := false
		err := request.ViewJobByNumber(ctx, eng, id, func(_ *state.State, j *state.Job) {
			counts := j.Counts()
			hasNoWork := counts.GetSucceeded()+counts.GetFailed() == j.Size
			isAbandoned = state.LacksUnits(j) && hasNoWork && len(state.GainedUnits(j)) == known
			known = len(state.GainedUnits(j))
		})
		if err == nil && isAbandoned {
			op := &journalv1.Cancel{Job: id, Reason: reasonListingStopped, KeepReasons: true}
			_, _ = eng.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: op}}) // tried again next time
		}
		if clock.Sleep(ctx, listingPatience) != nil {
			return
		}
	}
}
