// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/coordinator/auth"
	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func dependentJob(name string, on ...string) *volleyv1.JobSpec {
	spec := single(name)
	for _, id := range on {
		spec.DependsOn = append(spec.DependsOn, &volleyv1.Dependency{JobId: id})
	}
	return spec
}

// wantCause compares the beginning of the cause's text; "" wants none.
func wantCause(ctx context.Context, t testing.TB, c *cluster, id, want string) *volleyv1.ExplainJobResponse {
	t.Helper()
	e, err := c.api.jobs.explainer.ExplainJob(ctx, &volleyv1.ExplainJobRequest{JobId: id})
	got := render.Cause(e.GetCause())
	if err != nil || !strings.HasPrefix(got, want) || want == "" && got != "" {
		t.Errorf("cause of %s: %q, %v; want %q", id, got, err, want)
	}
	return e
}

func submitChain(c *cluster, first string, length int) (last string) {
	last = first
	for i := range length {
		last = c.submit(dependentJob(fmt.Sprint("link", i), last))
	}
	return last
}

func TestCauseOfWaitingJob(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.Worker(workertest.Options{NodeID: "n", Run: dispatchtest.Hold})
	c.running(c.submit(single("busy")), 1)
	huge := single("huge")
	huge.Resources = &volleyv1.Resources{CpuMilli: 64_000}
	last := submitChain(c, c.submit(dependentJob("both", "busy", c.submit(huge))), 10)

	e := wantCause(c.Ctx, t, c, last, "huge (through link8, link7, link6 and 7 more): job 2 can never start")
	if e.GetTier() != volleyv1.WaitTier_WAIT_TIER_DEPENDENCY || !strings.HasPrefix(e.GetReason(), "job 13 waits for job 12") {
		t.Errorf("the job's own explanation: %v", e)
	}
	wantCause(c.Ctx, t, c, c.submit(dependentJob("next", "busy")), "busy: job 1 is running")
	wantCause(c.Ctx, t, c, "huge", "")
}

func TestCauseOfWaitingTask(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.Worker(workertest.Options{NodeID: "n", Run: func(task workertest.Task) workertest.Result { return workertest.Result{Hold: task.Index == 2} }})
	serial, paired := array("serial", 1e6), array("paired", 1e6)
	serial.DependsOn = []*volleyv1.Dependency{{Type: volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL}}
	paired.DependsOn = []*volleyv1.Dependency{{JobId: c.submit(serial), Type: volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N}}
	c.submit(paired)
	c.Until("two pairs", func(s *state.State) bool { return s.Job(2).Counts().GetSucceeded() == 2 })
	wantCause(c.Ctx, t, c, "paired:999999", "serial:2 (through serial:999999): task 1:2 ")
	wantCause(c.Ctx, t, c, "paired", "serial: job 1 is under way")
	wantCause(c.Ctx, t, c, "paired:1", "")
}

func TestCauseIsShownWithTheCallersRights(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.Worker(workertest.Options{NodeID: "n", Run: func(workertest.Task) workertest.Result {
		return workertest.Result{Outcome: volleyv1.Outcome_OUTCOME_FAILED, Exit: 3, Reason: "private"}
	}})
	ann := auth.WithIdentity(c.Ctx, pki.Identity{Role: pki.Submitter, Name: "ann"})
	bob := auth.WithIdentity(c.Ctx, pki.Identity{Role: pki.Submitter, Name: "bob"})
	release := &volleyv1.JobSpec{Name: "release", Flow: &volleyv1.Flow{Steps: []*volleyv1.FlowStep{
		{Name: "private", After: "event.approved", Spec: single("release.private")},
		{Name: "ship", After: "private", Spec: single("release.ship")},
		{Name: "tidy", After: "ship", Spec: single("release.tidy")},
	}}}
	for _, spec := range []*volleyv1.JobSpec{single("broken"), release} {
		if _, err := c.api.jobs.SubmitJob(ann, &volleyv1.SubmitJobRequest{Spec: spec}); err != nil {
			t.Fatal(err)
		}
	}
	c.ended(submitChain(c, "1", 2))
	c.submit(dependentJob("announce", "2"))
	for _, test := range []struct{ id, forOwner, forStranger string }{
		{"link1", "broken (through link0): job 1 has failed: ", "broken (through link0): job 1 has failed"},
		{"announce", "release: flow 2", "release: flow 2"},
		{"release:2", "release.private (through release.ship): ", ""},
	} {
		shown, hidden := wantCause(ann, t, c, test.id, test.forOwner), wantCause(bob, t, c, test.id, test.forStranger)
		if !strings.Contains(shown.String(), "private") || strings.Contains(hidden.String(), "private") {
			t.Errorf("%s for its owner: %v\nfor a stranger: %v", test.id, shown, hidden)
		}
	}
}

func BenchmarkExplainChain(b *testing.B) {
	b.Run("links=1000", func(b *testing.B) {
		c := newCluster(b, engine.Options{})
		last := submitChain(c, c.submit(single("first")), 1000)
		b.ReportAllocs()
		for b.Loop() {
			wantCause(c.Ctx, b, c, last, "first ")
		}
	})
}
