// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestIdempotencyKey(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	req := &volleyv1.SubmitJobRequest{Spec: array("a", 3), IdempotencyKey: "k"}
	ids := make([]string, 16)
	var wg sync.WaitGroup
	for n := range ids {
		wg.Go(func() {
			if r, err := c.SubmitJob(c.Ctx, req); err != nil {
				t.Error(err)
			} else {
				ids[n] = r.GetJobId()
			}
		})
	}
	wg.Wait()
	for _, id := range ids {
		if id != "1" {
			t.Errorf("one key made jobs %v", ids)
			break
		}
	}
	c.Restart()
	// Also for a spec that would not be taken now.
	r, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: &volleyv1.JobSpec{}, IdempotencyKey: "k"})
	if err != nil || r.GetJobId() != "1" || !r.GetExisted() || r.GetJob().GetName() != "a" {
		t.Errorf("after a restart: %v, %v", r, err)
	}
	r, err = c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: array("a", 3), IdempotencyKey: "other"})
	if err != nil || r.GetJobId() != "2" || r.GetExisted() {
		t.Errorf("another key: %v, %v", r, err)
	}
	_, err = c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: array("a", 3), IdempotencyKey: strings.Repeat("k", 256)})
	wantStatus(t, err, codes.InvalidArgument, "idempotency_key", "256", "255")
}

