// SPDX-License-Identifier: Apache-2.0

package api

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestShareServiceRefusesBadInput(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	shares, queues := volleyv1.NewShareServiceClient(c.Conn), volleyv1.NewQueueServiceClient(c.Conn)
	for text, of := range map[string]state.Subject{
		"subject.kind 0": {Name: "ann"}, "subject.kind 9": {Kind: 9, Name: "ann"}, `user ""`: state.UserSubject(""), `user "a b"`: state.UserSubject("a b"),
		`user "@a"`: state.UserSubject("@a"), `user "a\x1b"`: state.UserSubject("a\x1b"), `user "xxx`: state.UserSubject(strings.Repeat("x", 129)),
		`group "**"`: state.GroupSubject("**"), `group "a*b"`: state.GroupSubject("a*b"), `queue "a/b"`: state.QueueSubject("a/b"),
	} {
		_, err := shares.PutQuota(c.Ctx, &volleyv1.PutQuotaRequest{Quota: &volleyv1.Quota{Subject: of.Proto(), Jobs: new(uint64)}})
		wantStatus(t, err, codes.InvalidArgument, text)
		_, err = shares.DeleteQuota(c.Ctx, &volleyv1.DeleteQuotaRequest{Subject: of.Proto()})
		wantStatus(t, err, codes.InvalidArgument, text)
		_, err = shares.PutShare(c.Ctx, &volleyv1.PutShareRequest{Share: &volleyv1.Share{Subject: of.Proto(), WeightMicro: state.DefaultWeight}})
		wantStatus(t, err, codes.InvalidArgument, text)
		_, err = shares.DeleteShare(c.Ctx, &volleyv1.DeleteShareRequest{Subject: of.Proto()})
		wantStatus(t, err, codes.InvalidArgument, text)
	}
	ann := state.UserSubject("ann").Proto()
	for text, q := range map[string]*volleyv1.Quota{"quota.subject.kind": nil, "bounds nothing": {Subject: ann}, `"lab*"`: {Subject: state.GroupSubject("lab*").Proto()}} {
		_, err := shares.PutQuota(c.Ctx, &volleyv1.PutQuotaRequest{Quota: q})
		wantStatus(t, err, codes.InvalidArgument, text)
	}
	for _, weight := range []uint64{0, state.MinWeight - 1, state.MaxWeight + 1} {
		_, err := shares.PutShare(c.Ctx, &volleyv1.PutShareRequest{Share: &volleyv1.Share{Subject: ann, WeightMicro: weight}})
		wantStatus(t, err, codes.InvalidArgument, "share.weight_micro")
	}
	for text, p := range map[string]*volleyv1.SharePolicy{
		"policy is missing": nil, "half_life_ms -1": {HalfLifeMs: -1}, "half_life_ms 604800001": {HalfLifeMs: state.MaxHalfLife + 1},
		"compute_reservation 100": {ComputeReservation: 100}, "max_lost_ms -1": {MaxLostMs: new(int64(-1))}, "min_run_ms 4611686018427387904": {MinRunMs: new(int64(1 << 62))},
		"lost_budget_milli 1001": {LostBudgetMilli: new(uint32(1001))}, `reclaim_pools[1]: pool ""`: {ReclaimPools: []string{"*", ""}}, "has 1001 entries": {ReclaimPools: make([]string, 1001)},
	} {
		_, err := shares.PutSharePolicy(c.Ctx, &volleyv1.PutSharePolicyRequest{Policy: p})
		wantStatus(t, err, codes.InvalidArgument, text)
	}
	for text, q := range map[string]*volleyv1.Queue{
		"queue.tier -1": {Tier: -1}, `queue.users[1]: group ""`: {Users: []string{"ann", "@"}},
		`queue.users[0]: user "*"`: {Users: []string{"*"}}, "has 1001 entries": {Users: make([]string, 1001)},
	} {
		q.Name = "q"
		_, err := queues.PutQueue(c.Ctx, &volleyv1.PutQueueRequest{Queue: q})
		wantStatus(t, err, codes.InvalidArgument, text)
	}
}

