// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"log/slog"
	"time"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/eventlog"
	"github.com/volley-batch/volley/internal/sys/clock"
)

// snapshotPoll is how often saveEventsLoop looks for a new snapshot.
const snapshotPoll = 2 * time.Second

// saveEventsLoop saves the events up to each snapshot, which a restart does not replay. It looks once more when ctx ends.
func saveEventsLoop(ctx context.Context, eng *engine.Engine, events *eventlog.Log, log *slog.Logger) {
	for more := true; more; {
		more = clock.Sleep(ctx, snapshotPoll) == nil
		if err := events.SaveUpTo(eng.Journal().Stats().SnapshotIndex); err != nil {
			log.Warn("could not save events; a restart will have only those since the last snapshot", "error", err)
		}
	}
}
