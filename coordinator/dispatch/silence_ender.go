// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/sys/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// silenceCheckPause is the least time between two checks, however many workers report.
const silenceCheckPause = 250 * time.Millisecond

// silenceEnder ends the attempts that have exceeded their silenceTimeout. It runs after reports of silences, which
// workers repeat, so whatever fails is tried again.
type silenceEnder struct{ d *Dispatcher }

// overdueAttempt is a task, or a multi-node job with so many running ranks.
type overdueAttempt struct {
	end     *journalv1.Preempt
	tasks   int
	limitMS int64
}

func (e silenceEnder) endOverdueAttempts(ctx context.Context, _ struct{}) (time.Time, error) {
	var overdue []overdueAttempt
	var tasks []state.AttemptRef
	if err := e.d.engine.View(ctx, func(st *state.State) { overdue, tasks = e.findOverdue(st) }); err != nil {
		return time.Time{}, err
	}
	// All stacks come first: once one rank has ended, the others fail elsewhere.
	stacks := ReadStacks(ctx, e.d.ReadLog, tasks, true)
	for _, a := range overdue {
		mayHaveProgressed := slices.ContainsFunc(stacks[:a.tasks], func(t *volleyv1.TaskStacks) bool { return t.GetSilentMs() < a.limitMS })
		stacks = stacks[a.tasks:]
		if mayHaveProgressed {
			continue
		}
		_, err := e.d.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_Preempt{Preempt: a.end}})
		if err != nil && !errors.Is(err, state.ErrNotFound) {
			return time.Time{}, err
		}
	}
	_ = clock.Sleep(ctx, silenceCheckPause) // the loop ends with ctx too
	return time.Time{}, nil
}

// findOverdue also returns the tasks of all these attempts, in their order.
func (e silenceEnder) findOverdue(st *state.State) (overdue []overdueAttempt, tasks []state.AttemptRef) {
	for _, a := range e.d.waits.Silences.ListOverdue(st) {
		end := &journalv1.Preempt{LeaseId: a.Lease.ID, Silent: true}
		own := []state.AttemptRef{{Job: a.Job.ID, Index: a.Clock.GetIndex(), Attempt: a.Lease.Attempt, Worker: a.Lease.Worker}}
		if a.Job.MultiNode() != nil {
			own = state.ListRunningAttempts(st, a.Job)
		} else {
			end.Index = new(a.Clock.GetIndex())
		}
		overdue = append(overdue, overdueAttempt{end: end, tasks: len(own), limitMS: a.LimitMS})
		tasks = append(tasks, own...)
	}
	return overdue, tasks
}
