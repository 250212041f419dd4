// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"fmt"
	"math"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/livehistory"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/taskusage"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// historyService implements HistoryService.
type historyService struct {
	volleyv1.UnimplementedHistoryServiceServer
	engine  Engine
	points  *points.Cache
	outputs *jobresults.OutputStore
	live    *livehistory.Store
	usage   *taskusage.Recorder
}

// ListHistories implements HistoryService.
func (s *historyService) ListHistories(req *volleyv1.ListHistoriesRequest, stream grpc.ServerStreamingServer[volleyv1.ListHistoriesResponse]) error {
	ctx := stream.Context()
	var job uint64
	var spec *volleyv1.JobSpec
	var created int64
	var scan historyScan
	err := request.ViewJobFor(ctx, s.engine, request.ReadJob, req.GetJobId(), func(st *state.State, j *state.Job, task *uint64) {
		job, spec, scan = j.ID, j.Spec, historyScan{end: j.Size, runningOnly: req.GetRunningOnly()}
		created = j.Created
		if task != nil {
			scan.next, scan.end = *task, *task+1
		}
	})
	if attempt := req.GetUsageOfAttempt(); err == nil && attempt > 0 {
		if scan.end-scan.next != 1 {
			return request.Invalid("usage_of_attempt is for one task: name it, as in %d:%d", job, sharding.IndexAt(sharding.IndexesOf(spec), 0))
		}
		return stream.Send(&volleyv1.ListHistoriesResponse{Usage: s.usage.Samples(taskusage.Key{Job: job, Index: scan.next, Attempt: attempt, Created: created})})
	}
	if err != nil || spec.GetSpace().GetMap() != nil {
		return err
	}
	params, err := s.points.Get(job, spec)
	if err != nil {
		return request.ToStatus(err)
	}
	defer params.Close()
	files := s.outputs.NewReader()
	defer files.Close()
	for left := cmp.Or(req.GetLimit(), math.MaxUint64); left > 0 && scan.next < scan.end; {
		var page []taskHistory
		if err := request.ViewJobByNumber(ctx, s.engine, job, func(st *state.State, j *state.Job) {
			page = scan.nextPage(st, j)
			jobresults.ExtendPoints(params, j)
		}); err != nil {
			return err
		}
		for ; len(page) > 0 && left > 0; page = page[1:] {
			out := &volleyv1.ListHistoriesResponse{Task: page[0].task}
			h, err := page[0].source.Read(ctx, files, s.live)
			if err != nil {
				return request.ToStatus(fmt.Errorf("task %d: %w", out.Task.GetIndex(), err))
			}
			for _, series := range h.Series() {
				if !req.GetOnlyBestAndLast() {
					out.Series = append(out.Series, metrichistory.Sample(series, int(req.GetMaxValues())))
				} else if series == h.MainSeries() {
					out.Series = append(out.Series, score.Of(spec.GetMetric()).BestAndLast(series))
				}
			}
			if len(out.Series) == 0 {
				continue
			}
			out.Task.Params = params.ParamsOf(out.Task)
			if err := stream.Send(out); err != nil {
				return err
			}
			left--
		}
	}
	return nil
}

// historyScan walks the tasks of a job, from next to before end.
type historyScan struct {
	next, end   uint64
	runningOnly bool
}

type taskHistory struct {
	task   *volleyv1.Child
	source jobresults.HistorySource
}

// nextPage returns the next tasks that may have a history. It may return none although more follow.
func (s *historyScan) nextPage(st *state.State, j *state.Job) (page []taskHistory) {
	running, nextRunning := runningTasks(st, j), s.end
	for index := range running {
		if index >= s.next {
			nextRunning = min(nextRunning, index)
		}
	}
	if s.runningOnly {
		s.next = nextRunning
	} else {
		s.next = min(nextRunning, j.NextTouched(s.next))
	}
	for end := min(s.end, s.next+maxScan); s.next < end && len(page) < jobresults.BlockSize; s.next++ {
		t, runs := running[s.next]
		if !runs {
			if s.runningOnly || len(state.HistoryOf(j, s.next)) == 0 {
				continue
			}
			t = state.Task{Job: j, Index: s.next}
		}
		task := st.Task(j, s.next)
		task.Output, task.Attempts, task.Files = "", nil, nil
		page = append(page, taskHistory{task, jobresults.HistorySourceOf(st, t.Job, t.Index, t.Lease)})
	}
	return page
}

// runningTasks returns the running tasks of a job by index; in a sweep of multi-node jobs, their main ranks.
func runningTasks(st *state.State, j *state.Job) map[uint64]state.Task {
	tasks := map[uint64]state.Task{}
	for _, id := range j.Leases() {
		for t := range st.TasksOf(st.Lease(id)) {
			tasks[t.Index] = t
		}
	}
	for i := range j.GrantedPoints() {
		rank, _ := st.PointRank(j, i)
		if t, runs := runningTasks(st, st.Job(rank.Job))[rank.Index]; runs {
			tasks[i] = t
		}
	}
	return tasks
}

// liveCurve returns RunningTask.metric of an attempt.
func liveCurve(live *livehistory.Store, key livehistory.Key, metric string) (curve *volleyv1.MetricSeries) {
	const values = 12
	live.Read(key, metric, func(h *metrichistory.History, _ bool) {
		if all := h.Series(); len(all) > 0 {
			curve = metrichistory.Sample(all[0], values)
		}
	})
	return curve
}