func TestQuotasOverRestart(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	quota := &volleyv1.Quota{Subject: state.QueueSubject("day").Proto(), Tasks: new(uint64(2)), Jobs: new(uint64(1)), SetBy: "somebody else", SetAt: 1}
	put := func() *volleyv1.Quota {
		t.Helper()
		r, err := volleyv1.NewShareServiceClient(c.Conn).PutQuota(c.Ctx, &volleyv1.PutQuotaRequest{Quota: quota})
		if err != nil {
			t.Fatal(err)
		}
		return r.GetQuota()
	}
	stored := put()
	if stored.GetSetBy() == quota.GetSetBy() || stored.GetSetAt() == quota.GetSetAt() {
		t.Errorf("the caller has said who set it and when: %v", stored)
	}
	c.Worker(workertest.Options{NodeID: "a", CPUs: 8, Run: dispatchtest.Hold})
	spec := array("wait", 5)
	spec.Queue = "day"
	c.running(c.submit(spec), 2)
	c.Restart()
	if diff := cmp.Diff(stored, put(), protocmp.Transform()); diff != "" {
		t.Errorf("the same quota again: %s", diff)
	}
	_, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec})
	wantStatus(t, err, codes.FailedPrecondition, "queue day has 1 job unfinished and may have 1")
	r, err := volleyv1.NewShareServiceClient(c.Conn).ListQuotas(c.Ctx, &volleyv1.ListQuotasRequest{})
	want := []*volleyv1.QuotaInfo{{Quota: stored, Own: stored, UsedCpuMilli: 2000, UsedTasks: 2, UsedJobs: 1}}
	if diff := cmp.Diff(want, r.GetQuotas(), protocmp.Transform()); err != nil || diff != "" {
		t.Errorf("%v: %s", err, diff)
	}
}

// TestUpdatesKeepOtherFields changes each field of a setting in a call of its own, all at once.
func TestUpdatesKeepOtherFields(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	shares, queues := volleyv1.NewShareServiceClient(c.Conn), volleyv1.NewQueueServiceClient(c.Conn)
	ann := state.UserSubject("ann")
	quota := &volleyv1.Quota{Subject: ann.Proto(), CpuMilli: new(uint64(1)), GpuMilli: new(uint64(0)), Tasks: new(uint64(3)), Jobs: new(uint64(4))}
	policy := &volleyv1.SharePolicy{HalfLifeMs: state.MinHalfLife, Open: true, ReclaimPools: []string{"gpu"}, MaxLostMs: new(int64)}
	queue := &volleyv1.Queue{Name: "q", Tier: 3, Users: []string{"ann"}, NoPreempt: true}
	putQuota := func(q *volleyv1.Quota, fields ...string) error {
		_, err := shares.PutQuota(c.Ctx, &volleyv1.PutQuotaRequest{Quota: q, UpdateFields: fields})
		return err
	}
	var calls errgroup.Group
	for _, name := range []string{"cpu_milli", "gpu_milli", "tasks", "jobs"} {
		calls.Go(func() error { return putQuota(withOnly(quota, "subject", name), name) })
	}
	for _, name := range []string{"half_life_ms", "open", "reclaim_pools", "max_lost_ms"} {
		calls.Go(func() error {
			_, err := shares.PutSharePolicy(c.Ctx, &volleyv1.PutSharePolicyRequest{Policy: withOnly(policy, name), UpdateFields: []string{name}})
			return err
		})
	}
	for _, name := range []string{"tier", "users", "no_preempt"} {
		calls.Go(func() error {
			stale := withOnly(queue, "name", name)
			stale.CpuOnGpuNodes = true // not named, so ignored
			_, err := queues.PutQueue(c.Ctx, &volleyv1.PutQueueRequest{Queue: stale, UpdateFields: []string{name}})
			return err
		})
	}
	if err := calls.Wait(); err != nil {
		t.Fatal(err)
	}
	c.View(func(st *state.State) {
		got := proto.CloneOf(st.Quotas().Own(ann))
		if got.SetAt = 0; !proto.Equal(got, quota) || !proto.Equal(st.ShareSettings().Policy(), policy) || !proto.Equal(st.Queue("q"), queue) {
			t.Errorf("quota %v, policy %v, queue %v", got, st.ShareSettings().Policy(), st.Queue("q"))
		}
	})

	none := &volleyv1.Quota{Subject: ann.Proto()}
	for range 2 { // the second time there is nothing to remove
		if err := putQuota(none, "cpu_milli", "gpu_milli", "tasks", "jobs"); err != nil {
			t.Error(err)
		}
	}
	if r, err := shares.ListQuotas(c.Ctx, &volleyv1.ListQuotasRequest{}); err != nil || len(r.GetQuotas()) > 0 {
		t.Errorf("a quota without bounds stays: %v, %v", r, err)
	}
	wantStatus(t, putQuota(none, "jobs", "set_by"), codes.InvalidArgument, `update_fields[1] "set_by": want one of cpu_milli, gpu_milli, tasks, jobs`)
}

// withOnly returns a copy of m with the named fields.
func withOnly[M proto.Message](m M, names ...string) M {
	m = proto.CloneOf(m)
	for f := range m.ProtoReflect().Range {
		if !slices.Contains(names, string(f.Name())) {
			m.ProtoReflect().Clear(f)
		}
	}
	return m
}
