// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"maps"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

func TestOpenRequestsCountInEachInterval(t *testing.T) {
	t.Parallel()
	const s = time.Second
	at := func(d time.Duration) clock.Moment { return clock.Moment(0).Add(d) }
	var m callMeter
	want := func(now time.Duration, times map[uint64]CallTimes) {
		t.Helper()
		if got := m.take(at(now)); !maps.Equal(got, times) {
			t.Errorf("after %v: got %v, want %v", now, got, times)
		}
	}
	m.beginWait(0, at(0)) // of no job
	m.beginWait(7, at(0))
	m.beginCall(7, at(s))
	want(2*s, map[uint64]CallTimes{7: {Waiting: 2 * s, Calling: s}})
	m.endWait(7, at(4*s), s/2)
	m.endCall(7, at(5*s))
	want(6*s, map[uint64]CallTimes{7: {Waiting: 3 * s / 2, Calling: 3 * s, Calls: 1}})
	want(7*s, nil)
}
