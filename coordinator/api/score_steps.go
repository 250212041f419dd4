// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"errors"
	"fmt"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/livehistory"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// scoreSteps fills in Child.score_step for the pages of one listing.
type scoreSteps struct {
	rule    score.Rule
	outputs *jobresults.OutputStore
	live    *livehistory.Store
}

// newScoreSteps returns nil, which does nothing, if no step is asked for or the job's score chooses none.
func newScoreSteps(req *volleyv1.ListResultsRequest, metric *volleyv1.Metric, outputs *jobresults.OutputStore, live *livehistory.Store) *scoreSteps {
	if !req.GetWithScoreStep() || !score.Of(metric).ChoosesStep() {
		return nil
	}
	return &scoreSteps{score.Of(metric), outputs, live}
}

// findHistories is called in the view that has read the tasks.
func (s *scoreSteps) findHistories(st *state.State, j *state.Job, tasks []*volleyv1.Child) (histories []taskHistory) {
	if s == nil {
		return nil
	}
	running := runningTasks(st, j)
	for _, c := range tasks {
		position := j.PositionOf(c.GetIndex())
		t, runs := running[position]
		if !runs {
			t = state.Task{Job: j, Index: position}
		}
		histories = append(histories, taskHistory{c, jobresults.HistorySourceOf(st, t.Job, t.Index, t.Lease)})
	}
	return histories
}

// fill is called once the tasks have their scores. A task whose history is lost gets no step.
func (s *scoreSteps) fill(ctx context.Context, histories []taskHistory) error {
	if s == nil {
		return nil
	}
	files := s.outputs.NewReader()
	defer files.Close()
	for _, t := range histories {
		if t.task.Metric == nil {
			continue
		}
		switch h, err := t.source.Read(ctx, files, s.live); {
		case err == nil:
			t.task.ScoreStep = s.rule.StepOf(h, t.task.GetMetric())
		case !errors.Is(err, blob.ErrNotFound):
			return request.ToStatus(fmt.Errorf("task %d: %w", t.task.GetIndex(), err))
		}
	}
	return nil
}
