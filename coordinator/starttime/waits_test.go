// SPDX-License-Identifier: Apache-2.0

package starttime

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWaitingTasksDelayTheStart(t *testing.T) {
	t.Parallel()
	c := busyCluster(t, 1, 100)
	job := c.s.Job(c.submit("bob", 1, &volleyv1.JobSpec{}))
	estimate := func(tasks uint64, until int64) (Range, bool) {
		r, ok, _ := CaptureWithWaits(c.s, job, c.nowMS, func(*state.Lease) (uint64, int64) { return tasks, until }).Estimate()
		return r, ok
	}
	if r, ok := estimate(8, c.nowMS+time.Hour.Milliseconds()); !ok || r.Median < time.Hour || r.Median > 62*time.Minute {
		t.Errorf("all wait for an hour: %+v, %v", r, ok)
	}
	if r, ok := estimate(8, 0); ok {
		t.Errorf("all wait without an end: %+v", r)
	}
	if r, ok := estimate(7, 0); !ok || r.Median > 2*time.Minute {
		t.Errorf("one works: %+v, %v", r, ok)
	}
}
