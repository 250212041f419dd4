// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"
)

// grantedJobs lists, ascending, the arrays that have no ready task, but more leased tasks than slots. An idle
// worker can get their tasks only from other workers. It is derived, and not part of a snapshot.
type grantedJobs []uint64

func isGrantedWithBacklog(j *Job) bool {
	return j.leased > j.slots && j.Size > 1 && j.multiNode == nil && j.ready.Empty()
}

// update adds or removes the job. Call it after any change of its tasks.
func (g *grantedJobs) update(j *Job) {
	listed := isGrantedWithBacklog(j)
	if listed == j.inGrantedJobs {
		return
	}
	at, _ := slices.BinarySearch(*g, j.ID)
	if j.inGrantedJobs = listed; listed {
		*g = slices.Insert(*g, at, j.ID)
	} else {
		*g = slices.Delete(*g, at, at+1)
	}
}

func (g *grantedJobs) check(jobs map[uint64]*Job) error {
	listed := 0
	for id, j := range jobs {
		if want := isGrantedWithBacklog(j); j.inGrantedJobs != want || contains(*g, id) != want {
			return fmt.Errorf("job %d: listed as granted with a backlog is %v, should be %v", id, !want, want)
		}
		listed += b2i(j.inGrantedJobs)
	}
	if listed != len(*g) {
		return fmt.Errorf("%d jobs are listed as granted with a backlog, and %d are", len(*g), listed)
	}
	return nil
}
