// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// checkpointsPerTask is in how many earlier jobs a task looks for a checkpoint.
const checkpointsPerTask = 4

// model is what the user of a job file sees: a grid of x and y, a program and
// one input.
type model struct {
	xs, ys   []int64
	swapped  bool // y is declared first
	program  string
	input    byte
	fillings int
	// reads is a placeholder for the place of a task: "", {index} or {size}.
	reads string
}

func (m model) spec(name string) *volleyv1.JobSpec {
	s := sweep(name, m.xs...)
	y := sweep(name, m.ys...).GetSpace().GetSweep().GetParams()[0]
	y.Name = "y"
	sw := s.GetSpace().GetSweep()
	sw.Params = append(sw.Params, y)
	if m.swapped {
		slices.Reverse(sw.Params)
	}
	s.Command = []string{m.program, "{x}", "{y}", m.reads}
	digest := make([]byte, 32)
	digest[0] = m.input
	s.Inputs = []*volleyv1.Input{{Path: "in", Digest: digest, External: "/in"}}
	s.Checkpoint = &volleyv1.Checkpoint{}
	return s
}

// points by index, as the identity that the user has in mind.
func (m model) points() (work, params []string) {
	add := func(x, y int64) {
		p := fmt.Sprintf("%d/%d", x, y)
		place := m.reads
		switch m.reads {
		case "{index}":
			place += fmt.Sprint(len(params))
		case "{size}":
			place += fmt.Sprint(len(m.xs) * len(m.ys))
		}
		params = append(params, p)
		work = append(work, fmt.Sprintf("%s %d %s %s", m.program, m.input, p, place))
	}
	if m.swapped {
		for _, y := range m.ys {
			for _, x := range m.xs {
				add(x, y)
			}
		}
		return work, params
	}
	for _, x := range m.xs {
		for _, y := range m.ys {
			add(x, y)
		}
	}
	return work, params
}

func (m model) edit(rt *rapid.T) model {
	m.xs, m.ys = slices.Clone(m.xs), slices.Clone(m.ys)
	drop := func(list []int64) []int64 {
		if len(list) > 1 {
			list = slices.Delete(list, 0, 1)
		}
		return list
	}
	switch rapid.SampledFrom([]string{"same", "more x", "more y", "less x", "less y", "order", "values", "program", "input", "reads"}).Draw(rt, "edit") {
	case "more x":
		m.fillings++
		m.xs = append(m.xs, int64(100+m.fillings))
	case "more y":
		m.fillings++
		m.ys = append([]int64{int64(100 + m.fillings)}, m.ys...)
	case "less x":
		m.xs = drop(m.xs)
	case "less y":
		m.ys = drop(m.ys)
	case "order":
		m.swapped = !m.swapped
	case "values":
		slices.Reverse(m.xs)
	case "program":
		m.program = rapid.SampledFrom([]string{"f", "g"}).Draw(rt, "program")
	case "reads":
		m.reads = rapid.SampledFrom([]string{"", "{index}", "{size}"}).Draw(rt, "reads")
	case "input":
		m.input = rapid.ByteRange(0, 1).Draw(rt, "input")
	}
	return m
}

