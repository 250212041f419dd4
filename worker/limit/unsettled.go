// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// unsettledPermits counts, by job, the permits under a budget whose cost may still be corrected. The coordinator stops
// no run while there are some. Guarded by Client.mu.
type unsettledPermits struct {
	byJob map[uint64]int
	// open has those with a risk, by class.
	open []*volleyv1.OpenCalls
	// hasNews is set if a job has lost its last one or one with a risk since takeJobs, or a new stream has yet to name them.
	hasNews bool
}

func (u *unsettledPermits) add(k *requestKind, n int) {
	if k.risk != nil {
		u.addOpenCalls(k, n)
	}
	job := k.job
	if u.byJob == nil {
		u.byJob = map[uint64]int{}
	}
	u.byJob[job] += n
	if u.byJob[job] <= 0 {
		delete(u.byJob, job)
		u.hasNews = true
	}
}

func (u *unsettledPermits) addOpenCalls(k *requestKind, n int) {
	limit := k.limits[0].GetName()
	i := slices.IndexFunc(u.open, func(o *volleyv1.OpenCalls) bool {
		return o.GetJob() == k.job && o.GetLimit() == limit && o.GetCallClass() == k.risk.GetCallClass()
	})
	if i < 0 {
		i = len(u.open)
		u.open = append(u.open, &volleyv1.OpenCalls{Job: k.job, Limit: limit, CallClass: k.risk.GetCallClass()})
	}
	calls := u.open[i]
	calls.Count = uint32(max(int(calls.GetCount())+n, 0))
	calls.Margin = addMargins(calls.GetMargin(), k.risk, n)
	if calls.GetCount() == 0 {
		u.open = slices.Delete(u.open, i, i+1)
	}
	u.hasNews = u.hasNews || n < 0
}

// listOpenCalls returns PermitRequest.open_calls.
func (u *unsettledPermits) listOpenCalls() (list []*volleyv1.OpenCalls) {
	for _, calls := range u.open {
		list = append(list, proto.CloneOf(calls))
	}
	return list
}

// takeJobs returns PermitRequest.unsettled_jobs.
func (u *unsettledPermits) takeJobs() []uint64 {
	u.hasNews = false
	if len(u.byJob) == 0 {
		return nil
	}
	return slices.Sorted(maps.Keys(u.byJob))
}
