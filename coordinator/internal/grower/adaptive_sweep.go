// SPDX-License-Identifier: Apache-2.0

package grower

import (
	"context"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/sampler"
	"github.com/volley-batch/volley/internal/job/score"
	"github.com/volley-batch/volley/internal/sys/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// pointsPerEntry lets the first tasks start while more points are drawn.
const pointsPerEntry = 64

// adaptiveSweep draws the points of one job. It belongs to the goroutine of run.
type adaptiveSweep struct {
	engine      request.Engine
	id          uint64
	spec        *volleyv1.JobSpec
	wantsPoints chan struct{}
	// search has the points of the job; nil: they have to be read.
	search *sampler.Search
	// values has, by task, that of metric.per. It is read again with search.
	values []string
}

// run draws points until ctx ends.
func (s *adaptiveSweep) run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := s.drawWantedPoints(ctx); err != nil { // the sweep is valid, so it is the journal that has refused
			s.search = nil
			_ = clock.Sleep(ctx, firstPause)
			continue
		}
		select {
		case <-s.wantsPoints:
		case <-ctx.Done():
		}
	}
}

// drawWantedPoints returns when they are durable.
func (s *adaptiveSweep) drawWantedPoints(ctx context.Context) error {
	var (
		wanted  uint64
		drawn   []string
		results []sampler.Result
	)
	err := jobresults.ViewEarlierJob(ctx, s.engine, s.id, func(j *state.Job) {
		wanted, drawn, results = state.PointsWanted(j), j.AddedRecords(), resultsOfTasks(j)
	})
	if err != nil || wanted == 0 {
		return err
	}
	if s.search == nil || s.search.Tasks() != len(drawn) {
		s.values = nil
		s.search, err = sampler.NewSearch(s.spec.GetSpace().GetSweep(), drawn)
		if err != nil {
			return err
		}
		s.search.SetPer(s.spec.GetMetric().GetPer())
	}
	if err := s.setValues(results, drawn); err != nil {
		return err
	}
	op := &journalv1.DrawPoints{Job: s.id, First: uint64(len(drawn))}
	for uint64(len(op.Points)) < min(wanted, pointsPerEntry) {
		if err := ctx.Err(); err != nil { // many draws of gp take seconds
			return err
		}
		op.Points = append(op.Points, s.search.DrawTrial(results)...)
	}
	_, err = s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_DrawPoints{DrawPoints: op}})
	return err
}

// setValues completes the results of a job with metric.per.
func (s *adaptiveSweep) setValues(results []sampler.Result, drawn []string) error {
	if !score.IsPerValue(s.spec.GetMetric()) {
		return nil
	}
	p, err := points.New(s.spec)
	if err != nil {
		return err
	}
	defer p.Close()
	p.SetAdded(drawn)
	for i := range results {
		if i == len(s.values) {
			s.values = append(s.values, p.RankingValue(uint64(i)))
		}
		results[i].Value = s.values[i]
	}
	return nil
}

// resultsOfTasks returns one for each task that has a point.
func resultsOfTasks(j *state.Job) []sampler.Result {
	results := make([]sampler.Result, len(j.AddedRecords()))
	ended := state.EndedTasks(j)
	for i := range results {
		results[i].HasFailed = ended.Contains(uint64(i)) // unless it has a number
	}
	for _, block := range j.Blocks() {
		for _, task := range j.AppendRanked(nil, block) {
			if j.Spec.GetMetric().GetGoal() == volleyv1.Goal_GOAL_MAX {
				task.Value = -task.Value
			}
			results[task.Index] = sampler.Result{HasLoss: true, Loss: task.Value, StoppedAt: state.EarlyStopOf(j, task.Index).GetStep()}
		}
	}
	return results
}
