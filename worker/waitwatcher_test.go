// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/executor"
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

// addBudgetWaiter adds a slot whose started task waits for the limit "my-llm".
func addBudgetWaiter(sc *scheduler, cpu int64) *slot {
	sc.waits.sched = sc
	s := &slot{sched: sc, lease: &lease{Lease: &core.Lease[*lease]{}}, reserved: resources{cpu: cpu}}
	s.wait.Wait = &volleyv1.Wait{Limit: "my-llm", Rate: "9/1d"}
	s.task.MarkStarted()
	sc.slots = append(sc.slots, s)
	return s
}

func TestWarmProgramLendsAfterItsFirstTask(t *testing.T) {
	t.Parallel()
	sc := &scheduler{}
	host := &slot{reserved: resources{cpu: defaultCPU}}
	for range 3 {
		addBudgetWaiter(sc, 0).host = host
	}
	host.overlap = &overlap{open: sc.slots}
	if loan := sc.waits.lendCPUs(sc.slots)[0]; loan.tasks != 1 || sc.free.cpu != defaultCPU {
		t.Errorf("%+v, and %d are free", loan, sc.free.cpu)
	}
}

func TestCrowdedBudgetStartsNoMoreTasks(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		tasks, cpu int64
		variable   string
		starts     bool
	}{
		"few wait":          {minLenders/2 - 1, defaultCPU, "VOLLEY_UPSTREAM_MY_LLM", true},
		"half of the bound": {minLenders / 2, defaultCPU, "VOLLEY_UPSTREAM_MY_LLM", false},
		"another limit":     {minLenders / 2, defaultCPU, "VOLLEY_UPSTREAM_HUB", true},
		"many small tasks":  {100, defaultCPU / 100, "VOLLEY_UPSTREAM_MY_LLM", true},
	} {
		sc := &scheduler{total: resources{cpu: defaultCPU}}
		for range tt.tasks {
			addBudgetWaiter(sc, tt.cpu)
		}
		sc.waits.lendCPUs(sc.slots)
		sc.waits.crowded = sc.waits.findCrowded(sc.slots)
		next := &lease{job: &job{Job: &executor.Job{Spec: &volleyv1.JobSpec{Env: []*volleyv1.EnvVar{{Name: tt.variable}}}}}}
		if starts := sc.waits.crowdedWaitOf(next) == nil; starts != tt.starts || sc.free.cpu != tt.tasks*tt.cpu {
			t.Errorf("%s: starts %t, and %d are free", name, starts, sc.free.cpu)
		}
	}
}
