// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"maps"
	"slices"
	"time"
)

// noticeTracker turns the complete lists of notices from one source into changes.
type noticeTracker struct {
	source string
	grace  time.Duration
	held   map[string]heldNotice
}

// heldNotice is a notice as received and as delivered. Both are kept so that a filled-in time stays the
// same when the source repeats the notice.
type heldNotice struct{ received, delivered Notice }

func newTracker(source string, grace time.Duration) *noticeTracker {
	return &noticeTracker{source: source, grace: grace, held: make(map[string]heldNotice)}
}

// update takes all notices that hold now and returns what differs from before.
func (t *noticeTracker) update(all []Notice, now time.Time) []Notice {
	var changes []Notice
	holds := make(map[string]bool, len(all))
	for _, received := range all {
		id := t.source + "/" + received.ID
		holds[id] = true
		if old, ok := t.held[id]; ok && old.received.Kind == received.Kind && old.received.At.Equal(received.At) {
			continue
		}
		delivered := received
		delivered.ID, delivered.Source, delivered.Withdrawn = id, t.source, false
		delivered.At, delivered.Deadline = t.endTime(received, now)
		t.held[id] = heldNotice{received, delivered}
		changes = append(changes, delivered)
	}
	for _, id := range slices.Sorted(maps.Keys(t.held)) {
		if !holds[id] {
			withdrawn := t.held[id].delivered
			withdrawn.Withdrawn = true
			delete(t.held, id)
			changes = append(changes, withdrawn)
		}
	}
	return changes
}

// endTime gives the end in wall time and on the monotonic clock.
func (t *noticeTracker) endTime(n Notice, now time.Time) (at, deadline time.Time) {
	at = n.At.Round(0)
	if at.IsZero() {
		if !n.Kind.Ends() {
			return time.Time{}, time.Time{}
		}
		at = now.Round(0).Add(t.grace)
	}
	return at.UTC(), now.Add(at.Sub(now))
}
