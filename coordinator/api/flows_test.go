// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// flowLab runs flows called f on a worker that does what the test says.
type flowLab struct {
	*cluster
	flows volleyv1.FlowServiceClient

	mu sync.Mutex
	// ran has the tasks since the last call of wantRun: their commands, with the index of an array's.
	ran     []string
	results map[string]workertest.Result
}

func newFlowLab(t *testing.T) *flowLab {
	t.Helper()
	l := &flowLab{cluster: newCluster(t, engine.Options{}), results: map[string]workertest.Result{}}
	l.connect(1)
	return l
}

func (l *flowLab) connect(epoch uint64) {
	l.flows = volleyv1.NewFlowServiceClient(l.Conn)
	l.Worker(workertest.Options{NodeID: "w", Epoch: epoch, Run: func(task workertest.Task) workertest.Result {
		l.mu.Lock()
		defer l.mu.Unlock()
		command := strings.Join(task.Spec.GetCommand(), ",")
		if task.Spec.GetSpace() != nil {
			command = fmt.Sprint(task.Spec.GetCommand()[0], task.Index)
		}
		l.ran = append(l.ran, command)
		return l.results[command]
	}})
}

func (l *flowLab) setResult(command string, r workertest.Result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.results[command] = r
}

// parseFlow takes steps as "name arguments | after | other fields of FlowStep". The name is also the program.
func (l *flowLab) parseFlow(steps ...string) *volleyv1.JobSpec {
	spec := &volleyv1.JobSpec{Name: "f", SubmitDir: "/project", Flow: &volleyv1.Flow{}}
	for _, line := range steps {
		parts, s := append(strings.Split(line, " | "), "", ""), &volleyv1.FlowStep{}
		if err := prototext.Unmarshal([]byte(parts[2]), s); err != nil {
			l.Fatal(err)
		}
		command := strings.Fields(parts[0])
		s.Name, s.After, s.Spec = command[0], parts[1], cmp.Or(s.Spec, &volleyv1.JobSpec{})
		s.Spec.Name, s.Spec.Command, spec.Flow.Steps = "f."+s.Name, command, append(spec.Flow.Steps, s)
	}
	return spec
}

func (l *flowLab) must(_ any, err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *flowLab) continueFlow(spec *volleyv1.JobSpec) {
	l.Helper()
	l.must(l.SubmitJob(l.Ctx, &volleyv1.SubmitJobRequest{Spec: spec, Reuse: true}))
}

func (l *flowLab) rerunFlow(req *volleyv1.RerunJobRequest) {
	l.Helper()
	req.JobId, req.FailedOnly = cmp.Or(req.GetJobId(), "f"), true
	l.must(l.RerunJob(l.Ctx, req))
	l.ended(req.GetJobId())
}

func (l *flowLab) sendEvent(name string) (*volleyv1.SendFlowEventResponse, error) {
	return l.flows.SendFlowEvent(l.Ctx, &volleyv1.SendFlowEventRequest{JobId: "f", Event: name})
}

