// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/results"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// compareSpecs returns a new job and job 1 before it, from specs in the text format.
func compareSpecs(t *testing.T, now, before string) (*comparison, *earlierJob) {
	t.Helper()
	parse := func(source string) *volleyv1.JobSpec {
		spec := &volleyv1.JobSpec{}
		if err := prototext.Unmarshal([]byte(source), spec); err != nil {
			t.Fatal(err)
		}
		return spec
	}
	p, err := points.New(parse(now))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	j := &earlierJob{Progress: jobresults.Progress{ID: 1, Spec: parse(before), Live: true}, facts: &reuse.Job{}}
	return &comparison{Points: p, facts: &reuse.Job{Spec: p.Spec}, earlier: map[uint64]*earlierJob{1: j}}, j
}

func TestWarningsOfPlans(t *testing.T) {
	t.Parallel()
	const table = `results {to: "/t" written_by_tasks: true}`
	probe := func(p *plan, now *comparison, j *earlierJob) {
		j.verdict.NeedsProbe = "six 1.16"
		askForProbe(p.response, now, []*earlierJob{j})
	}
	for _, tt := range []struct {
		kind        *finding.Kind
		now, before string
		plan        func(*plan, *comparison, *earlierJob)
	}{
		{finding.NodesNotChecked, "", "", func(p *plan, now *comparison, j *earlierJob) {
			now.facts.Dependencies = []reuse.Dependency{{PairsTasks: true}}
			probe(p, now, j)
		}},
		{finding.TableStillWritten, table, table, func(p *plan, now *comparison, j *earlierJob) { warnOfRivalJob(p, now.Spec, []*earlierJob{j}) }},
		{finding.AcceptIgnored, "provenance {accept: true upstream {pending: true}}", "", func(p *plan, now *comparison, _ *earlierJob) { judgeAll(now, nil, nil, p) }},
	} {
		p := &plan{response: &volleyv1.PlanJobResponse{}}
		now, j := compareSpecs(t, tt.now, tt.before)
		tt.plan(p, now, j)
		findingtest.WantKind(t, tt.kind, p.response.GetWarnings()...)
	}
}

// nodeWithoutLogs has only a file named plot.
type nodeWithoutLogs struct{}

func (nodeWithoutLogs) ReadLog(context.Context, state.TaskRef, uint32, volleyv1.LogStream, io.Writer) error {
	return errors.New("it is gone")
}

func (nodeWithoutLogs) ReadFiles(context.Context, state.TaskRef, uint32, *volleyv1.RereadRequest) (*volleyv1.RereadResponse, error) {
	return &volleyv1.RereadResponse{Files: []*volleyv1.OutputFile{{Name: "plot", Digest: make([]byte, 32)}}}, nil
}

func TestRereadReplacesFindingsByKind(t *testing.T) {
	t.Parallel()
	now, j := compareSpecs(t, `metric {name: "loss" pattern: "loss (.+)"} outputs {files: "plot"} checkpoint {dir: "saves"}`, `checkpoint {dir: "saves"}`)
	task := &taskRereader{
		planner: &Planner{Tasks: nodeWithoutLogs{}}, now: now, before: j.Spec, reuse: &journalv1.Reuse{}, values: new(results.Object),
		attempts: make([]*volleyv1.Attempt, 2), wasStopped: true, reason: "odd; no output was kept",
		findings: []*volleyv1.Finding{finding.Unnamed.New("", "odd"), finding.OutputsMatchNothing.New("", "in other words")},
	}
	_ = task.reread(t.Context()) // the pattern cannot be applied to a task that was stopped
	result := task.reuse.GetReread()
	findingtest.WantKind(t, finding.MetricChangeNotApplied, result.GetFindings()...)
	if len(result.GetFindings()) != 2 || result.GetRemark() != strings.Join(finding.Sentences(result.GetFindings()), "; ") {
		t.Errorf("got %v", result)
	}
}

func TestResumedTaskRunsAgainForAddedOutputs(t *testing.T) {
	t.Parallel()
	for before, want := range map[string]bool{`checkpoint {dir: "saves"}`: true, `checkpoint {dir: "saves"} keeps_written: true`: false} {
		now, j := compareSpecs(t, `outputs {files: "plot"} checkpoint {dir: "saves"}`, before)
		task := &taskRereader{
			planner: &Planner{Tasks: nodeWithoutLogs{}}, now: now, before: j.Spec, reuse: &journalv1.Reuse{}, values: new(results.Object),
			attempts: make([]*volleyv1.Attempt, 2), chain: attemptChain{attempts: make([]chainedAttempt, 2)},
		}
		if err := task.reread(t.Context()); (err != nil) != want || task.lacksOutputs != want {
			t.Errorf("after %s: %v; want a new run: %t", before, err, want)
		}
	}
}
