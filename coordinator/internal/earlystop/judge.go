// SPDX-License-Identifier: Apache-2.0

package earlystop

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/livehistory"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/score"
	"github.com/volley-batch/volley/internal/job/stoprule"
	"github.com/volley-batch/volley/internal/sys/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// pause follows each round, so that the rungs of many workers share a view of the state.
	pause = 50 * time.Millisecond
	// forgetInterval is how often ended attempts and jobs are dropped.
	forgetInterval = 5 * time.Second
)

// Judge stops tasks, and removes ended attempts from Live.
type Judge struct {
	Engine  request.Engine
	Outputs *jobresults.OutputStore
	Live    *livehistory.Store
	Log     *slog.Logger

	jobs map[uint64]*judgedJob
}

type judgedJob struct {
	spec *volleyv1.JobSpec
	// tables has one for each value of metric.per. Only then does it need points, and drawn for those of a search.
	tables map[string]*stoprule.Table
	points *points.Points
	drawn  []string
	// ended has the ended tasks that are in the table.
	ended sharding.Set
	// leases has, by index, those of the running tasks that are in the table.
	leases map[uint64]uint64
	// repeated is the number of ended attempts less that of ended tasks, in the last round. A rerun of the whole job
	// raises it by the size of the job.
	repeated int64
}

// tableOf returns the table in which a task is compared.
func (j *judgedJob) tableOf(index uint64) (_ *stoprule.Table, err error) {
	value := ""
	if score.IsPerValue(j.spec.GetMetric()) {
		if j.points == nil {
			j.points, err = points.New(j.spec) // those of a sweep have no file to close
		}
		if err != nil {
			return nil, err
		}
		j.points.SetAdded(j.drawn)
		value = j.points.RankingValue(index)
	}
	if j.tables[value] == nil {
		j.tables[value] = stoprule.NewTable(j.spec)
	}
	return j.tables[value], nil
}

// taskAtRung is a running task that is to be compared.
type taskAtRung struct {
	table        *stoprule.Table
	index, lease uint64
}

// task is one whose values go into the table of its job.
type task struct {
	job      *judgedJob
	index    uint64
	history  jobresults.HistorySource
	finished bool // it has run to its end and succeeded
}

// Run works until ctx ends.
func (g *Judge) Run(ctx context.Context) {
	g.jobs = map[uint64]*judgedJob{}
	forget := time.NewTicker(forgetInterval)
	defer forget.Stop()
	for ctx.Err() == nil { // after that, a view that was given up may still use the tables
		select {
		case <-ctx.Done():
		case <-forget.C:
			g.forgetEnded(ctx)
		case <-g.Live.RungReached:
			if err := g.judgeAll(ctx, g.Live.TakeAtRung()); err != nil && ctx.Err() == nil {
				level := slog.LevelWarn
				if errors.Is(err, engine.ErrNotLeader) { // the next leader compares them at once
					level = slog.LevelDebug
				}
				g.Log.Log(ctx, level, "cannot stop tasks early; they are compared again at their next rung", "error", err)
				g.jobs = map[uint64]*judgedJob{}
			}
			_ = clock.Sleep(ctx, pause)
		}
	}
}

func (g *Judge) judgeAll(ctx context.Context, keys []livehistory.Key) error {
	var tasks []task
	if err := g.Engine.ViewLocal(ctx, func(st *state.State) { tasks = g.tasksToRecord(st, keys) }); err != nil {
		return err
	}
	files := g.Outputs.NewReader()
	defer files.Close()
	var atRung []taskAtRung
	for _, t := range tasks {
		h, err := t.history.Read(ctx, files, g.Live)
		if err != nil {
			g.Log.Warn("a stop rule leaves a task out", "index", t.index, "error", err)
			continue
		}
		table, err := t.job.tableOf(t.index)
		if err != nil {
			return err
		}
		for _, index := range table.Record(t.index, h.MainSeries()) {
			if lease := t.job.leases[index]; lease != 0 {
				atRung = append(atRung, taskAtRung{table, index, lease})
			}
		}
		if t.finished {
			table.NoteFinished(t.index)
		}
	}
	var stops []engine.Command
	for _, t := range atRung {
		if comparison := t.table.Judge(t.index); comparison != nil {
			op := &journalv1.StopEarly{LeaseId: t.lease, Index: t.index, Comparison: comparison}
			stops = append(stops, engine.Command{Entry: &journalv1.Entry{Op: &journalv1.Entry_StopEarly{StopEarly: op}}})
		}
	}
	if len(stops) == 0 {
		return nil
	}
	for _, o := range g.Engine.DoAll(ctx, stops) {
		if o.Err != nil {
			return o.Err
		}
	}
	return nil
}

// tasksToRecord returns the attempts of keys that still run, and the tasks of their jobs that have ended since the last time.
func (g *Judge) tasksToRecord(st *state.State, keys []livehistory.Key) (tasks []task) {
	seen := map[uint64]bool{}
	for _, key := range keys {
		l := leaseOf(st, key)
		if l == nil {
			continue
		}
		j := st.Job(l.Job)
		if !seen[j.ID] {
			seen[j.ID] = true
			tasks = g.appendEnded(tasks, st, j)
		}
		g.jobs[j.ID].leases[key.Index] = l.ID
		tasks = append(tasks, task{g.jobs[j.ID], key.Index, jobresults.HistorySourceOf(st, j, key.Index, l), false})
	}
	return tasks
}

func (g *Judge) appendEnded(tasks []task, st *state.State, j *state.Job) []task {
	job, counts := g.jobs[j.ID], j.Counts()
	endedTasks := counts.GetSucceeded() + counts.GetFailed()
	repeated := int64(j.Proto().GetFinishedAttempts()) - int64(endedTasks)
	if job == nil || job.ended.Len() > endedTasks || repeated-job.repeated >= int64(j.Size) { // or it was rerun
		job = &judgedJob{spec: j.Spec, tables: map[string]*stoprule.Table{}, leases: map[uint64]uint64{}}
		g.jobs[j.ID] = job
	}
	job.repeated = repeated
	job.drawn = j.AddedRecords()
	var ended sharding.Set
	for _, block := range j.Blocks() {
		if !job.ended.ContainsRange(block*jobresults.BlockSize, jobresults.BlockSize) {
			j.AddEnded(&ended, block)
		}
	}
	ended.Subtract(&job.ended)
	job.ended.Union(&ended)
	for i := range ended.All() {
		finished := j.TaskState(st, i) == volleyv1.JobState_JOB_STATE_SUCCEEDED && state.EarlyStopOf(j, i) == nil
		delete(job.leases, i)
		tasks = append(tasks, task{job, i, jobresults.HistorySourceOf(st, j, i, nil), finished})
	}
	return tasks
}

func (g *Judge) forgetEnded(ctx context.Context) {
	keys := g.Live.Keys()
	if len(keys)+len(g.jobs) == 0 {
		return
	}
	err := g.Engine.ViewLocal(ctx, func(st *state.State) {
		keys = slices.DeleteFunc(keys, func(key livehistory.Key) bool { return leaseOf(st, key) != nil })
		maps.DeleteFunc(g.jobs, func(id uint64, _ *judgedJob) bool { return st.Job(id) == nil || st.Job(id).Terminal() })
	})
	if err == nil {
		g.Live.Remove(keys)
	}
}

// leaseOf returns nil unless the worker holds the task under that lease.
func leaseOf(st *state.State, key livehistory.Key) *state.Lease {
	if l := st.Lease(key.Lease); l != nil && l.Worker == key.Worker && l.Holds(key.Index) {
		return l
	}
	return nil
}
