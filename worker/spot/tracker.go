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

// heldNotice is a notice as its source told it and as it was passed on. A time that was filled in must
// not change each time the source repeats the notice.
type heldNotice struct{ told, given Notice }

func newTracker(source string, grace time.Duration) *noticeTracker {
	return &noticeTracker{source: source, grace: grace, held: make(map[string]heldNotice)}
}

// update takes all notices that hold now and returns what differs from before.
func (t *noticeTracker) update(all []Notice, now time.Time) []Notice {
	var news []Notice
	holds := make(map[string]bool, len(all))
	for _, told := range all {
		id := t.source + "/" + told.ID
		holds[id] = true
		if old, ok := t.held[id]; ok && old.told.Kind == told.Kind && old.told.At.Equal(told.At) {
			continue
		}
		given := told
		given.ID, given.Source, given.Withdrawn = id, t.source, false
		given.At, given.Deadline = t.endTime(told, now)
		t.held[id] = heldNotice{told, given}
		news = append(news, given)
	}
	for _, id := range slices.Sorted(maps.Keys(t.held)) {
		if !holds[id] {
			over := t.held[id].given
			over.Withdrawn = true
			delete(t.held, id)
			news = append(news, over)
		}
	}
	return news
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
