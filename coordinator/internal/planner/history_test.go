// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// viewer is an engine that only shows a state.
type viewer struct {
	request.Engine
	state *state.State
}

func (v viewer) View(_ context.Context, f func(*state.State)) error {
	f(v.state)
	return nil
}

// history describes the earlier runs of a project.
type history struct {
	runs, files int
	role        volleyv1.InputRole
	// edited is how many files are edited in turn, one before each run.
	edited int
}

// newPlan returns a function that plans a run after the history, whose jobs share their inputs as in a coordinator. With
// another command, all of those jobs are judged.
func (c history) newPlan(tb testing.TB) func(command string) {
	newInput := func(file, version int) *volleyv1.Input {
		digest := sha256.Sum256(fmt.Append(nil, file, version))
		return &volleyv1.Input{Path: fmt.Sprintf("src/%03d/%04d.txt", file/30, file), Digest: digest[:], Size: 1, Role: c.role}
	}
	var inputs []*volleyv1.Input
	for file := range c.files {
		inputs = append(inputs, newInput(file, 0))
	}
	record := &volleyv1.Reads{}
	for module := range 100 {
		record.Paths = append(record.Paths, &volleyv1.PathUse{Path: fmt.Sprintf("module%03d", module), Uses: reads.Module})
	}
	newSpec := func(command string) *volleyv1.JobSpec {
		p := &volleyv1.Provenance{Project: []string{"p"}, WatchedAt: 1, Tracking: &volleyv1.ReadTracking{Inherited: record}}
		return &volleyv1.JobSpec{Name: "a", Queue: builtin.Queue, Run: command, FindsOpened: true, Inputs: inputs, Provenance: p}
	}
	h := newJobHistory(tb)
	for run := range c.runs {
		if c.edited > 0 && c.files > 0 {
			file := run % c.edited * (c.files / c.edited)
			inputs = slices.Clone(inputs)
			inputs[file] = newInput(file, run+1)
		}
		op := &journalv1.Submit{Size: 1, Tally: true, Spec: newSpec("same")}
		h.succeedWithReads(h.apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: op}}).Job, record)
	}
	planner := New(viewer{state: h.State}, points.NewCache(nil), &jobresults.OutputStore{}, nil)
	return func(command string) {
		p, err := points.New(newSpec(command))
		if err != nil {
			tb.Fatal(err)
		}
		if plan, err := planner.Preview(tb.Context(), p, false); err != nil || (plan.GetReused() == 1) != (command == "same") {
			tb.Fatalf("planned %v: %v", plan, err)
		}
	}
}

var rolesOfFiles = map[string]volleyv1.InputRole{
	"tracked": volleyv1.InputRole_INPUT_ROLE_EXTRA, "folder": volleyv1.InputRole_INPUT_ROLE_INCIDENTAL, "data": volleyv1.InputRole_INPUT_ROLE_UNSPECIFIED,
}

// Files that no run has changed must cost a plan nothing for each earlier job. It is not parallel, since it counts allocations.
func TestPlanDoesNotGrowWithFilesTimesJobs(t *testing.T) {
	const runs = 20
	for name, role := range rolesOfFiles {
		for _, edited := range []int{0, 3} {
			count := func(files int) float64 {
				plan := history{runs, files, role, edited}.newPlan(t)
				return testing.AllocsPerRun(1, func() {
					plan("same")
					plan("other")
				})
			}
			few := count(30)
			many := count(3000)
			if many-few >= 100 {
				t.Errorf("%s, %d edited: %.0f allocations with 30 files, and %.0f with 3,000", name, edited, few, many)
			}
		}
	}
}

// BenchmarkPlanAfterHistory plans an unchanged run, and one with another command.
func BenchmarkPlanAfterHistory(b *testing.B) {
	const files = 3000
	for _, runs := range benchtest.Cases([]int{1, 600}) {
		b.Run(fmt.Sprintf("runs=%d/files=0", runs), history{runs: runs}.benchmark)
		for _, name := range []string{"tracked", "folder", "data"} {
			for _, edited := range []int{0, 10, 600} {
				b.Run(fmt.Sprintf("runs=%d/files=%d/as=%s/edited=%d", runs, files, name, edited), history{runs, files, rolesOfFiles[name], edited}.benchmark)
			}
		}
	}
}

func (c history) benchmark(b *testing.B) {
	plan := c.newPlan(b)
	for _, command := range []string{"same", "other"} {
		b.Run("command="+command, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				plan(command)
			}
		})
	}
}