// TestReuseAgainstOracle edits and submits a job again and again, with random
// failures between, and compares what is run with what the user would say has
// to be: no point that was done is run, and none that was not is left out.
//
//test:system
//test:norace
func TestReuseAgainstOracle(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	number := 0
	// run is exchanged between jobs, when no task is anywhere.
	run := func(workertest.Task) workertest.Result { return workertest.Result{} }
	c.Worker(workertest.Options{NodeID: "n", CPUs: 64, Run: func(task workertest.Task) workertest.Result { return run(task) }})
	rapid.Check(t, func(rt *rapid.T) {
		number++
		name := fmt.Sprintf("job-%d", number)
		m := model{xs: []int64{1, 2, 3}, ys: []int64{1, 2}, program: "f"}
		done, had, hadParams := map[string]string{}, map[string]bool{}, map[string]bool{}
		saved := map[string][]string{} // the tasks that have begun a point, the newest first
		for range rapid.IntRange(2, 6).Draw(rt, "submits") {
			work, params := m.points()
			want := &volleyv1.PlanJobResponse{Total: uint64(len(work))}
			for i, w := range work {
				switch {
				case done[w] != "":
					want.Reused++
				case had[w]:
					want.Failed++
				case hadParams[params[i]]:
					want.Changed++
				default:
					want.NewPoints++
				}
			}
			spec := m.spec(name)
			got, err := c.PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: spec})
			if err != nil {
				rt.Fatal(err)
			}
			explained := uint64(0)
			for _, r := range got.GetRunReasons() {
				explained += r.GetCount()
			}
			if explained != got.GetTotal()-got.GetReused() {
				rt.Fatalf("not every task that runs has a reason: %v", got)
			}
			got.Reasons, got.PreviousJobId, got.RunReasons, got.KnowsProvenance = nil, "", nil, false
			got.HasEdits = false
			got.ChangedPaths = nil
			if repeated := got.GetRepeated().GetCount(); repeated > got.GetTotal()-got.GetReused() {
				rt.Fatalf("%d tasks are repeated, but fewer run: %v", repeated, got)
			}
			got.Repeated = nil
			if !proto.Equal(got, want) {
				rt.Fatalf("plan is %v, want %v", got, want)
			}
			fails := rapid.SliceOfN(rapid.Bool(), len(work), len(work)).Draw(rt, "fails")
			ran := map[uint64]bool{}
			run = func(task workertest.Task) workertest.Result {
				ran[task.Index] = true
				if fails[task.Index] {
					return workertest.Failed(1)
				}
				return workertest.Result{Output: fmt.Sprintf(`"%s"`, work[task.Index])}
			}
			reuse := rapid.IntRange(0, 4).Draw(rt, "reuse") > 0
			r, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec, Reuse: reuse})
			if err != nil {
				rt.Fatal(err)
			}
			j := c.ended(r.GetJobId())
			rows, _ := c.results(&volleyv1.ListResultsRequest{JobId: r.GetJobId()})
			for i, w := range work {
				skip := reuse && done[w] != ""
				if ran[uint64(i)] == skip {
					rt.Errorf("index %d (%s): ran %t, done before %q, reuse %t", i, w, ran[uint64(i)], done[w], reuse)
				}
				if skip && (rows[i].GetReusedFrom() == "" || rows[i].GetOutput() != fmt.Sprintf(`"%s"`, w)) {
					rt.Errorf("index %d (%s) took over %v", i, w, rows[i])
				}
			}
			if reuse && j.GetCounts().GetSkipped() != want.GetReused() {
				rt.Errorf("%d skipped, %d planned", j.GetCounts().GetSkipped(), want.GetReused())
			}
			kept := c.describe(r.GetJobId()).GetSpec()
			for i, w := range work {
				had[w], hadParams[params[i]] = true, true
				if ran[uint64(i)] && !fails[i] {
					done[w] = r.GetJobId()
				}
				if ran[uint64(i)] && reuse {
					got := sources(kept, uint64(i))
					if want := saved[w][:min(len(saved[w]), checkpointsPerTask)]; !slices.Equal(got, want) {
						rt.Errorf("index %d (%s) may go on from %v, want %v", i, w, got, want)
					}
				}
				saved[w] = slices.Insert(saved[w], 0, fmt.Sprintf("%s:%d", r.GetJobId(), i))
			}
			m = m.edit(rt)
		}
	})
}

// sources are the tasks whose checkpoint one may begin with.
func sources(spec *volleyv1.JobSpec, i uint64) (list []string) {
	for _, s := range spec.GetCheckpoint().GetSources() {
		if i >= s.GetFirst() && i < s.GetFirst()+s.GetCount() {
			list = append(list, fmt.Sprintf("%s:%d", s.GetJobId(), s.GetFromFirst()+i-s.GetFirst()))
		}
	}
	return list
}

