// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"testing"
	"time"
)

func TestIsBypass(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name                         string
		elapsed                      time.Duration
		before, done, total, running uint64
		want                         bool
	}{
		{"records succeed for a while", 2 * time.Second, 0, 10, 1000, 2, true},
		{"a request may be on its way", time.Second, 0, 100, 1000, 2, false},
		{"a few need no call", time.Minute, 0, 9, 1000, 2, false},
		{"a quarter of a small job", time.Minute, 0, 3, 12, 2, true},
		{"a single task", time.Minute, 0, 1, 3, 2, false},
		{"nothing is left to stop", time.Minute, 0, 12, 12, 0, false},
		{"an earlier run has done most", time.Minute, 95, 100, 1000, 2, false},
		{"too fast for paid calls", 2 * time.Second, 0, 20_000, 1e6, 2, false},
		{"as fast, on many machines", 2 * time.Second, 0, 20_000, 1e6, 200, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			start := time.Unix(1, 0)
			u := &unseenWork{doneBefore: tt.before, firstSuccessAt: start}
			if got := u.isBypass(start.Add(tt.elapsed), tt.done, tt.total, tt.running); got != tt.want {
				t.Errorf("got %t", got)
			}
		})
	}
}