//test:system
//test:norace
func TestSubmitRefuses(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.submit(array("ten", 10))
	digest := make([]byte, 32)
	for name, tc := range map[string]struct {
		change func(*volleyv1.JobSpec)
		code   codes.Code
		texts  []string
	}{
		"no name":          {func(s *volleyv1.JobSpec) { s.Name = "" }, 0, []string{`name ""`}},
		"long name":        {func(s *volleyv1.JobSpec) { s.Name = strings.Repeat("n", 1<<20) }, 0, []string{`name "nnn`, "…"}},
		"odd name":         {func(s *volleyv1.JobSpec) { s.Name = "a:b" }, 0, []string{`name "a:b"`}},
		"name of digits":   {func(s *volleyv1.JobSpec) { s.Name = "17" }, 0, []string{`name "17"`, "job id"}},
		"queue":            {func(s *volleyv1.JobSpec) { s.Queue = "a b" }, 0, []string{`queue "a b"`}},
		"no command":       {func(s *volleyv1.JobSpec) { s.Command = nil }, 0, []string{"command has 0 words", "run 0 bytes"}},
		"both":             {func(s *volleyv1.JobSpec) { s.Run = "true" }, 0, []string{"command has 1 words", "run 4 bytes"}},
		"empty program":    {func(s *volleyv1.JobSpec) { s.Command = []string{"", "x"} }, 0, []string{"command[0]"}},
		"NUL":              {func(s *volleyv1.JobSpec) { s.Command = []string{"a", "b\x00"} }, 0, []string{"command[1]", "NUL"}},
		"unknown name":     {func(s *volleyv1.JobSpec) { s.Command = []string{"a", "{lr}"} }, 0, []string{"command[1]", "{lr}"}},
		"records, no map":  {func(s *volleyv1.JobSpec) { s.Command = []string{"a", "{records}"} }, 0, []string{"{records}", "no map"}},
		"env template":     {func(s *volleyv1.JobSpec) { s.Env = []*volleyv1.EnvVar{{Name: "A", Value: "{b}"}} }, 0, []string{"env.A", "{b}"}},
		"env name":         {func(s *volleyv1.JobSpec) { s.Env = []*volleyv1.EnvVar{{Name: "A=B"}} }, 0, []string{"env[0]", `"A=B"`}},
		"env of ours":      {func(s *volleyv1.JobSpec) { s.Env = []*volleyv1.EnvVar{{Name: "VOLLEY_INDEX"}} }, 0, []string{"VOLLEY_INDEX"}},
		"workdir":          {func(s *volleyv1.JobSpec) { s.Workdir = "rel" }, 0, []string{`workdir "rel"`, "absolute"}},
		"negative memory":  {func(s *volleyv1.JobSpec) { s.Resources = &volleyv1.Resources{MemoryBytes: -5} }, 0, []string{"memory_bytes -5"}},
		"negative cpu":     {func(s *volleyv1.JobSpec) { s.Resources = &volleyv1.Resources{CpuMilli: -1} }, 0, []string{"cpu_milli -1"}},
		"negative gpu":     {func(s *volleyv1.JobSpec) { s.Resources = &volleyv1.Resources{Gpu: -1} }, 0, []string{"gpu -1"}},
		"negative timeout": {func(s *volleyv1.JobSpec) { s.TimeoutMs = -1 }, 0, []string{"timeout_ms -1"}},
		"endless timeout":  {func(s *volleyv1.JobSpec) { s.TimeoutMs = math.MaxInt64 }, 0, []string{"timeout_ms 9223372036854775807"}},
		"negative grace":   {func(s *volleyv1.JobSpec) { s.GraceMs = -1 }, 0, []string{"grace_ms -1"}},
		"priority":         {func(s *volleyv1.JobSpec) { s.Priority = 10_000 }, 0, []string{"priority 10000"}},
		"attempts":         {func(s *volleyv1.JobSpec) { s.Retry = &volleyv1.Retry{Attempts: 101} }, 0, []string{"retry.attempts 101"}},
		"star inside": {func(s *volleyv1.JobSpec) {
			s.Retry = &volleyv1.Retry{Rules: []*volleyv1.RetryRule{{OnReason: "a*b", Action: volleyv1.RetryAction_RETRY_ACTION_EXIT}}}
		}, 0, []string{"retry.rules[0]", `"a*b"`}},
		"exit code": {func(s *volleyv1.JobSpec) {
			s.Retry = &volleyv1.Retry{Rules: []*volleyv1.RetryRule{{OnExitCode: "one", Action: volleyv1.RetryAction_RETRY_ACTION_EXIT}}}
		}, 0, []string{"on_exit_code", `"one"`}},
		"no condition": {func(s *volleyv1.JobSpec) {
			s.Retry = &volleyv1.Retry{Rules: []*volleyv1.RetryRule{{Action: volleyv1.RetryAction_RETRY_ACTION_EXIT}}}
		}, 0, []string{"retry.rules[0]", "no condition"}},
		"no action": {func(s *volleyv1.JobSpec) {
			s.Retry = &volleyv1.Retry{Rules: []*volleyv1.RetryRule{{OnReason: "*"}}}
		}, 0, []string{"retry.rules[0].action"}},
		"metric goal": {func(s *volleyv1.JobSpec) { s.Metric = &volleyv1.Metric{Name: "loss"} }, 0, []string{"metric.goal"}},
		"input leads out": {func(s *volleyv1.JobSpec) {
			s.Inputs = []*volleyv1.Input{{Path: "../x", Digest: digest}}
		}, 0, []string{"inputs[0]", `"../x"`}},
		"input above the root": {func(s *volleyv1.JobSpec) {
			s.Layout, s.Inputs = &volleyv1.ProjectLayout{StartDir: "/p"}, []*volleyv1.Input{{Path: "../../x", Digest: digest}}
		}, 0, []string{"inputs[0]", `"../../x"`}},
		"uv project leads out": {func(s *volleyv1.JobSpec) { s.Layout = &volleyv1.ProjectLayout{UvProject: ".."} }, 0, []string{"layout", `".."`}},
		"input digest":         {func(s *volleyv1.JobSpec) { s.Inputs = []*volleyv1.Input{{Path: "x", Digest: []byte{1}}} }, 0, []string{"inputs[0] x", "1 bytes"}},
		"input twice": {func(s *volleyv1.JobSpec) {
			s.Inputs = []*volleyv1.Input{{Path: "x", Digest: digest, External: "/x"}, {Path: "x", Digest: digest, External: "/x"}}
		}, 0, []string{"inputs[1]", `"x"`, "twice"}},
		"input is a link that leads out": {func(s *volleyv1.JobSpec) {
			s.Inputs = []*volleyv1.Input{{Path: "a/x", Digest: digest, Link: "../../x"}}
		}, 0, []string{"inputs[0] a/x", `"../../x"`, "lead out"}},
		"input is two things": {func(s *volleyv1.JobSpec) {
			s.Inputs = []*volleyv1.Input{{Path: "x", Digest: digest, Link: "y", Directory: true}}
		}, 0, []string{"inputs[0] x", "one of"}},
		"input not stored":  {func(s *volleyv1.JobSpec) { s.Inputs = []*volleyv1.Input{{Path: "x", Digest: digest}} }, codes.FailedPrecondition, []string{"inputs[0] x", "not stored"}},
		"label":             {func(s *volleyv1.JobSpec) { s.Labels = []*volleyv1.Label{{Key: "a=b"}} }, 0, []string{"labels[0]", `"a=b"`}},
		"label twice":       {func(s *volleyv1.JobSpec) { s.Labels = []*volleyv1.Label{{Key: "a"}, {Key: "a"}} }, 0, []string{"labels[1]", `"a"`}},
		"depends on none":   {func(s *volleyv1.JobSpec) { s.DependsOn = []*volleyv1.Dependency{{}} }, 0, []string{"dependsOn[0]"}},
		"depends, unknown":  {func(s *volleyv1.JobSpec) { s.DependsOn = []*volleyv1.Dependency{{JobId: "99"}} }, 0, []string{"dependsOn[0]", `"99"`}},
		"depends, no index": {func(s *volleyv1.JobSpec) { s.DependsOn = []*volleyv1.Dependency{{JobId: "ten:10"}} }, 0, []string{"dependsOn[0]", "no index 10"}},
		"unequal": {func(s *volleyv1.JobSpec) {
			s.DependsOn = []*volleyv1.Dependency{{JobId: "ten", Type: volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N}}
			s.Space = array("", 11).GetSpace()
		}, 0, []string{"dependsOn[0]", "10 tasks, this one 11"}},
		"sequential single": {func(s *volleyv1.JobSpec) {
			s.DependsOn = []*volleyv1.Dependency{{Type: volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL}}
		}, 0, []string{"dependsOn[0]", "SEQUENTIAL"}},
		"space of nothing": {func(s *volleyv1.JobSpec) { s.Space = &volleyv1.Space{} }, 0, []string{"space is empty"}},
		"empty array":      {func(s *volleyv1.JobSpec) { s.Space = array("", 0).GetSpace() }, 0, []string{"0 tasks"}},
		"2^64-1 tasks":     {func(s *volleyv1.JobSpec) { s.Space = array("", math.MaxUint64).GetSpace() }, 0, []string{"18446744073709551615 tasks"}},
		"NaN": {func(s *volleyv1.JobSpec) {
			s.Space = sweep("", 1).GetSpace()
			s.Space.GetSweep().Params[0].Axis = &volleyv1.Param_FloatRange{FloatRange: &volleyv1.FloatRange{Min: math.NaN(), Max: 1, Steps: 3}}
		}, 0, []string{"sweep.params.x"}},
		"case": {func(s *volleyv1.JobSpec) {
			s.Space = sweep("", 1).GetSpace()
			p := proto.CloneOf(s.Space.GetSweep().Params[0])
			p.Name = "X"
			s.Space.GetSweep().Params = append(s.Space.GetSweep().Params, p)
		}, 0, []string{`"x" and "X"`, "VOLLEY_PARAM_X"}},
		"malformed manifest": {func(s *volleyv1.JobSpec) {
			s.Space = &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: &volleyv1.Map{Manifest: []byte("rubbish")}}}
		}, 0, []string{"manifest"}},
		"huge manifest": {func(s *volleyv1.JobSpec) {
			s.Space = &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: &volleyv1.Map{Manifest: make([]byte, 32<<20+1)}}}
		}, 0, []string{"map.manifest has 33554433 bytes"}},
		"huge": {func(s *volleyv1.JobSpec) { s.Command = []string{"a", strings.Repeat("x", 44<<20)} }, 0, []string{"the job has", "bytes, at most"}},
	} {
		t.Run(name, func(t *testing.T) {
			spec := single("bad")
			tc.change(spec)
			if tc.code == 0 {
				tc.code = codes.InvalidArgument
			}
			_, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec})
			wantStatus(t, err, tc.code, tc.texts...)
			if err != nil && len(err.Error()) > 2000 {
				t.Errorf("the error has %d bytes", len(err.Error()))
			}
		})
	}
	_, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{})
	wantStatus(t, err, codes.InvalidArgument, "spec is missing")
	if r, err := c.ListJobs(c.Ctx, &volleyv1.ListJobsRequest{}); err != nil || len(r.GetJobs()) != 1 {
		t.Errorf("a refused submit left a job behind: %v, %v", r, err)
	}
}

