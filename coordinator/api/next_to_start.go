// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// findNextToStart returns the first matching jobs that wait for room, at most limit: those that are queued on
// a worker, and then by tier one of each owner in turn, in the fair order. It reads a bounded number of each class.
func findNextToStart(st *state.State, who request.Caller, req *volleyv1.ListJobsRequest, limit int) (found []uint64) {
	matches := func(id uint64) bool {
		j := st.Job(id)
		return matchesList(req, j, j.Created) && mayMatch(st, who, req, j)
	}
	for _, worker := range st.WorkersWithSlotQueues() {
		for _, q := range st.SlotQueues(st.Worker(worker)) {
			for _, l := range q.Queued() {
				if st.Job(l.Job).Queued() && matches(l.Job) {
					found = append(found, l.Job)
				}
			}
		}
	}
	slices.Sort(found)
	for _, line := range st.Lines() {
		var owners [][]uint64
		for _, g := range line.Groups() {
			for _, c := range g.Contenders() {
				if len(found)+len(owners) >= limit {
					break
				}
				if jobs := firstJobsOf(st, c, req.GetQueue(), matches, limit); len(jobs) > 0 {
					owners = append(owners, jobs)
				}
			}
		}
		for turn := 0; len(owners) > 0 && len(found) < limit; turn++ {
			for _, jobs := range owners {
				found = append(found, jobs[turn])
			}
			owners = slices.DeleteFunc(owners, func(jobs []uint64) bool { return len(jobs) == turn+1 })
		}
	}
	return found[:min(len(found), limit)]
}

// firstJobsOf returns the first matching jobs of an owner, by priority and then by age. An empty queue is any.
func firstJobsOf(st *state.State, c *state.Contender, queue string, matches func(uint64) bool, limit int) (jobs []uint64) {
	for _, class := range c.Classes() {
		if queue != "" && class.Key.Queue != queue {
			continue
		}
		wanted := len(jobs) + limit
		for _, id := range class.Jobs()[:min(len(class.Jobs()), jobsPerSearchStep)] {
			if matches(id) {
				if jobs = append(jobs, id); len(jobs) == wanted {
					break
				}
			}
		}
	}
	slices.SortFunc(jobs, func(a, b uint64) int {
		return cmp.Or(cmp.Compare(st.Job(b).Priority(), st.Job(a).Priority()), cmp.Compare(a, b))
	})
	return jobs[:min(len(jobs), limit)]
}