// wantRun waits for the newest flow, and compares its state and what has run, sorted.
func (l *flowLab) wantRun(want string) {
	l.Helper()
	ended := strings.TrimPrefix(l.ended("f").GetState().String(), "JOB_STATE_")
	l.View(func(st *state.State) {
		if err := st.CheckInvariants(); err != nil {
			l.Error(err)
		}
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	slices.Sort(l.ran)
	if got := strings.Join(append([]string{ended}, l.ran...), " "); got != want {
		shown, _ := l.flows.GetFlow(l.Ctx, &volleyv1.GetFlowRequest{JobId: "f"})
		l.Fatalf("got %s, want %s\n%v", got, want, shown)
	}
	l.ran = nil
}

// awaitReason waits until the explanation of the newest flow has a text.
func (l *flowLab) awaitReason(want string) {
	l.Helper()
	for last := ""; !strings.Contains(last, want); {
		e, err := l.ExplainJob(l.Ctx, &volleyv1.ExplainJobRequest{JobId: "f"})
		if err != nil {
			l.Fatalf("got %q, want %q: %v", last, want, err)
		}
		last = e.GetReason()
	}
}

func TestFlowContinues(t *testing.T) {
	t.Parallel()
	l := newFlowLab(t)
	spec := l.parseFlow("load |  | may_fail: true", "repair {load.exit} | load.exit == 3", "grid | load or repair | spec {space {array: 2}}", "report | grid", "other", "tidy | flow.ended", "alarm | flow.failed")
	l.setResult("load", workertest.Failed(3))
	l.setResult("grid1", workertest.Failed(1))
	l.continueFlow(spec)
	l.wantRun("FAILED alarm grid0 grid1 load other repair,3 tidy")
	l.awaitReason("failed: 1 of 2 tasks: exit code 1")
	l.rerunFlow(&volleyv1.RerunJobRequest{})
	l.wantRun("FAILED alarm grid1 tidy")
	l.setResult("grid1", workertest.Result{})
	l.continueFlow(spec)
	l.wantRun("SUCCEEDED grid1 report tidy")
	l.continueFlow(spec)
	l.wantRun("SUCCEEDED")

	edited := proto.CloneOf(spec)
	edited.Flow.Steps[1].Spec.Command[1] = "better"
	l.continueFlow(edited)
	l.wantRun("SUCCEEDED grid0 grid1 repair,better report tidy")
	l.continueFlow(spec) // the old result of repair counts again, and is not what grid has had
	l.wantRun("SUCCEEDED grid0 grid1 report tidy")
	l.continueFlow(spec)
	l.wantRun("SUCCEEDED")
	spec.Flow.Steps[2].Spec.Resources = &volleyv1.Resources{CpuMilli: 500}
	l.continueFlow(spec)
	l.wantRun("SUCCEEDED")
	l.submit(spec)
	l.wantRun("SUCCEEDED grid0 grid1 load other repair,3 report tidy")
}

func TestFlowChoices(t *testing.T) {
	t.Parallel()
	l := newFlowLab(t)
	spec := l.parseFlow("a", "b | a", "c | b", "d | c")
	spec.Flow.From = []string{"c"}
	l.continueFlow(spec)
	l.wantRun("SUCCEEDED c d")
	l.setResult("b", workertest.Failed(1))
	l.rerunFlow(&volleyv1.RerunJobRequest{})
	l.wantRun("FAILED a b")
	l.rerunFlow(&volleyv1.RerunJobRequest{Only: []string{"d"}})
	l.wantRun("FAILED d")
	l.rerunFlow(&volleyv1.RerunJobRequest{Only: []string{"b", "d"}})
	l.wantRun("FAILED b")
	l.rerunFlow(&volleyv1.RerunJobRequest{Skip: []string{"b"}})
	l.wantRun("SUCCEEDED c d")
	l.rerunFlow(&volleyv1.RerunJobRequest{Only: []string{"c"}})
	l.wantRun("SUCCEEDED c")
	l.rerunFlow(&volleyv1.RerunJobRequest{})
	l.wantRun("SUCCEEDED d")
	_, err := l.RerunJob(l.Ctx, &volleyv1.RerunJobRequest{JobId: "f", From: []string{"e"}})
	wantStatus(t, err, codes.InvalidArgument, "--from", "a, b, c, d")
	_, err = l.RerunJob(l.Ctx, &volleyv1.RerunJobRequest{JobId: "f.a"})
	wantStatus(t, err, codes.FailedPrecondition, "--only STEP")
}

func TestFlowTakesNoResultOfAnotherNight(t *testing.T) {
	t.Parallel()
	l := newFlowLab(t)
	spec := l.parseFlow("load", "report {day} | load")
	runDay := func(day string, load workertest.Result, want string) string {
		spec.Flow.Day = day
		l.setResult("load", load)
		id := l.submit(spec)
		l.wantRun(want)
		return id
	}
	runDay("2020-01-01", workertest.Result{}, "SUCCEEDED load report,2020-01-01")
	second := runDay("2020-01-02", workertest.Failed(1), "FAILED load")
	runDay("2020-01-03", workertest.Failed(1), "FAILED load")
	l.setResult("load", workertest.Result{})
	spec.Flow.Day = ""
	if plan, err := l.PlanJob(l.Ctx, &volleyv1.PlanJobRequest{Spec: spec}); !strings.Contains(fmt.Sprint(plan.GetHints()), "continues the run for 2020-01-03") || !finding.ContinuesEarlierDay.IsIn(plan.GetWarnings()) {
		t.Errorf("after a failure: %v, %v", plan, err)
	}
	l.continueFlow(spec)
	l.wantRun("SUCCEEDED load report,2020-01-03")
	l.rerunFlow(&volleyv1.RerunJobRequest{JobId: second})
	l.wantRun("SUCCEEDED load report,2020-01-02")
	plan, err := l.PlanJob(l.Ctx, &volleyv1.PlanJobRequest{Spec: spec})
	if err != nil || plan.GetFlow().GetDay() < "2021" || plan.GetReused() != 0 || plan.GetChanged() != 2 {
		t.Errorf("after a success: %v, %v", plan, err)
	}
}

func TestFlowRunsAgainForAnotherDay(t *testing.T) {
	t.Parallel()
	l := newFlowLab(t)
	spec := l.parseFlow("extract", "load | extract")
	runDay := func(day, want string, only ...string) {
		spec.Flow.Day, spec.Flow.Only = day, only
		l.continueFlow(spec)
		l.wantRun(want)
	}
	runDay("2020-01-01", "SUCCEEDED extract load")
	runDay("2020-01-02", "SUCCEEDED extract load")
	runDay("2020-01-02", "SUCCEEDED")
	runDay("2020-01-03", "SUCCEEDED load", "load")
	runDay("2020-01-03", "SUCCEEDED extract")
	runDay("", "SUCCEEDED") // midnight alone does not repeat work that knows no day
}

func TestFlowApproval(t *testing.T) {
	t.Parallel()
	l := newFlowLab(t)
	spec := l.parseFlow("build v1", "ship | build and event.approved")
	l.setResult("ship", workertest.Failed(1))
	l.continueFlow(spec)
	l.awaitReason("step ship waits for the event approved")
	_, err := l.sendEvent("aproved")
	wantStatus(t, err, codes.InvalidArgument, "its events: approved")
	edited := l.parseFlow("build v2", "ship | build and event.approved")
	for _, planned := range []*volleyv1.JobSpec{spec, edited} {
		if plan, err := l.PlanJob(l.Ctx, &volleyv1.PlanJobRequest{Spec: planned}); plan.GetLiveJobId() != "1" || plan.GetSameWork() != (planned == spec) {
			t.Errorf("%v, %v", plan, err)
		}
	}
	l.Restart()
	l.View(l.api.Resume)
	l.connect(2)
	l.must(l.sendEvent("approved"))
	l.wantRun("FAILED build,v1 ship")
	l.must(l.sendEvent("approved")) // the answer may have been lost
	l.continueFlow(spec)
	l.wantRun("FAILED ship")
	l.continueFlow(edited)
	l.awaitReason("step ship waits for the event approved")
	l.must(l.CancelJob(l.Ctx, &volleyv1.CancelJobRequest{JobId: "f"}))
	l.wantRun("FAILED build,v2")
}

func TestFlowHandsValuesOn(t *testing.T) {
	t.Parallel()
	l := newFlowLab(t)
	spec := l.parseFlow(`search {x} |  | spec {metric {name: "loss" goal: GOAL_MIN}}`, "final {search.x} {search.best} {search.model.id} | search.best < 0.2",
		"ranks | final | spec {multi_node {nodes: 1}}", "points | ranks.n == 1 | spec {multi_node {nodes: 1}}", "typo {ranks.m} | points")
	spec.Flow.Steps[0].Spec.Space, spec.Flow.Steps[3].Spec.Space = sweep("", 10, 20).GetSpace(), sweep("", 1).GetSpace()
	l.setResult("search0", workertest.Result{Metric: new(0.5)})
	l.setResult("search1", workertest.Result{Metric: new(0.1), Output: `{"model": {"id": 123456789012345678901234567890}}`})
	l.setResult("ranks", workertest.Result{Output: `{"n": 1}`})
	l.continueFlow(spec)
	l.wantRun("FAILED final,20,0.1,123456789012345678901234567890 points ranks search0 search1")
	l.awaitReason(`ranks has reported no "m" (the keys of its results: n)`)
}

func TestFlowRetriesInOneJob(t *testing.T) {
	t.Parallel()
	l := newFlowLab(t)
	spec := l.parseFlow(`arrived |  | retry_every_ms: 10 retry_for_ms: 400000 late_lasts_ms: 1`, "call | arrived.late")
	l.setResult("arrived", workertest.Failed(1))
	l.continueFlow(spec)
	l.Until("the third try", func(st *state.State) bool { return st.Job(1).FlowRun().GetSteps()[0].GetTries() >= 3 })
	l.setResult("arrived", workertest.Result{})
	if job := l.ended("f"); job.GetCounts().GetSucceeded() != 2 || l.number("f.arrived") != 2 || l.number("f.call") != 3 {
		t.Errorf("%v", job)
	}
}

func TestFlowWaitsForQuota(t *testing.T) {
	t.Parallel()
	l := newFlowLab(t)
	l.must(volleyv1.NewShareServiceClient(l.Conn).PutQuota(l.Ctx, &volleyv1.PutQuotaRequest{Quota: &volleyv1.Quota{Subject: state.QueueSubject("default").Proto(), Jobs: new(uint64(1))}}))
	l.continueFlow(l.parseFlow("huge |  | spec {resources {cpu_milli: 99000}}", "b", `c | b | spec {depends_on {job_id: "nothing"}}`))
	l.awaitReason("step b waits to be accepted: quota exceeded")
	l.must(l.CancelJob(l.Ctx, &volleyv1.CancelJobRequest{JobId: "f.huge"}))
	l.wantRun("FAILED b")
	l.awaitReason(`there is no job "nothing"`)
}
