// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestDayRepeatsOnlyWhatIsEditedOrChosen(t *testing.T) {
	t.Parallel()
	l := newFlowLab(t)
	spec := l.parseFlow("check v1", "book | check | no_reuse: true", "send | book | no_reuse: true spec {space {array: 2}}")
	spec.Flow.Day = "2020-01-01"
	l.setResult("send1", workertest.Failed(1))
	l.continueFlow(spec)
	l.wantRun("FAILED book check,v1 send0 send1")

	// A kept step does not let the later ones pass an earlier one that fails.
	spec.Flow.Steps[0].Spec.Command[1] = "v2"
	plan, err := l.PlanJob(l.Ctx, &volleyv1.PlanJobRequest{Spec: spec})
	for _, want := range []string{"check had succeeded, and is not kept: its command changed", "`--from book` repeats it"} {
		if !strings.Contains(fmt.Sprint(plan.GetReasons()), want) {
			t.Errorf("the plan lacks %q: %v, %v", want, plan.GetReasons(), err)
		}
	}
	l.setResult("check,v2", workertest.Failed(1))
	l.continueFlow(spec)
	l.wantRun("FAILED check,v2")
	l.setResult("check,v2", workertest.Result{})
	l.setResult("send1", workertest.Result{})
	l.rerunFlow(&volleyv1.RerunJobRequest{})
	l.wantRun("SUCCEEDED check,v2 send1")

	spec.Flow.Steps[1].After = "check.ended"
	l.continueFlow(spec)
	l.wantRun("SUCCEEDED")
	l.rerunFlow(&volleyv1.RerunJobRequest{Only: []string{"check"}})
	l.continueFlow(spec)
	l.wantRun("SUCCEEDED check,v2")
	l.rerunFlow(&volleyv1.RerunJobRequest{From: []string{"check"}, Skip: []string{"book"}})
	l.continueFlow(spec)
	l.wantRun("SUCCEEDED check,v2 send0 send1")
	spec.Flow.Day = "2020-01-02"
	l.continueFlow(spec)
	l.wantRun("SUCCEEDED book check,v2 send0 send1")
}

func TestDayAnswersEachFailureAnew(t *testing.T) {
	t.Parallel()
	l := newFlowLab(t)
	spec := l.parseFlow("ship", "undo | ship.failed", "page | undo", "bill | ship.ended", "tidy | flow.ended")
	spec.Flow.Day = "2020-01-01"
	l.setResult("ship", workertest.Failed(1))
	l.continueFlow(spec)
	l.wantRun("FAILED bill page ship tidy undo")
	l.continueFlow(spec)
	l.wantRun("FAILED page ship tidy undo")
	l.setResult("ship", workertest.Result{})
	l.rerunFlow(&volleyv1.RerunJobRequest{})
	l.wantRun("SUCCEEDED ship tidy")
}

func TestVariantsOfADayRunSideBySide(t *testing.T) {
	t.Parallel()
	l := newFlowLab(t)
	parseForDay := func(step string) *volleyv1.JobSpec {
		spec := l.parseFlow(step)
		spec.Flow.Day = "2020-01-01"
		return spec
	}
	l.continueFlow(parseForDay(`ship | event.approved | spec {env {name: "REGION" value: "eu"}}`))
	l.awaitReason("step ship waits for the event approved")
	for step, isVariant := range map[string]bool{
		`ship | event.approved | spec {env {name: "REGION" value: "us"}}`:    true,
		`ship v2 | event.approved | spec {env {name: "REGION" value: "eu"}}`: false,
		`audit`: true,
	} {
		plan, err := l.PlanJob(l.Ctx, &volleyv1.PlanJobRequest{Spec: parseForDay(step)})
		if err != nil || plan.GetRepairs() == isVariant || finding.RunsBesideSameDay.IsIn(plan.GetWarnings()) != isVariant {
			t.Errorf("%s: %v, %v", step, plan, err)
		}
	}
}

func TestFlowTimeoutCountsForEachAttempt(t *testing.T) {
	t.Parallel()
	l := newFlowLab(t)
	spec := l.parseFlow("ship | event.approved")
	spec.Flow.TimeoutMs = 20
	l.continueFlow(spec)
	first := l.ended("f")
	l.rerunFlow(&volleyv1.RerunJobRequest{})
	l.wantRun("FAILED")
	if second := l.ended("f"); !strings.Contains(second.GetStatusReason(), "flowTimeout of 20ms") || second.GetStoppedAt() < first.GetStoppedAt()+20 {
		t.Errorf("%v, and then %v", first, second)
	}
}