// TestChainsOfReuse: what was taken over can be taken over again, from a job
// whose own origin was purged.
func TestChainsOfReuse(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{KeepJobs: 1, KeepAge: -1})
	w := c.Worker(workertest.Options{NodeID: "n", Run: func(task workertest.Task) workertest.Result {
		return workertest.Result{Output: fmt.Sprint(task.Job)}
	}})
	reuse := func(spec *volleyv1.JobSpec) string {
		r, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec, Reuse: true})
		if err != nil {
			t.Fatal(err)
		}
		c.ended(r.GetJobId())
		return r.GetJobId()
	}
	first := reuse(sweep("s", 1, 2))
	second := reuse(sweep("s", 1, 2, 3))
	c.Until("the first is purged", func(s *state.State) bool { return s.Job(1) == nil })
	third := reuse(sweep("s", 4, 3, 2, 1))
	rows, _ := c.results(&volleyv1.ListResultsRequest{JobId: third})
	var from, outputs []string
	for _, r := range rows {
		made := ""
		if r.GetReusedFrom() != "" {
			made = fmt.Sprintf("%s:%d", r.GetReusedFrom(), r.GetReusedIndex())
		}
		from, outputs = append(from, made), append(outputs, r.GetOutput())
	}
	if want := []string{"", second + ":2", first + ":1", first + ":0"}; !slices.Equal(from, want) {
		t.Errorf("reused from %v, want %v", from, want)
	}
	if want := []string{"3", "2", "1", "1"}; !slices.Equal(outputs, want) {
		t.Errorf("outputs are %v, want %v", outputs, want)
	}
	if w.Runs(3, 1)+w.Runs(3, 2)+w.Runs(3, 3) != 0 {
		t.Error("what was taken over was run")
	}
}

// TestReuseOfManyJobs: a point counts as done however many jobs of the name came after.
func TestReuseOfManyJobs(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.Worker(workertest.Options{NodeID: "n"})
	var all []int64
	for x := range int64(40) {
		c.submit(sweep("s", x))
		all = append(all, x)
	}
	c.Until("all have ended", func(s *state.State) bool {
		for id := range uint64(40) {
			if !s.Job(id + 1).Terminal() {
				return false
			}
		}
		return true
	})
	r, err := c.PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: sweep("s", append(all, 99)...)})
	if err != nil || r.GetReused() != 40 || r.GetNewPoints() != 1 {
		t.Errorf("plan is %v, %v", r, err)
	}
}

// TestKeepDone takes over what another program has made, but not at another place where
// the tasks know theirs.
func TestKeepDone(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.Worker(workertest.Options{NodeID: "n", Run: func(task workertest.Task) workertest.Result {
		if task.Index == 1 {
			return workertest.Failed(1)
		}
		return workertest.Result{}
	}})
	spec := sweep("s", 1, 2, 3)
	c.submit(spec)
	parts := array("parts", 3)
	parts.Command = []string{"part", "{index}", "{size}"}
	c.submit(parts)
	c.ended("s")
	c.ended("parts")
	for _, tt := range []struct {
		name     string
		spec     *volleyv1.JobSpec
		keepDone bool
		reused   uint64
	}{
		{"another program", sweep("s", 1, 2, 3), false, 0},
		{"another program, keep what is done", sweep("s", 1, 2, 3), true, 2},
		{"another program and more points", sweep("s", 4, 3, 2, 1), true, 2},
		{"another size", array("parts", 4), true, 0},
		{"another program with the same parts", array("parts", 3), true, 2},
	} {
		tt.spec.Command = []string{"mended", "{index}", "{size}"}
		if tt.spec.GetName() == "s" {
			tt.spec.Command = []string{"mended"}
		}
		r, err := c.PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: tt.spec, KeepDone: tt.keepDone})
		if err != nil || r.GetReused() != tt.reused {
			t.Errorf("%s: plan is %v, %v; want %d reused", tt.name, r, err, tt.reused)
		}
	}
}