func TestSubmitTakes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.submit(array("ten", 10))
	for name, spec := range map[string]*volleyv1.JobSpec{
		"10^18":     array("a", 1e18),
		"all names": {Name: "a", Run: "echo {x} {index} {attempt} {job} {size} {{}}", Space: sweep("", 1).GetSpace()},
		"depends": {Name: "a", Command: []string{"true"}, Space: array("", 10).GetSpace(), DependsOn: []*volleyv1.Dependency{
			{JobId: "ten"},
			{JobId: "1:9"},
			{JobId: "ten:3"},
			{JobId: "1", Type: volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N},
			{Type: volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL},
		}},
		"contact":  {Name: "a", Command: []string{"true"}, Env: []*volleyv1.EnvVar{{Name: "VOLLEY_CRAWL_CONTACT", Value: "https://a.example"}}},
		"external": {Name: "a", Command: []string{"true"}, Inputs: []*volleyv1.Input{{Path: "x/y", Digest: make([]byte, 32), External: "/big"}}},
		"links and directories": {Name: "a", Command: []string{"true"}, Inputs: []*volleyv1.Input{
			{Path: "d", Digest: make([]byte, 32), Directory: true}, {Path: "d/up", Digest: make([]byte, 32), Link: "../x"},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec})
			if err != nil {
				t.Fatal(err)
			}
			if r.GetJob().GetQueue() != "default" || r.GetJob().GetCreatedAt() == 0 || r.GetExisted() {
				t.Errorf("answer is %v", r)
			}
			for _, d := range c.describe(r.GetJobId()).GetDependsOn() {
				if d.GetType() != volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL && !strings.HasPrefix(d.GetJobId(), "1") {
					t.Errorf("dependency is not resolved: %v", d)
				}
			}
		})
	}
}

