// SPDX-License-Identifier: Apache-2.0

package state

import "testing"

// TestRanAt: a result that was taken over is from when its task ran.
func TestRanAt(t *testing.T) {
	t.Parallel()
	from := &Job{ID: 1, Size: 4, Created: 1000, jobProgress: &jobProgress{taskRecords: taskRecords{chunks: map[uint64]*chunk{}}}}
	_, _, ran := from.writableRecord(2)
	ran.setStart(50)
	ran.setPhase(phaseSucceeded)
	ran.attempt, ran.duration = 1, 7
	jobs := &jobTable{byID: map[uint64]*Job{1: from}}
	j := &Job{ID: 2, Size: 4, Created: 9000, jobProgress: &jobProgress{taskRecords: taskRecords{chunks: map[uint64]*chunk{}, origins: []originRun{{0, 1, 1, 2}, {1, 1, 7, 0}}}}}
	_, _, r := j.writableRecord(0)
	*r = *ran
	r.setStart(0)
	r.setPhase(phaseReused)
	if got := jobs.ranAt(j, 0, 1); got != 1050 {
		t.Errorf("it ran at %d, want 1050", got)
	}
	for name, i := range map[string]uint64{"purged": 1, "by an older coordinator": 3} {
		if got := jobs.ranAt(j, i, 1); got != 0 {
			t.Errorf("%s: it ran at %d, which nobody knows", name, got)
		}
	}
	ran.attempt = 2
	if got := jobs.ranAt(j, 0, 1); got != 0 {
		t.Errorf("it ran at %d, as another attempt", got)
	}
}