// What has failed since it last succeeded runs again: the program was changed between, and its
// old result was wanted no more.
func TestKeepDoneRunsWhatFailedLast(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	var fails atomic.Bool
	c.Worker(workertest.Options{NodeID: "n", Run: func(task workertest.Task) workertest.Result {
		if fails.Load() && task.Index == 1 {
			return workertest.Failed(1)
		}
		return workertest.Result{}
	}})
	run := func(program string, xs ...int64) {
		spec := sweep("s", xs...)
		spec.Command = []string{program}
		c.ended(c.submit(spec))
	}
	run("old", 1, 2, 3)
	fails.Store(true)
	run("new", 1, 2, 3)
	for _, xs := range [][]int64{{1, 2, 3}, {3, 2, 1, 4}} {
		spec := sweep("s", xs...)
		spec.Command = []string{"mended"}
		r, err := c.PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: spec, KeepDone: true})
		if err != nil || r.GetReused() != 2 || r.GetFailed() != 1 {
			t.Errorf("plan of %v is %v, %v; want 2 reused, 1 failed", xs, r, err)
		}
	}
}

// What has succeeded with other inputs than were submitted runs again, also where all else of
// the job is taken over.
func TestChangedInputsRunAgain(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.Worker(workertest.Options{NodeID: "n", Run: func(task workertest.Task) workertest.Result {
		if task.Index == 1 {
			return workertest.Result{Reason: "input in has changed since it was submitted: " + sharding.ChangedInput}
		}
		return workertest.Result{}
	}})
	c.submit(sweep("s", 1, 2, 3))
	c.ended("s")
	for _, tt := range []struct {
		spec             *volleyv1.JobSpec
		keepDone         bool
		reused, repeated uint64
	}{
		{sweep("s", 1, 2, 3), false, 2, 1},
		{sweep("s", 3, 2), false, 1, 1},
		{sweep("s", 1, 2, 3), true, 3, 0},
	} {
		r, err := c.PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: tt.spec, KeepDone: tt.keepDone})
		if err != nil || r.GetReused() != tt.reused || r.GetChanged() != tt.repeated || r.GetFailed() != 0 {
			t.Errorf("plan is %v, %v; want %d reused, %d changed", r, err, tt.reused, tt.repeated)
		}
	}
}

func TestReasons(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	m := model{xs: []int64{1, 2}, ys: []int64{1}, program: "f"}
	spec := m.spec("s")
	spec.Env = []*volleyv1.EnvVar{{Name: "A", Value: "1"}, {Name: "B", Value: "1"}}
	c.submit(spec)
	m.program, m.input = "g", 7
	spec = m.spec("s")
	spec.Env = []*volleyv1.EnvVar{{Name: "A", Value: "2"}, {Name: "C", Value: "1"}}
	r, err := c.PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: spec})
	if err != nil {
		t.Fatal(err)
	}
	want := "the command changed since job 1, env A changed since job 1, env C is new since job 1, env B was removed since job 1, /in changed since job 1"
	if got := strings.Join(r.GetReasons(), ", "); got != want || r.GetPreviousJobId() != "1" || r.GetChanged() != 2 || len(r.GetNewInputs()) > 0 {
		t.Errorf("plan is %v", r)
	}
	spec.Inputs[0].Path, spec.Inputs[0].External = "other", "/other"
	r, err = c.PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: spec})
	// Older clients look for the text.
	if err != nil || !slices.Equal(r.GetNewInputs(), []string{"/other"}) || !slices.Contains(r.GetReasons(), "/other is a new input since job 1") {
		t.Errorf("with another input, plan is %v, %v", r, err)
	}
}

// TestShardsAreNotTaken: the same data cut in another way is other work.
func TestShardsAreNotTaken(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.Worker(workertest.Options{NodeID: "n"})
	dir := t.TempDir()
	spec := mapSpec(t, dir, "m", &volleyv1.Shard{By: &volleyv1.Shard_Rows{Rows: 2}}, "a", "b", "c", "d", "e", "f", "g", "h")
	c.submit(spec)
	c.ended("m")
	for rows, want := range map[uint64]uint64{2: 4, 4: 0, 1: 0} {
		other := proto.CloneOf(spec)
		other.GetSpace().GetMap().Shard = &volleyv1.Shard{By: &volleyv1.Shard_Rows{Rows: rows}}
		r, err := c.PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: other})
		if err != nil || r.GetReused() != want {
			t.Errorf("%d rows: %v, %v, want %d reused", rows, r, err, want)
		}
	}
}

