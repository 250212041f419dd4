// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"slices"
	"strings"
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func TestWhatFollowsAStopAtTheBudget(t *testing.T) {
	t.Parallel()
	waiting := &journalv1.StepRun{State: Waiting}
	running := &journalv1.StepRun{State: Running, Job: 3, Tries: 1}
	failed := &journalv1.StepRun{State: Failed, Job: 2, Tries: 1}
	retrying := &journalv1.StepRun{State: Waiting, Job: 3, Tries: 1, WaitsUntil: tokyoNoon + 1}
	for _, tt := range []struct {
		step     string
		paid, is *journalv1.StepRun
		want     string
	}{
		{"x | paid", failed, waiting, "SKIP no money"},
		{"x | ok", failed, waiting, "SKIP no money"},
		{"x | event.go", failed, waiting, "SKIP no money"},
		{"x | ok | delay_ms: 60000", failed, waiting, "SKIP no money"},
		{"x | ok.ended", failed, waiting, "SKIP no money"},
		{"x | ok or paid", failed, waiting, "SKIP no money"},
		{"x | not paid.failed", failed, waiting, "SKIP no money"},
		{"x | paid", running, waiting, ""},
		{"x | ok", failed, running, "CANCEL"},
		{"x | ok", failed, retrying, "FAIL no money"},

		{"x | flow.ended", failed, waiting, "START"},
		{"x | flow.ended", running, waiting, ""},
		{"x | flow.failed", failed, waiting, "START"},
		{"x | flow.failed", &journalv1.StepRun{State: Succeeded, Job: 2, Tries: 1}, waiting, "START"},
		{"x | not flow.failed", failed, waiting, "SKIP the flow has failed"},
		{"x | paid.failed", failed, waiting, "START"},
		{"x | paid.failed", running, waiting, ""},
		{"x | paid.failed and event.go", failed, waiting, ""},
		{"x | not paid", failed, waiting, "START"},
		{"x | paid.exit != 0", failed, waiting, "START"},
		{"x | paid.ended", &journalv1.StepRun{State: Skipped}, waiting, "START"},
		{"x | paid.failed", failed, running, ""},
		{"x | flow.ended", failed, retrying, ""},
	} {
		g, err := Compile(parseFlow(t, "ok", "paid", tt.step))
		if err != nil {
			t.Fatal(err)
		}
		run := Run{
			Graph: g,
			State: &journalv1.FlowRun{Stop: &journalv1.FlowStop{Reason: "no money"}, Steps: []*journalv1.StepRun{{State: Succeeded, Job: 1, Tries: 1}, tt.paid, tt.is}},
			ValuesOf: func(uint64) map[string]sharding.Value {
				return map[string]sharding.Value{ExitKey: sharding.IntValue(-1)}
			},
		}
		if got := describeDecisions(run.Decide(tokyoNoon), 2); got != tt.want {
			t.Errorf("%s, %v while paid is %v: got %q, want %q", tt.step, tt.is.GetState(), tt.paid.GetState(), got, tt.want)
		}
	}
}

func TestRepairTakesUpWhatAStopHasLeftOut(t *testing.T) {
	t.Parallel()
	f := parseFlow(t, "paid", "beside | event.go", "monday")
	g, err := Compile(f)
	if err != nil {
		t.Fatal(err)
	}
	run := &Run{Graph: g, State: &journalv1.FlowRun{Stop: &journalv1.FlowStop{Reason: "no money"}, Steps: []*journalv1.StepRun{
		{State: Failed, Job: 2, Tries: 1, Outdated: true}, {State: Skipped, Outdated: true}, {State: Skipped},
	}}}
	next, err := PlanRepair(run, Repair{Choice: f, MarkedStep: "paid", Mark: &volleyv1.StepMark{Reason: "done by hand"}})
	if err != nil {
		t.Fatal(err)
	}
	var states []volleyv1.StepState
	for _, s := range next.GetSteps() {
		states = append(states, s.GetState())
	}
	if want := []volleyv1.StepState{Succeeded, Waiting, Skipped}; next.GetStop() != nil || !slices.Equal(states, want) {
		t.Errorf("stop %v and steps %v, want none and %v", next.GetStop(), states, want)
	}
}

func describeDecisions(due Decisions, step int) string {
	var said []string
	for _, c := range due.Changes {
		if int(c.GetIndex()) == step {
			said = append(said, strings.TrimPrefix(c.GetKind().String(), "STEP_CHANGE_KIND_")+" "+c.GetReason())
		}
	}
	for _, start := range due.Starts {
		if start.Step == step {
			said = append(said, "START")
		}
	}
	for _, cancelled := range due.Cancels {
		if cancelled == step {
			said = append(said, "CANCEL")
		}
	}
	return strings.Join(said, "; ")
}
