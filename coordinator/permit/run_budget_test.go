// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"slices"
	"testing"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// newBudgeted has the steps 2 and 3 of flow 1, which may spend 1.00 and has spent 0.10 under an earlier leader.
func newBudgeted(t *testing.T) *one {
	t.Helper()
	rates := []*volleyv1.Rate{{Dimension: requests, Amount: 1000, WindowMs: 1000}}
	o := newOne(t, &volleyv1.Limit{Name: "llm", Rates: rates, Prices: []*volleyv1.Price{{Input: 1}}}, &volleyv1.Limit{Name: "points", Rates: rates})
	o.a.Requester = func(_ Source, job uint64) Requester {
		if job > 3 {
			return Requester{}
		}
		return Requester{BudgetOwners: BudgetOwners{1}}
	}
	o.a.Budgets.Set(o.now, Run{Job: 1, Budget: &volleyv1.Budget{CostNanos: 1e9}, Bill: &volleyv1.Bill{CostNanos: 1e8}})
	return o
}

func costingCents(limit string, cents uint64) *volleyv1.LimitUse {
	return &volleyv1.LimitUse{Name: limit, Costs: []*volleyv1.Cost{{Dimension: "cost", Amount: cents * 10_000}}}
}

func TestRunStopsOnlyWhenNoRefundIsExpected(t *testing.T) {
	t.Parallel()
	stop := []Stop{{Job: 1, DeniedJob: 3, Reason: "Stopped at the run's budget of 1.00: the next request may need 0.40", Terminate: true}}
	refund := []*volleyv1.LimitSignal{{Limit: "llm", Job: 2, Less: []*volleyv1.Credit{{Dimension: "cost", Amount: 700_000}}}}
	for _, tt := range []struct {
		name  string
		act   func(o *one)
		given int
		stops []Stop
	}{
		{"answers are under way", func(o *one) { o.say(1, &volleyv1.PermitRequest{Heard: int64(o.now), UnsettledJobs: []uint64{2}}) }, 0, nil},
		{"the permits have not arrived", func(o *one) { o.say(1, &volleyv1.PermitRequest{}) }, 0, nil},
		{"they cost less", func(o *one) { o.say(1, &volleyv1.PermitRequest{Heard: int64(o.now), Signals: refund}) }, 2, nil},
		{"they cost their estimate", func(o *one) { o.say(1, &volleyv1.PermitRequest{Heard: int64(o.now)}) }, 0, stop},
		{"the limit is changed after the job was forgotten", func(o *one) {
			o.a.Requester = nil
			o.a.Set(o.a.limits["llm"].spec)
		}, 0, nil},
		{"their worker is lost", func(o *one) { o.a.Leave(1) }, 0, stop},
		{"they are never settled", func(o *one) { o.pass(maxSettleTime) }, 0, stop},
		{"the job is rerun", func(o *one) {
			o.a.Budgets.Set(o.now, Run{Job: 1, Budget: &volleyv1.Budget{CostNanos: 1e9}, Earlier: &volleyv1.Bill{CostNanos: 9e8}})
		}, 2, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			o := newBudgeted(t)
			first := o.want(1, 2, 2, costingCents("llm", 40))
			second := o.want(2, 3, 5, costingCents("llm", 40))
			unpriced := o.want(2, 3, 1, costingCents("points", 40))
			otherJob := o.want(2, 4, 5, costingCents("llm", 40))
			o.pass(time.Second)
			tt.act(o)
			o.pass(3 * stopDelay)
			got := []int{o.given(first), o.given(second), o.given(unpriced), o.given(otherJob)}
			if want := []int{2, tt.given, 1, 5}; !slices.Equal(got, want) || len(o.refuse) > 0 {
				t.Errorf("given %v, want %v; refused %v", got, want, o.refuse)
			}
			if got := o.a.Budgets.TakeStops(); !slices.Equal(got, tt.stops) {
				t.Errorf("stops %v, want %v", got, tt.stops)
			}
		})
	}
}

func TestDeniedStartLetsRunningTasksFinish(t *testing.T) {
	t.Parallel()
	o := newBudgeted(t)
	o.say(1, &volleyv1.PermitRequest{Wants: []*volleyv1.PermitWant{{Id: 9, Job: 2, StartsTask: true, Limits: []*volleyv1.LimitUse{costingCents("llm", 95)}}}})
	o.pass(2 * stopDelay)
	if got := o.a.Budgets.TakeStops(); len(got) != 1 || got[0].Terminate {
		t.Errorf("stops %v, want one that terminates nothing", got)
	}
}

// The leader is new, so only the state tells it of the stop.
func TestFlowThatCleansUpSpendsNoMore(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name   string
		budget *volleyv1.Budget
		free   int
		denied []uint64
	}{
		{"money", &volleyv1.Budget{CostNanos: 1e9}, 1, []uint64{2}},
		{"requests", &volleyv1.Budget{Requests: 100}, 0, []uint64{2, 3}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			o := newBudgeted(t)
			o.a.Budgets.Set(o.now, Run{Job: 1, Budget: tt.budget, Stop: &journalv1.FlowStop{Terminate: true}})
			paid := o.want(1, 2, 1, costingCents("llm", 1))
			free := o.want(1, 3, 1, costingCents("points", 1))
			o.pass(3 * stopDelay)
			if o.given(paid) != 0 || o.given(free) != tt.free {
				t.Errorf("given %d permits with a price and %d without, want 0 and %d", o.given(paid), o.given(free), tt.free)
			}
			var denied []uint64
			for _, stop := range o.a.Budgets.TakeStops() {
				denied = append(denied, stop.DeniedJob)
			}
			slices.Sort(denied)
			if !slices.Equal(denied, tt.denied) {
				t.Errorf("the stops name the jobs %v, want %v", denied, tt.denied)
			}
		})
	}
}
