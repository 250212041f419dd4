// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/job/query"
	"github.com/volley-batch/volley/internal/text/indexlist"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxCancelledTasks bounds the tasks that one argument cancels, since each is an entry in the journal.
const maxCancelledTasks = 100_000

// taskSelection is the tasks of one job that cancel was asked to stop.
type taskSelection struct {
	job *volleyv1.Job
	// unfinished are those that have not ended.
	unfinished []uint64
}

// runCancelTasks checks all arguments before it stops any task.
func runCancelTasks(ctx context.Context, a *app, args []string, where, reason string) error {
	return a.withSession(ctx, func(s *session) error {
		var selections []taskSelection
		for _, arg := range args {
			selection, err := selectTasks(ctx, a, s, arg, where)
			if err != nil {
				return err
			}
			selections = append(selections, selection)
		}
		for _, selection := range selections {
			job, tasks := selection.job, selection.unfinished
			// The last go first, or each task that is stopped would make room for the next.
			errs := callConcurrently(len(tasks), func(i int) error {
				return s.Terminate(ctx, client.ChildRef(job, tasks[len(tasks)-1-i]).String(), cmp.Or(reason, "Cancelled by user"))
			})
			if err := cmp.Or(errs...); err != nil {
				return err
			}
			if len(tasks) == 0 {
				fmt.Fprintf(a.out, "job %s: no such task waits or runs\n", job.GetId())
				continue
			}
			fmt.Fprintf(a.out, "job %s: %s cancelled: %s\n", job.GetId(), render.Plural(len(tasks), "task"), render.Truncate(formatIndexes(tasks), 200))
		}
		return nil
	})
}

// selectTasks reads an argument JOB or JOB:INDEXES, and applies the condition unless it is empty.
func selectTasks(ctx context.Context, a *app, s *session, arg, where string) (selection taskSelection, err error) {
	name, list, hasIndexes := strings.Cut(arg, ":")
	if !hasIndexes && where == "" {
		return selection, usagef("%q is a whole job: cancel jobs and single tasks with separate commands", arg)
	}
	d, err := describeWholeJob(ctx, a, s, "cancel", name)
	if err != nil {
		return selection, err
	}
	selection.job = d.Job
	if d.Job.GetMultiNode() {
		return selection, usagef("job %q: the ranks of a multi-node job belong together: cancel takes the whole job, as in %s", arg, d.Job.Id)
	}
	positions := sharding.NewSet(sharding.Run{Count: d.Job.GetSize()})
	if hasIndexes {
		if positions, err = parsePositions(list, d.Job); err != nil {
			return selection, usagef("job %q: %w", arg, err)
		}
	}
	tasks := describeTasks(ctx, s, d.Job, positions)
	if where != "" {
		t, err := query.Load(tasks, export.Tasks, d.Job.GetMetric())
		if err != nil {
			return selection, err
		}
		defer t.Close()
		if err := applyWhere(a, t, where); err != nil {
			return selection, err
		}
		tasks = t.Results()
	}
	for task, err := range tasks {
		switch {
		case err != nil:
			return selection, err
		case client.Terminal(task.GetState()):
		case len(selection.unfinished) == maxCancelledTasks:
			return selection, usagef("job %q: that is more than %s tasks: cancel the whole job, and run it again without them", arg, render.Count(maxCancelledTasks))
		default:
			selection.unfinished = append(selection.unfinished, task.GetIndex())
		}
	}
	return selection, nil
}

// describeTasks returns tasks by index, running ones with their latest values. It empties positions.
func describeTasks(ctx context.Context, s *session, job *volleyv1.Job, positions *sharding.Set) iter.Seq2[*volleyv1.Child, error] {
	return func(yield func(*volleyv1.Child, error) bool) {
		for !positions.Empty() {
			var ids []string
			for i := range sharding.NewSet(positions.PopFront(describeBatch)...).All() {
				ids = append(ids, refAt(job, i).String())
			}
			details, err := s.Describe(ctx, false, ids...)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, d := range details {
				if !yield(d.GetChild(), nil) {
					return
				}
			}
		}
	}
}

// parsePositions reads "3", "10-19,25" or "100-" for a job. A range takes those of its indexes that the job has.
func parsePositions(list string, job *volleyv1.Job) (*sharding.Set, error) {
	positions := sharding.NewSet()
	own := job.GetArrayIndexes()
	highest := sharding.IndexAt(own, job.GetSize()-1)
	for part := range strings.SplitSeq(list, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, errFirst := strconv.ParseUint(from, 10, 64)
		last, errLast := strconv.ParseUint(cmp.Or(to, strconv.FormatUint(max(highest, first), 10)), 10, 64)
		begin := sharding.PositionFrom(own, first)
		end := sharding.PositionFrom(own, min(last, highest)+1)
		switch {
		case errFirst != nil, errLast != nil, first > last:
			return nil, fmt.Errorf("%q: want an index or a range, as in 3, 10-19,25 or 100-", part)
		case len(own) == 0 && last >= job.GetSize():
			return nil, fmt.Errorf("there is no index %d: the last is %d", last, highest)
		case begin >= end:
			return nil, fmt.Errorf("there is no index %s: the job has %s", part, indexlist.Describe(own, job.GetSize()))
		}
		positions.AddRange(begin, end-begin)
	}
	return positions, nil
}

// formatIndexes writes a list that parsePositions reads.
func formatIndexes(indexes []uint64) string {
	set := sharding.NewSet()
	for _, i := range indexes {
		set.Add(i)
	}
	var parts []string
	for run := range set.Ranges() {
		if run.Count == 1 {
			parts = append(parts, fmt.Sprint(run.First))
		} else {
			parts = append(parts, fmt.Sprintf("%d-%d", run.First, run.End()-1))
		}
	}
	return strings.Join(parts, ",")
}
