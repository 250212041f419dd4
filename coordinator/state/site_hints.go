// SPDX-License-Identifier: Apache-2.0

package state

// SiteHints has the crawls whose ready tasks the scheduler keeps back until their sites have permits. Like DiskHints,
// they are not journaled, and no entry depends on them.
type SiteHints struct{ waiting map[uint64]bool }

// SetWaiting notes whether no ready task of a job has its turn.
func (h *SiteHints) SetWaiting(job uint64, isWaiting bool) {
	switch {
	case !isWaiting:
		delete(h.waiting, job)
	case h.waiting == nil:
		h.waiting = map[uint64]bool{job: true}
	default:
		h.waiting[job] = true
	}
}

// IsWaiting reports whether more room would start no task of the job, for that reason.
func (h *SiteHints) IsWaiting(j *Job) bool { return h.waiting[j.ID] }
