// SPDX-License-Identifier: Apache-2.0

package taskmetrics

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// updateInterval is the time between the updates of a task, and rungInterval that between two looks at a
	// task with a stop rule.
	updateInterval = time.Second
	rungInterval   = 100 * time.Millisecond
	// messageBytes is the size at which a message is full.
	messageBytes = 512 << 10
)

var lastSession atomic.Uint64

// SendLive sends the live updates of one session until ctx ends. appendTrackers appends those of the busy slots.
// While send blocks, values wait in their histories, which are bounded.
func SendLive(ctx context.Context, appendTrackers func([]*Tracker) []*Tracker, send func([]*volleyv1.HistoryUpdate)) {
	session := lastSession.Add(1)
	var trackers []*Tracker
	for round := 1; clock.Sleep(ctx, rungInterval) == nil; round++ {
		trackers = appendTrackers(trackers[:0])
		var updates []*volleyv1.HistoryUpdate
		size := 0
		for i, t := range trackers {
			if u := t.takeLive(session, round%int(updateInterval/rungInterval) == 0); u != nil {
				updates, size = append(updates, u), size+len(u.GetHistory())
			}
			if size >= messageBytes || i == len(trackers)-1 && len(updates) > 0 {
				send(updates)
				updates, size = nil, 0
			}
		}
	}
}