// TestMetricOfReusedResults: what is taken over is ranked by the metric that is asked for
// now, also when it was taken over several times, and by none that it has not reported.
func TestMetricOfReusedResults(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.Worker(workertest.Options{NodeID: "n", Run: func(task workertest.Task) workertest.Result {
		r := workertest.Result{Output: fmt.Sprintf(`{"loss":%d,"eval":{"acc":%d},"name":"x"}`, 10-task.Index, task.Index)}
		if task.Index == 1 {
			r.Output = "" // it reports nothing
		}
		if name := task.Spec.GetMetric().GetName(); name != "" {
			if v := jobresults.MetricOf([]byte(r.Output), name); !math.IsNaN(v) {
				r.Metric = &v
			}
		}
		return r
	}})
	for _, tc := range []struct {
		metric string
		goal   volleyv1.Goal
		want   []uint64
		best   float64
	}{
		{"", 0, nil, 0},
		{"loss", volleyv1.Goal_GOAL_MIN, []uint64{3, 2, 0}, 7},
		{"loss", volleyv1.Goal_GOAL_MAX, []uint64{0, 2, 3}, 10},
		{"eval.acc", volleyv1.Goal_GOAL_MIN, []uint64{0, 2, 3}, 0},
		{"name", volleyv1.Goal_GOAL_MIN, nil, 0},
		{"loss", volleyv1.Goal_GOAL_MIN, []uint64{3, 2, 0}, 7},
	} {
		spec := sweep("s", 1, 2, 3, 4)
		if tc.metric != "" {
			spec.Metric = &volleyv1.Metric{Name: tc.metric, Goal: tc.goal}
		}
		r, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec, Reuse: true})
		if err != nil {
			t.Fatal(err)
		}
		c.ended(r.GetJobId())
		if tc.metric == "" {
			continue
		}
		rows, _ := c.results(&volleyv1.ListResultsRequest{JobId: r.GetJobId(), Order: volleyv1.ResultOrder_RESULT_ORDER_METRIC})
		if got := indexes(rows); !slices.Equal(got, tc.want) {
			t.Errorf("by %s: %v, want %v", tc.metric, got, tc.want)
		}
		best := r.GetJob().GetBest()
		if (best == nil) != (tc.want == nil) || best.GetValue() != tc.best {
			t.Errorf("the best by %s is %v, want %v", tc.metric, best, tc.best)
		}
	}
}