// TestPlanBesideALiveJob: what waits or runs elsewhere has not failed.
func TestPlanBesideALiveJob(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	plan := func(spec *volleyv1.JobSpec, want *volleyv1.PlanJobResponse) {
		t.Helper()
		got, err := c.PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: spec})
		if err != nil {
			t.Fatal(err)
		}
		got.Reasons, got.RunReasons, got.KnowsProvenance = nil, nil, false
		if !proto.Equal(got, want) {
			t.Errorf("plan is %v, want %v", got, want)
		}
	}
	w := c.Worker(workertest.Options{NodeID: "n", CPUs: 2, Run: dispatchtest.Hold})
	small := model{xs: []int64{1, 2, 3}, ys: []int64{1}, program: "f"}
	large := model{xs: []int64{1, 2, 3, 4}, ys: []int64{1}, program: "f"}
	c.submit(small.spec("s"))
	c.running("s", 2)
	w.Finish(1, 0, workertest.Result{})
	c.Until("one has ended", func(s *state.State) bool { return s.Job(1).Counts().GetSucceeded() == 1 })
	w.Finish(1, 1, workertest.Failed(1))
	c.Until("two have ended", func(s *state.State) bool { return s.Job(1).Counts().GetFailed() == 1 })
	plan(small.spec("s"), &volleyv1.PlanJobResponse{Total: 3, Reused: 1, Failed: 1, InProgress: 1, PreviousJobId: "1", LiveJobId: "1", SameWork: true})
	plan(large.spec("s"), &volleyv1.PlanJobResponse{Total: 4, Reused: 1, Failed: 1, InProgress: 1, NewPoints: 1, PreviousJobId: "1", LiveJobId: "1"})
	// One that was told to end will not do them.
	if _, err := c.TerminateJob(c.Ctx, &volleyv1.TerminateJobRequest{JobId: "1", Reason: "enough"}); err != nil {
		t.Fatal(err)
	}
	plan(small.spec("s"), &volleyv1.PlanJobResponse{Total: 3, Reused: 1, Failed: 2, PreviousJobId: "1"})
}

// TestPlanOfTheSamePoints does not look at 10^8 of them one by one.
func TestPlanOfTheSamePoints(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	const size = 100_000_000
	c.submit(array("huge", size))
	w := c.Worker(workertest.Options{NodeID: "n", Run: dispatchtest.Hold})
	c.running("huge", 4)
	w.Finish(1, 1, workertest.Result{})
	c.Until("one has ended", func(s *state.State) bool { return s.Job(1).Counts().GetSucceeded() == 1 })
	r, err := c.PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: array("huge", size)})
	if err != nil || r.GetReused() != 1 || r.GetInProgress() != size-1 || r.GetFailed() != 0 || r.GetLiveJobId() != "1" || !r.GetSameWork() {
		t.Errorf("plan is %v, %v", r, err)
	}
	r, err = c.PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: array("huge", size+1)})
	if err != nil || r.GetNewPoints() != size+1 || len(r.GetReasons()) != 1 || !strings.Contains(r.GetReasons()[0], "too many to compare") {
		t.Errorf("plan of one more is %v, %v", r, err)
	}
}

// BenchmarkPlan compares with one earlier job of as many points, half of them
// the same.
func BenchmarkPlan(b *testing.B) {
	for _, size := range benchtest.Cases([]int64{1000, 1_000_000}) {
		b.Run(fmt.Sprintf("points=%d", size), func(b *testing.B) {
			c := newCluster(b, engine.Options{})
			spec := func(from int64) *volleyv1.JobSpec {
				s := sweep("s", 1)
				s.GetSpace().GetSweep().Params = []*volleyv1.Param{{Name: "x", Axis: &volleyv1.Param_IntRange{IntRange: &volleyv1.IntRange{Min: from, Max: from + size - 1}}}}
				return s
			}
			c.submit(spec(0))
			req := &volleyv1.PlanJobRequest{Spec: spec(size / 2)}
			b.ReportAllocs()
			for b.Loop() {
				r, err := c.PlanJob(b.Context(), req)
				if err != nil || r.GetInProgress() != uint64(size/2) || r.GetNewPoints() != uint64(size/2) {
					b.Fatal(r, err)
				}
			}
			b.ReportMetric(float64(size)*float64(b.N)/b.Elapsed().Seconds(), "points/s")
		})
	}
}

