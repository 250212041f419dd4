// SPDX-License-Identifier: Apache-2.0

package request

import (
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/sharding"
)

// HomesOf finds the projects of the jobs that a caller's tasks have submitted. It is valid while st may be read.
func HomesOf(st *state.State, who Caller) provenance.HomeFinder {
	return provenance.HomeFinder{FindJob: func(id uint64) provenance.OuterJob {
		j := st.Job(id)
		if j == nil || !who.Owns(j) {
			return provenance.OuterJob{}
		}
		return provenance.OuterJob{
			Spec: j.Spec, StartSubdir: sharding.StartSubdir(j.Spec), CreatedAt: j.Created, StoppedAt: j.Stopped, FreshRun: state.FreshRunOf(st, j),
			WantsNewLook: state.WantsNewLook(st, j),
		}
	}}
}

// HomeOfJob returns the home of a job among the jobs of its own user.
func HomeOfJob(st *state.State, j *state.Job) provenance.Home {
	return HomesOf(st, Caller{User: j.User, Certified: true}).HomeOf(j.Spec)
}
