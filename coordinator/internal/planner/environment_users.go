// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/ownfiles"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// addEnvironmentUsers gives a new job the caller's jobs that used an environment in place when data changed in its own.
// earlier has the oldest job last.
func addEnvironmentUsers(st *state.State, who request.Caller, now *reuse.Job, earlier []*reuse.Job) {
	if len(earlier) == 0 {
		return
	}
	var changes []int64
	for _, p := range now.Spec.GetProvenance().GetTracking().GetPackages() {
		changes = append(changes, ownfiles.DataChangesSince(p, earlier[len(earlier)-1].Spec.GetProvenance().GetWatchedAt())...)
	}
	if len(changes) == 0 {
		return
	}
	slices.Sort(changes)
	for _, id := range st.JobIDs() {
		j := st.Job(id)
		started, stopped := timesOf(j)
		next, _ := slices.BinarySearch(changes, j.Created)
		mayCoverChange := started != reuse.Never && next < len(changes) && changes[next] <= stopped
		if mayCoverChange && who.Owns(j) && usesEnvironmentInPlace(j.Spec) {
			now.EnvironmentUsers = append(now.EnvironmentUsers, &reuse.Job{Spec: j.Spec, Created: j.Created, Started: started, Stopped: stopped})
		}
	}
}

func usesEnvironmentInPlace(spec *volleyv1.JobSpec) bool {
	packages := ownfiles.ListPackages(spec)
	return slices.ContainsFunc(spec.GetInputs(), func(in *volleyv1.Input) bool {
		return in.GetExternal() != "" && !sharding.IsOutside(in) && packages[sharding.InputName(in)] != nil
	})
}
