// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// knownPermits are limits of which everything is known.
type knownPermits map[string]*volleyv1.LimitInfo

func (knownPermits) ServePermits(state.Owner, grpc.BidiStreamingServer[volleyv1.PermitRequest, volleyv1.PermitResponse]) error {
	return nil
}

func (p knownPermits) ResumeLimit(context.Context, string) error { return nil }

func (p knownPermits) LimitInfo(_ context.Context, name string) *volleyv1.LimitInfo {
	if p[name] == nil {
		return nil
	}
	return proto.CloneOf(p[name])
}

// TestExplainLimits: tasks that a worker has and that wait for permits are held up by
// their limits, not by the worker.
func TestExplainLimits(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	hub := &volleyv1.Limit{Name: "hub", Rates: []*volleyv1.Rate{perMinute("requests", 600), {Dimension: "tokens", Amount: 5000, Calendar: volleyv1.Calendar_CALENDAR_DAY}}}
	few := &volleyv1.Limit{Name: "few", Concurrency: 3}
	for _, l := range []*volleyv1.Limit{hub, few} {
		if _, err := volleyv1.NewLimitServiceClient(c.Conn).PutLimit(c.Ctx, &volleyv1.PutLimitRequest{Limit: l}); err != nil {
			t.Fatal(err)
		}
	}
	spec := array("polite", 6)
	spec.Limits = []*volleyv1.LimitUse{{Name: "hub"}, {Name: "few"}}
	c.submit(spec)
	w := c.Worker(workertest.Options{NodeID: "n", Lazy: true, Run: dispatchtest.Hold})
	c.Until("granted", func(s *state.State) bool { return s.Job(1).Counts().GetStarting() == 4 })

	waiting := []*volleyv1.LimitClient{{Node: "n", JobId: "1", Waiting: 4}}
	info := func(l *volleyv1.Limit, change func(*volleyv1.LimitInfo)) *volleyv1.LimitInfo {
		i := &volleyv1.LimitInfo{Limit: proto.CloneOf(l), Waiting: 42, Clients: waiting, Used: make([]uint64, len(l.GetRates()))}
		if change != nil {
			change(i)
		}
		return i
	}
	slow := func(i *volleyv1.LimitInfo) { i.Used, i.NextMs = []uint64{600, 40}, 3000 }
	spentFor := func(job uint64) func(*volleyv1.LimitInfo) {
		return func(i *volleyv1.LimitInfo) {
			i.RatePauses = []*volleyv1.Pause{{Job: job, Rate: "tokens=5000/calendar-day", Spent: true, Until: time.Now().Add(150 * time.Minute).UnixMilli()}}
		}
	}
	check := func(name, id string, known knownPermits, tier volleyv1.WaitTier, want string) {
		t.Helper()
		c.api.jobs.explainer.permits = known
		r, err := c.ExplainJob(c.Ctx, &volleyv1.ExplainJobRequest{JobId: id})
		if err != nil {
			t.Fatal(err)
		}
		if got := r.GetReason() + " / " + r.GetRemedy(); r.GetTier() != tier || !strings.Contains(got, want) {
			t.Errorf("%s: %s %q, want %s %q", name, r.GetTier(), got, tier, want)
		}
	}
	const limit, dispatching = volleyv1.WaitTier_WAIT_TIER_LIMIT, volleyv1.WaitTier_WAIT_TIER_DISPATCHING
	for _, tt := range []struct {
		name  string
		known knownPermits
		tier  volleyv1.WaitTier
		want  string
	}{
		{"unknown", nil, dispatching, "assigned to a worker"},
		{"another job", knownPermits{"hub": info(hub, func(i *volleyv1.LimitInfo) {
			i.Clients = []*volleyv1.LimitClient{{JobId: "2", Waiting: 9}, {JobId: "1", Granted: 4}}
		})}, dispatching, "assigned to a worker"},
		{"rate", knownPermits{"hub": info(hub, slow), "few": info(few, nil)}, limit, "job 1 waits for limit hub: 600/1m, 42 permits waiting, next in 3s / see who uses it with `volley limit show hub`"},
		{"budget", knownPermits{"hub": info(hub, spentFor(1))}, limit, "limit hub: tokens=5000/calendar-day is used up, 42 permits waiting, next in "},
		{"too little only for another job", knownPermits{"hub": info(hub, spentFor(2))}, limit, "limit hub: 600/1m, 42 permits waiting /"},
		{"held", knownPermits{"hub": info(hub, slow), "few": info(few, func(i *volleyv1.LimitInfo) { i.Held = 3 })}, limit, "limit few: 3 of 3 are held, 42 permits waiting /"},
		{"pause of the other side", knownPermits{"hub": info(hub, func(i *volleyv1.LimitInfo) { i.HoldMs = 12_000 })}, limit, "limit hub: the server has asked for a pause, which ends in 12s"},
		{"paused", knownPermits{"hub": info(hub, func(i *volleyv1.LimitInfo) { i.Limit.Paused = true }), "few": info(few, func(i *volleyv1.LimitInfo) { i.Held = 3 })}, limit, "job 1 waits for limit hub, which is paused / resume it with `volley limit resume hub`"},
		{"keyed", knownPermits{"hub": info(hub, func(i *volleyv1.LimitInfo) { i.Limit.Keyed, i.Used = true, nil })}, limit, "limit hub: 600/1m for each key, 42 permits waiting /"},
	} {
		check(tt.name, "polite", tt.known, tt.tier, tt.want)
	}
	known := knownPermits{"hub": info(hub, slow)}
	check("child", "polite:0", known, limit, "waits for limit hub")
	w.Start()
	c.running("1", 4)
	const none = volleyv1.WaitTier_WAIT_TIER_NONE
	spent := info(hub, spentFor(1))
	check("running", "polite:0", knownPermits{}, none, "is running /")
	check("requests", "polite:0", knownPermits{"hub": spent}, limit, "is running; its requests wait for limit hub: tokens=5000/calendar-day is used up, 42 permits waiting, next in 2h")
	check("refused", "polite:0", knownPermits{"hub": info(hub, func(i *volleyv1.LimitInfo) {
		i.HoldMs, i.LastRefusal = 2000, &volleyv1.UpstreamRefusal{Reason: "429: no credit\x1b", Backoff: true}
	})}, limit, `without a retry time has caused a pause, which ends in 2s, 42 permits waiting; the server said "429: no credit\x1b"`)
	check("slowed", "polite:0", knownPermits{"hub": info(hub, func(i *volleyv1.LimitInfo) {
		i.PaceMilli, i.Refusals, i.Clients = 490, 3, []*volleyv1.LimitClient{{JobId: "1", Granted: 9}}
	})}, none, "is running; limit hub runs at 49% of its rates, because the server has refused 3 requests / it speeds up")
}

