// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"slices"
	"testing"
)

// TestForgetOnlyKnownJobs: a worker hears of the jobs that it was sent, or may have been in an earlier session.
func TestForgetOnlyKnownJobs(t *testing.T) {
	t.Parallel()
	for _, others := range []int{0, 10} { // either list may be the shorter one
		s := &session{lastJobBefore: 2, jobs: map[uint64]bool{2: true, 4: true}}
		for n := range others {
			s.jobs[uint64(100+n)] = true
		}
		if s.forget([]uint64{3}, nil); s.next != nil {
			t.Errorf("sent for another worker's job: %v", s.next)
		}
		s.forget([]uint64{1, 2, 4, 5, 6}, []uint64{5})
		if !slices.Equal(s.next.GetForgetJobs(), []uint64{1, 2, 4}) || !slices.Equal(s.next.GetDeleteJobs(), []uint64{5}) || len(s.jobs) != others {
			t.Errorf("sent %v, and remembers %v", s.next, s.jobs)
		}
	}
}
