// SPDX-License-Identifier: Apache-2.0

package console

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type usersPage struct {
	listPage[*volleyv1.ShareInfo]
	HasGPUs bool
	Quotas  paged[*volleyv1.QuotaInfo]
}

func readUsers(r *request) (*page, error) {
	shares, err := r.client.Shares(r.Context())
	if err != nil {
		return nil, err
	}
	quotas, err := r.client.Quotas(r.Context())
	p := usersPage{listPage: newListPage(r, shares.GetShares(), pagedRows), Quotas: cutPage(r, "quotapage", quotas, pagedRows)}
	p.HasGPUs = slices.ContainsFunc(p.Rows, func(s *volleyv1.ShareInfo) bool {
		return s.GetGpu().GetUsedSeconds() > 0 || s.GetGpu().GetHeldMilli() > 0 || s.GetGpu().GetWaitingTasks() > 0
	})
	return &page{Template: "users.html", Title: r.T("Users"), Data: p}, err
}

type quotaBound struct {
	IsSet      bool
	Used, Most float64
}

// BoundsOf returns CPUs, GPUs, tasks and jobs.
func (usersPage) BoundsOf(info *volleyv1.QuotaInfo) []quotaBound {
	newBound := func(used uint64, most *uint64, unit float64) quotaBound {
		if most == nil || *most == ^uint64(0) {
			return quotaBound{}
		}
		return quotaBound{true, float64(used) / unit, float64(*most) / unit}
	}
	q := info.GetQuota()
	return []quotaBound{
		newBound(info.GetUsedCpuMilli(), q.CpuMilli, 1000), newBound(info.GetUsedGpuMilli(), q.GpuMilli, 1000),
		newBound(info.GetUsedTasks(), q.Tasks, 1), newBound(info.GetUsedJobs(), q.Jobs, 1),
	}
}
