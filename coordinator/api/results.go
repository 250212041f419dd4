// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/livehistory"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/refusal"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// resultLister lists the tasks of a job with their results.
type resultLister struct {
	live    *livehistory.Store
	workers Workers
	engine  Engine
	points  *points.Cache
	outputs *jobresults.OutputStore
	secrets *secret.Keeper // may be nil
}

// ListChildren implements JobService.
func (l *resultLister) ListChildren(ctx context.Context, req *volleyv1.ListChildrenRequest) (*volleyv1.ListChildrenResponse, error) {
	size, err := pageSize(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	from := cursor{order: "children"}
	if req.GetPageToken() != "" {
		if from, err = parseToken(req.GetPageToken(), from.order); err != nil {
			return nil, err
		}
	}
	r, err := l.newReader(ctx, request.SeeJob, req.GetJobId(), uint64(max(from.at, 0)), req.GetStates())
	if err != nil {
		return nil, err
	}
	defer r.points.Close()
	r.next = from.id
	out := &volleyv1.ListChildrenResponse{}
	for bytes := 0; len(out.Children) < size && r.more && bytes < jobresults.MaxPageBytes; {
		tasks, err := r.read(ctx, size-len(out.Children))
		if err != nil {
			return nil, err
		}
		for _, c := range tasks {
			bytes += proto.Size(c)
		}
		out.Children = append(out.Children, tasks...)
	}
	if r.more {
		from.at, from.id = int64(r.job), r.next
		out.NextPageToken = from.token()
	}
	maskOfJob(ctx, l.engine, l.secrets, req.GetJobId()).maskTasks(out.GetChildren()...)
	return out, nil
}

// SummarizeTasks implements JobService.
func (l *resultLister) SummarizeTasks(ctx context.Context, req *volleyv1.SummarizeTasksRequest) (*volleyv1.SummarizeTasksResponse, error) {
	if err := checkPicks(req.GetPicks()); err != nil {
		return nil, err
	}
	r, err := l.newReader(ctx, request.SeeJob, req.GetJobId(), 0, nil)
	if err != nil {
		return nil, err
	}
	defer r.points.Close()
	s := &taskSummarizer{rows: r}
	first := r.points.PositionFrom(req.GetFirstIndex())
	end := r.points.PositionFrom(cmp.Or(req.GetEndIndex(), math.MaxUint64))
	if err := s.countRanges(ctx, first, end); err != nil {
		return nil, err
	}
	out := &volleyv1.SummarizeTasksResponse{Ranges: s.ranges}
	for _, pick := range req.GetPicks() {
		tasks, err := s.pickTasks(ctx, pick)
		if err != nil {
			return nil, err
		}
		out.Picked = append(out.Picked, &volleyv1.PickedTasks{Tasks: tasks})
	}
	return out, nil
}

// ListResults implements JobService.
func (l *resultLister) ListResults(req *volleyv1.ListResultsRequest, stream grpc.ServerStreamingServer[volleyv1.ListResultsResponse]) error {
	mask := maskOfJob(stream.Context(), l.engine, l.secrets, req.GetJobId())
	stream = maskedStream[volleyv1.ListResultsResponse]{stream, func(m *volleyv1.ListResultsResponse) { mask.maskTasks(m.GetRows()...) }}
	if _, ok := volleyv1.ResultOrder_name[int32(req.GetOrder())]; !ok {
		return request.Invalid("order %s is not known", req.GetOrder())
	}
	ctx := stream.Context()
	if req.GetFollow() {
		awaitProbe(ctx, l.engine, req.GetJobId())
	}
	r, err := l.newReader(ctx, request.ReadJob, req.GetJobId(), 0, req.GetStates())
	if err != nil {
		return err
	}
	defer r.points.Close()
	switch {
	case !req.GetRecords() && req.GetOnlyRecordErrors():
		return request.Invalid("only_record_errors needs records")
	case req.GetOnlyOutputs() && (!req.GetFollow() && !r.points.Spec.GetResults().GetWrittenByTasks() || !req.GetRecords()):
		return request.Invalid("only_outputs needs follow and records")
	case req.GetFollow() && !proto.Equal(req, &volleyv1.ListResultsRequest{JobId: req.GetJobId(), Records: req.GetRecords(), OnlyOutputs: req.GetOnlyOutputs(), Follow: true}):
		return request.Invalid("follow goes only with job_id, records and only_outputs")
	case req.GetFollow() && sharding.TasksAreRanks(r.points.Spec):
		return request.Invalid("follow is not for multi-node jobs, whose ranks end together")
	case req.GetFirstIndex() > 0 && req.GetOrder() == volleyv1.ResultOrder_RESULT_ORDER_METRIC:
		return request.Invalid("first_index does not go with the order by metric")
	case !req.GetRecords():
		r.next = r.points.PositionFrom(req.GetFirstIndex())
		r.onlyWithFiles = req.GetOnlyWithFiles()
	case points.DataOf(r.points.Spec) == nil:
		return request.Invalid("job %d has no records to list: it is not a map, or an older volley submitted it", r.job)
	case r.dataErr != nil:
		return request.ToStatus(fmt.Errorf("list the records of job %d: %w", r.job, r.dataErr))
	case !req.GetFollow():
		return request.ToStatus(jobresults.ListRecords(l.outputs, r.job, r.points, req, stream))
	}
	if req.GetFollow() {
		return request.ToStatus(jobresults.Follow(l.outputs, r.job, r.points, req, stream))
	}
	left := req.GetLimit()
	if left == 0 {
		left = math.MaxUint64
	}
	r.steps = newScoreSteps(req, r.points.Spec.GetMetric(), l.outputs, l.live)
	next := r.read
	if req.GetOrder() == volleyv1.ResultOrder_RESULT_ORDER_METRIC {
		r.onePerGroup = req.GetOnePerScoreGroup()
		if req.GetLimitPerValue() && score.IsPerValue(r.points.Spec.GetMetric()) {
			r.limitPerValue = req.GetLimit()
			left = math.MaxUint64
		}
		if next, err = r.ranked(ctx, left); err != nil {
			return err
		}
	}
	for r.more && left > 0 {
		tasks, err := next(ctx, int(min(left, jobresults.RowBatch)))
		if err != nil {
			return err
		}
		left -= uint64(len(tasks))
		for _, c := range tasks {
			r.points.SetDestinations(request.FormatID(r.job), c)
		}
		if err := jobresults.SendRows(stream, tasks, r.valued); err != nil {
			return err
		}
		r.valued = 0 // sent only once
	}
	return nil
}

// NewReader starts reading a job's tasks. It resolves the job once, because the
// name may mean another job before the last row is read. job is the number from
// a page token, or 0 to resolve id.
func (l *resultLister) newReader(ctx context.Context, need request.Access, id string, job uint64, states []volleyv1.JobState) (*rowReader, error) {
	if err := checkStates(states); err != nil {
		return nil, err
	}
	if job != 0 {
		if n, _, _, ok := state.ParseID(id); ok && n != job {
			return nil, refusal.WithReason(request.Invalid("page_token belongs to job %d, but job_id is %s", job, request.Clip(id)), refusal.BadPageToken)
		}
		id = request.FormatID(job)
	}
	r := &rowReader{engine: l.engine, outputs: l.outputs, states: states, more: true, touched: len(states) > 0, groups: scoreGroups{}}
	for _, st := range states {
		switch st {
		case volleyv1.JobState_JOB_STATE_RUNNING, volleyv1.JobState_JOB_STATE_SUCCEEDED, volleyv1.JobState_JOB_STATE_FAILED:
		default:
			r.touched = false
		}
	}
	var spec *volleyv1.JobSpec
	if err := request.ViewWholeJobFor(ctx, l.engine, need, id, func(st *state.State, j *state.Job) {
		r.job, spec, r.hidden = j.ID, j.Spec, request.RightsOf(ctx).AccessTo(st, j) == request.SeeJob
	}); err != nil {
		return nil, err
	}
	r.latest = newLatestValues(l.workers, l.live, spec.GetMetric())
	var err error
	if r.points, err = l.points.Get(r.job, spec); err == nil {
		r.dataErr = r.points.OpenData(ctx, l.outputs.Blobs)
	}
	return r, request.ToStatus(err)
}

// maxScan bounds the indexes that one view scans for matching states.
const maxScan = 20_000

// rowReader reads the tasks of one job, page by page.
type rowReader struct {
	latest  latestValues
	steps   *scoreSteps // may be nil
	engine  Engine
	outputs *jobresults.OutputStore
	job     uint64
	points  *points.Points
	// dataErr is why the data set of a map is not open. Its tasks are still listed.
	dataErr error
	states  []volleyv1.JobState
	// touched is set if only running or ended tasks are requested. Ranges in
	// which no task has started are then skipped.
	touched bool
	// onlyWithFiles is that of the request.
	onlyWithFiles bool
	// hidden is set if the caller may not read the job.
	hidden bool
	next   uint64
	more   bool
	// valued is the number of tasks with a metric value, when sorting by metric.
	valued uint64
	// groups stays empty without metric.over. onePerGroup is ListResultsRequest.one_per_score_group.
	groups      scoreGroups
	onePerGroup bool
	// limitPerValue bounds the ranked tasks of each value of metric.per; 0: no limit.
	limitPerValue uint64
}

// read returns up to limit matching tasks. It may return none although more
// follow.
func (r *rowReader) read(ctx context.Context, limit int) ([]*volleyv1.Child, error) {
	var out []*volleyv1.Child
	var stored jobresults.StoredOutputs
	var running map[*volleyv1.Child]leasedTask
	var histories []taskHistory
	err := request.ViewJobByNumber(ctx, r.engine, r.job, func(st *state.State, j *state.Job) {
		jobresults.ExtendPoints(r.points, j)
		size := 0
		for scanned := 0; r.next < j.Size && len(out) < limit && scanned < maxScan && size < jobresults.RowBytes; scanned++ {
			if r.touched && scanned&0x3ff == 0 {
				if r.next = j.NextTouched(r.next); r.next == j.Size {
					break
				}
			}
			if r.onlyWithFiles && !j.MayListFiles(r.next) {
				r.next++
				continue
			}
			if len(r.states) == 0 || slices.Contains(r.states, j.TaskState(st, r.next)) {
				c := st.Task(j, r.next)
				c.ScoreGroup = r.groups.groupOf(j, r.next)
				size += len(c.GetOutput()) + stored.Add(j, c)
				out = append(out, c)
			}
			r.next++
		}
		r.more = r.next < j.Size
		running = leasesOfRunning(st, j, out)
		histories = r.steps.findHistories(st, j, out)
	})
	if r.hidden {
		for i, c := range out {
			out[i] = redact(c)
		}
		return out, err
	}
	r.outputs.Fill(ctx, stored)
	if r.onlyWithFiles {
		out = slices.DeleteFunc(out, func(c *volleyv1.Child) bool { return len(c.GetFiles()) == 0 })
	}
	r.renderParams(out)
	for c, t := range running {
		r.latest.fill(c, t)
	}
	return out, cmp.Or(err, r.steps.fill(ctx, histories))
}

// leasesOfRunning says where those of the tasks run that do.
func leasesOfRunning(st *state.State, j *state.Job, tasks []*volleyv1.Child) map[*volleyv1.Child]leasedTask {
	if !slices.ContainsFunc(tasks, func(c *volleyv1.Child) bool { return c.GetState() == volleyv1.JobState_JOB_STATE_RUNNING }) {
		return nil
	}
	all, found := runningTasks(st, j), map[*volleyv1.Child]leasedTask{}
	for _, c := range tasks {
		if t, ok := all[j.PositionOf(c.GetIndex())]; ok {
			found[c] = leasedTask{worker: t.Lease.Worker, ref: dispatch.TaskRef{Lease: t.Lease.ID, Index: t.Index}}
		}
	}
	return found
}

// renderParams renders the parameters, outside of the engine.
func (r *rowReader) renderParams(tasks []*volleyv1.Child) {
	for _, c := range tasks {
		c.Params = r.points.ParamsOf(c)
	}
}

// ranked returns a reader of the rows by the job's metric, the best first.
func (r *rowReader) ranked(ctx context.Context, limit uint64) (func(context.Context, int) ([]*volleyv1.Child, error), error) {
	if r.points.Spec.GetMetric().GetName() == "" {
		return nil, jobresults.NoMetric(r.job)
	}
	best, err := r.rankByMetric(ctx, limit)
	r.more = err == nil && len(best) > 0
	return func(ctx context.Context, limit int) ([]*volleyv1.Child, error) {
		var out []*volleyv1.Child
		var stored jobresults.StoredOutputs
		var histories []taskHistory
		err := request.ViewJobByNumber(ctx, r.engine, r.job, func(st *state.State, j *state.Job) {
			jobresults.ExtendPoints(r.points, j)
			size := 0
			for len(best) > 0 && len(out) < limit && size < jobresults.RowBytes {
				c := st.Task(j, best[0].Index)
				c.ScoreGroup = r.groups.groupOf(j, best[0].Index)
				best = best[1:]
				// After a concurrent rerun the task is no longer ranked.
				if c.Metric != nil && c.GetState() == succeeded {
					size += len(c.GetOutput()) + stored.Add(j, c)
					out = append(out, c)
				}
			}
			r.more = len(best) > 0
			histories = r.steps.findHistories(st, j, out)
		})
		r.renderParams(out)
		r.outputs.Fill(ctx, stored)
		return out, cmp.Or(err, r.steps.fill(ctx, histories))
	}, err
}

// rankByMetric sorts the tasks that have a value, and keeps the best of them. The
// values are read some blocks at a time, and sorted outside of the engine.
func (r *rowReader) rankByMetric(ctx context.Context, limit uint64) ([]state.Best, error) {
	if len(r.states) > 0 && !slices.Contains(r.states, succeeded) {
		return nil, nil // only succeeded tasks are ranked
	}
	var blocks []uint64
	if err := request.ViewJobByNumber(ctx, r.engine, r.job, func(_ *state.State, j *state.Job) { blocks = j.Blocks() }); err != nil {
		return nil, err
	}
	sign := 1
	if r.points.Spec.GetMetric().GetGoal() == volleyv1.Goal_GOAL_MAX {
		sign = -1
	}
	var best []state.Best
	cut := func() {
		slices.SortFunc(best, func(a, b state.Best) int {
			switch {
			case a.Stopped && !b.Stopped:
				return 1
			case b.Stopped && !a.Stopped:
				return -1
			}
			return cmp.Or(sign*cmp.Compare(a.Value, b.Value), cmp.Compare(a.Index, b.Index))
		})
		if len(r.groups) > 0 {
			best = r.groups.sortByGroup(best, score.Of(r.points.Spec.GetMetric()), r.onePerGroup)
		}
		if score.IsPerValue(r.points.Spec.GetMetric()) {
			best = rankWithinValues(r.points, best, cmp.Or(r.limitPerValue, limit))
		}
		best = best[:min(uint64(len(best)), limit)]
	}
	for part := range slices.Chunk(blocks, jobresults.BlocksPerView) {
		if err := request.ViewJobByNumber(ctx, r.engine, r.job, func(_ *state.State, j *state.Job) {
			jobresults.ExtendPoints(r.points, j)
			before := len(best)
			for _, b := range part {
				best = j.AppendRanked(best, b)
			}
			for _, task := range best[before:] {
				r.groups.groupOf(j, task.Index)
			}
			r.valued += uint64(len(best) - before)
		}); err != nil {
			return nil, err
		}
		if uint64(len(best)) > min(limit, 1<<40)+1<<20 {
			cut()
		}
	}
	cut()
	return best, nil
}