// BenchmarkPlanAfterJobs plans a point that the first of many jobs of the name has, each of
// which had another one.
func BenchmarkPlanAfterJobs(b *testing.B) {
	for _, jobs := range benchtest.Cases([]int64{10, 1000}) {
		b.Run(fmt.Sprintf("jobs=%d", jobs), func(b *testing.B) {
			c := newCluster(b, engine.Options{})
			for x := range jobs {
				c.submit(sweep("s", x))
			}
			req := &volleyv1.PlanJobRequest{Spec: sweep("s", 0, -1)}
			b.ReportAllocs()
			for b.Loop() {
				r, err := c.PlanJob(b.Context(), req)
				if err != nil || r.GetInProgress() != 1 || r.GetNewPoints() != 1 {
					b.Fatal(r, err)
				}
			}
		})
	}
}

// TestOverwritten: version 1 does the points 1, 2 and 3, something else some of them, and then
// version 1 is planned again.
func TestOverwritten(t *testing.T) {
	t.Parallel()
	const failing = 9 // the version whose tasks fail
	c := newCluster(t, engine.Options{})
	c.Worker(workertest.Options{NodeID: "n", CPUs: 4, Run: func(task workertest.Task) workertest.Result {
		if task.Spec.GetInputs()[0].GetDigest()[0] == failing {
			return workertest.Failed(1)
		}
		return workertest.Result{}
	}})
	for _, tt := range []struct {
		name, workdir string
		// of the job between
		command string
		version byte
		points  []int64

		keepDone bool
		reused   uint64
		warns    bool
	}{
		{name: "all", workdir: "/p", command: "train", version: 2, points: []int64{1, 2, 3}},
		{name: "some", workdir: "/p", command: "train", version: 2, points: []int64{3, 4}, reused: 2, warns: true},
		{name: "failed", workdir: "/p", command: "train", version: failing, points: []int64{1, 2, 3}, reused: 3, warns: true},
		{name: "other-command", workdir: "/p", command: "plot", version: 1, points: []int64{1, 2, 3}, reused: 3, warns: true},
		{name: "same-version", workdir: "/p", command: "train", version: 1, points: []int64{3}, reused: 3},
		{name: "keep-done", workdir: "/p", command: "train", version: 2, points: []int64{1, 2, 3}, keepDone: true, reused: 3},
		{name: "own-directories", command: "train", version: 2, points: []int64{1, 2, 3}, reused: 3},
	} {
		spec := func(command string, version byte, points ...int64) *volleyv1.JobSpec {
			s := sweep(tt.name, points...)
			digest := make([]byte, 32)
			digest[0] = version
			s.Command, s.Workdir = []string{command, "{x}"}, tt.workdir
			s.Inputs = []*volleyv1.Input{{Path: "a.py", Digest: digest, External: "/p/a.py"}}
			return s
		}
		plan := func() (p *volleyv1.PlanJobResponse, warns bool) {
			p, err := c.PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: spec("train", 1, 1, 2, 3), KeepDone: tt.keepDone})
			if err != nil {
				t.Fatal(err)
			}
			return p, strings.Contains(strings.Join(p.GetReasons(), "\n"), "may have overwritten the files")
		}
		c.ended(c.submit(spec("train", 1, 1, 2, 3)))
		c.ended(c.submit(spec(tt.command, tt.version, tt.points...)))
		if p, warns := plan(); p.GetReused() != tt.reused || p.GetChanged() != 3-tt.reused || warns != tt.warns {
			t.Errorf("%s: %v, want %d reused, a warning: %t", tt.name, p, tt.reused, tt.warns)
		}
		r, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec("train", 1, 1, 2, 3), Reuse: true, KeepDone: tt.keepDone})
		if err != nil {
			t.Fatal(err)
		}
		if got := c.ended(r.GetJobId()).GetCounts().GetSkipped(); got != tt.reused {
			t.Errorf("%s: %d were taken over, want %d", tt.name, got, tt.reused)
		}
		if p, warns := plan(); p.GetReused() != 3 || warns {
			t.Errorf("%s, once more: %v", tt.name, p)
		}
	}
}
