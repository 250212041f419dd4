// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

func TestNumbersAfterRestore(t *testing.T) {
	t.Parallel()
	restoreAt := func(s *State, now time.Time) *State {
		batch := BatchAfterRestore(now)
		if err := s.Replay(batch.GetEntries()[0], batch.GetVersion()); err != nil {
			t.Fatal(err)
		}
		return s
	}
	now := time.Date(2057, 1, 1, 0, 0, 0, 0, time.UTC)
	first, second := restoreAt(New(), now), restoreAt(New(), now.Add(time.Minute))
	if jobs, leases := second.LastJob()-first.LastJob(), second.LastLease()-first.LastLease(); jobs != 60e3 || leases != 60e6 {
		t.Errorf("two restores of one backup within a minute leave room for %d jobs and %d leases", jobs, leases)
	}
	last := second.LastJob()
	if last >= 1e12 {
		t.Errorf("job %d does not fit an id of AWS Batch", last)
	}
	restoreAt(second, time.Unix(0, 0))
	if second.LastJob() != last {
		t.Errorf("a clock that is behind has set the last job from %d to %d", last, second.LastJob())
	}
	if _, _, err := second.Apply(&journalv1.Entry{Op: &journalv1.Entry_SkipNumbers{SkipNumbers: &journalv1.SkipNumbers{NextJob: 1 << 63}}}); err == nil {
		t.Error("a number that no set of jobs holds was accepted")
	}
}
