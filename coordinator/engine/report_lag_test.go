// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"testing"
	"time"
)

// TestReportLag: the lag counts the queue and the disk, follows a busy second, hardly one slow sync, and falls slowly.
func TestReportLag(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	r := newRig(t, Options{})
	expect := func(batches int, queue, disk, least, most time.Duration) {
		t.Helper()
		for range batches {
			r.do(submit("a"))
			r.core.noteReportWait(queue)
			r.pump()
			r.now = r.now.Add(disk)
			r.commit()
		}
		if lag := r.core.lag.average; lag < least || lag > most {
			t.Errorf("after %d batches that waited %v and %v the lag is %v, want %v to %v", batches, queue, disk, lag, least, most)
		}
	}
	expect(1, 0, 50*ms, 5*ms, 15*ms)
	expect(20, 30*ms, 50*ms, 75*ms, 80*ms)
	expect(100, 0, 10*ms, 55*ms, 70*ms)
	r.now = r.now.Add(time.Hour)
	expect(1, 0, ms, ms, ms)
}
