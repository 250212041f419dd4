// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
)

func TestLendingIsBounded(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, site string
		tasks      int
		gpus       int64
		want       cpuLoan
	}{
		{"other sites may work", "example.com", 2, 0, cpuLoan{2, false}},
		{"its only API", "", 1, 0, cpuLoan{1, true}},
		{"the bound of a job", "example.com", minLenders / 4, 0, cpuLoan{minLenders / 4, true}},
		{"the bound of the node", "example.com", 100, 0, cpuLoan{minLenders, true}},
		{"with a GPU", "", 1, 1, cpuLoan{}},
	} {
		sc, l := &scheduler{}, &lease{Lease: &core.Lease[*lease]{}}
		sc.waits.sched = sc
		for range tt.tasks {
			s := &slot{sched: sc, lease: l, reserved: resources{cpu: 1}, wait: taskWait{Wait: &volleyv1.Wait{Limit: "web", Key: tt.site}}}
			s.task.Spec = &volleyv1.JobSpec{Resources: &volleyv1.Resources{Gpu: tt.gpus}}
			s.task.MarkStarted()
			sc.slots = append(sc.slots, s)
		}
		for range 2 { // nothing is lent twice
			if got := sc.waits.lendCPUs(sc.slots)[l.ID()]; got != tt.want || sc.free.cpu != int64(got.tasks) {
				t.Errorf("%s: %+v, and %d are free", tt.name, got, sc.free.cpu)
			}
		}
		for _, s := range sc.slots {
			s.endLoan()
		}
		if sc.free.cpu != 0 {
			t.Errorf("%s: %d are not taken back", tt.name, sc.free.cpu)
		}
	}
}
