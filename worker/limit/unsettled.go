// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"maps"
	"slices"
)

// unsettledPermits counts, by job, the permits under a budget whose cost may still be corrected. The coordinator stops
// no run while there are some. Guarded by Client.mu.
type unsettledPermits struct {
	byJob map[uint64]int
	// hasNews is set if a job has lost its last one since takeJobs, or a new stream has yet to name them.
	hasNews bool
}

func (u *unsettledPermits) add(job uint64, n int) {
	if u.byJob == nil {
		u.byJob = map[uint64]int{}
	}
	u.byJob[job] += n
	if u.byJob[job] <= 0 {
		delete(u.byJob, job)
		u.hasNews = true
	}
}

// takeJobs returns PermitRequest.unsettled_jobs.
func (u *unsettledPermits) takeJobs() []uint64 {
	u.hasNews = false
	if len(u.byJob) == 0 {
		return nil
	}
	return slices.Sorted(maps.Keys(u.byJob))
}