func TestFailedJobQuotesItsOwnRefusal(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	if _, err := volleyv1.NewLimitServiceClient(c.Conn).PutLimit(c.Ctx, &volleyv1.PutLimitRequest{Limit: &volleyv1.Limit{Name: "hub", Concurrency: 1}}); err != nil {
		t.Fatal(err)
	}
	c.api.jobs.explainer.warnings.permits = knownPermits{"hub": {LastRefusal: &volleyv1.UpstreamRefusal{Job: 1, Reason: "no credit"}}}
	c.Worker(workertest.Options{NodeID: "n", Run: func(workertest.Task) workertest.Result {
		return workertest.Result{Outcome: volleyv1.Outcome_OUTCOME_FAILED, Exit: 1}
	}})
	for _, name := range []string{"refused", "other"} {
		c.submit(array(name, 2))
		c.ended(name)
		r, err := c.ExplainJob(c.Ctx, &volleyv1.ExplainJobRequest{JobId: name})
		isQuoted := len(r.GetRemarks()) == 1 && strings.Contains(r.GetRemarks()[0].GetReason(), `hub was refused with "no credit"`)
		if err != nil || isQuoted != (name == "refused") || finding.RequestRefused.IsIn(r.GetWarnings()) != isQuoted {
			t.Errorf("%s: %v, %v", name, r.GetRemarks(), err)
		}
	}
}