func TestMetricOf(t *testing.T) {
	t.Parallel()
	long := `{"pad":"` + strings.Repeat("x", 2000) + `","eval":{"loss":2}}`
	for _, tc := range []struct {
		output, name string
		want         float64
	}{{long, "eval.loss", 2}, {long, "eval.acc", math.NaN()}, {"", "loss", math.NaN()}, {"[1]", "loss", math.NaN()}, {`{"loss":"1"}`, "loss", 1}} {
		if got := jobresults.MetricOf([]byte(tc.output), tc.name); got != tc.want && !(math.IsNaN(got) && math.IsNaN(tc.want)) {
			t.Errorf("%s of %.20s: %v", tc.name, tc.output, got)
		}
	}
}

// TestSubmitJobs: the jobs of one call succeed or fail by themselves, and get their ids in order.
func TestSubmitJobs(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	service := volleyv1.NewSubmitServiceClient(c.Conn)
	after := func(name, id string) *volleyv1.JobSpec {
		spec := single(name)
		spec.DependsOn = []*volleyv1.Dependency{{JobId: id}}
		return spec
	}
	c.submit(single("first"))
	quota := &volleyv1.Quota{Subject: state.Subject{Kind: volleyv1.SubjectKind_SUBJECT_KIND_QUEUE, Name: "default"}.Proto(), Jobs: new(uint64(3))}
	if _, err := volleyv1.NewShareServiceClient(c.Conn).PutQuota(c.Ctx, &volleyv1.PutQuotaRequest{Quota: quota}); err != nil {
		t.Fatal(err)
	}
	req := &volleyv1.SubmitJobsRequest{Jobs: []*volleyv1.SubmitJobRequest{
		{Spec: after("dependent", "1"), IdempotencyKey: "a"},
		{Spec: single("a b")},
		{},
		{Spec: after("orphan", "99")},
		{Spec: single("plain"), IdempotencyKey: "b"},
		{Spec: single("same-key"), IdempotencyKey: "b"},
		{Spec: single("over-quota")},
	}}
	for _, want := range [][]string{
		{"2 dependent false", `InvalidArgument name "a b"`, "InvalidArgument spec is missing", "InvalidArgument dependsOn[0]", "3 plain false", "3 plain true", "FailedPrecondition"},
		{"2 dependent true", "Invalid", "Invalid", "Invalid", "3 plain true", "3 plain true", "FailedPrecondition"},
	} {
		r, err := service.SubmitJobs(c.Ctx, req)
		if err != nil || len(r.GetOutcomes()) != len(want) {
			t.Fatalf("%v, %v", r, err)
		}
		for i, o := range r.GetOutcomes() {
			got := fmt.Sprintf("%s %s", codes.Code(o.GetErrorCode()), o.GetErrorMessage())
			if s := o.GetSubmitted(); s != nil {
				got = fmt.Sprintf("%s %s %t", s.GetJobId(), s.GetJob().GetName(), s.GetExisted())
			}
			if !strings.HasPrefix(got, want[i]) {
				t.Errorf("jobs[%d]: %s, want %s", i, got, want[i])
			}
		}
		c.Restart()
		service = volleyv1.NewSubmitServiceClient(c.Conn)
	}
	if r, err := service.SubmitJobs(c.Ctx, &volleyv1.SubmitJobsRequest{}); err != nil || len(r.GetOutcomes()) != 0 {
		t.Errorf("no jobs: %v, %v", r, err)
	}
	_, err := service.SubmitJobs(c.Ctx, &volleyv1.SubmitJobsRequest{Jobs: slices.Repeat(req.GetJobs()[:1], maxJobsInCall+1)})
	wantStatus(t, err, codes.InvalidArgument, "jobs has 1001", "1000")
}
