// SPDX-License-Identifier: Apache-2.0

package tasklog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// maxBatchTasks is how many ended tasks are listed and read at once.
	maxBatchTasks = 2048
	// nodePatience is how long a node that has the next output may be away, as while a folder's owner changes.
	nodePatience = 30 * time.Second
)

// Source is what an OrderedPrinter needs of a command's session.
type Source interface {
	Results(context.Context, *volleyv1.ListResultsRequest) iter.Seq2[*volleyv1.Child, error]
	JobLogs(context.Context, *volleyv1.ReadJobLogsRequest) iter.Seq2[client.TaskLog, error]
	ReadLogs(context.Context, client.Ref, *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error]
	Job(context.Context, client.Ref) (*volleyv1.JobDetail, error)
}

// OrderedPrinter prints the output of a job's tasks unchanged, each task whole and in the order of their indexes.
// It can be started again for the same job, and does not repeat what it has printed.
type OrderedPrinter struct {
	source Source
	// stopped is closed when the goroutine of the last Start has ended. That goroutine owns the fields below.
	stopped chan struct{}

	writer *attemptWriter
	job    *volleyv1.JobDetail
	// next is the position of the first task that is not printed to its end.
	next uint64
	// absentNodes are those that were waited for in vain, by name.
	absentNodes map[string]bool
	// incomplete counts the tasks whose output is not as they wrote it. firstLoss says why, for the first.
	incomplete uint64
	firstLoss  error
	// err is why printing has ended early.
	err error
}

// NewOrderedPrinter returns a printer to out and errs. onWriteError is called when a write fails, as into a closed pipe.
func NewOrderedPrinter(source Source, out, errs io.Writer, onWriteError func()) *OrderedPrinter {
	return &OrderedPrinter{source: source, writer: newAttemptWriter(out, errs, onWriteError), absentNodes: map[string]bool{}}
}

// Start begins to print in the background. If the job has ended, stop(true) waits for the remaining output.
// stop(false) returns at once, even if a write is blocked.
func (p *OrderedPrinter) Start(ctx context.Context, id string) (stop func(hasEnded bool)) {
	ctx, cancel := context.WithCancel(ctx)
	jobEnded := make(chan struct{})
	previous := p.stopped
	stopped := make(chan struct{})
	p.stopped = stopped
	go func() {
		defer close(stopped)
		if previous != nil {
			<-previous
		}
		p.err = p.printJob(ctx, id, jobEnded)
	}()
	return func(hasEnded bool) {
		defer cancel()
		if hasEnded {
			close(jobEnded)
			<-stopped
		}
	}
}

// WriteError returns the error of the write that has failed, if any. Call it after stop(true).
func (p *OrderedPrinter) WriteError() error { return p.writer.err }

// ReadError is nil if all output could be read as the tasks wrote it. Call it after stop(true).
func (p *OrderedPrinter) ReadError() error {
	switch {
	case p.err != nil:
		return fmt.Errorf("the output from task %d on is missing: %w", p.indexAt(p.next), p.err)
	case p.incomplete > 0:
		return fmt.Errorf("the output of %s is not whole: %w", render.Plural(p.incomplete, "task"), p.firstLoss)
	}
	return nil
}

func (p *OrderedPrinter) printJob(ctx context.Context, id string, jobEnded <-chan struct{}) (err error) {
	p.job, err = p.source.Job(ctx, client.Ref{ID: id})
	if err != nil {
		return err
	}
	for p.writer.err == nil {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-jobEnded:
			return p.printDueTasks(ctx)
		case <-time.After(pollInterval):
			_ = p.printDueTasks(ctx) // an error that lasts is that of the last round
		}
	}
	return nil
}

// printDueTasks prints the ended tasks whose turn has come. If there are none, it follows the task that they wait for.
func (p *OrderedPrinter) printDueTasks(ctx context.Context) error {
	defer p.writer.flush()
	unfinished, err := p.listTasks(ctx, 1,
		volleyv1.JobState_JOB_STATE_SUBMITTED, volleyv1.JobState_JOB_STATE_PENDING, volleyv1.JobState_JOB_STATE_RUNNABLE,
		volleyv1.JobState_JOB_STATE_STARTING, volleyv1.JobState_JOB_STATE_RUNNING)
	switch {
	case err != nil:
		return err
	case len(unfinished) == 0:
		return p.printEndedTasks(ctx, math.MaxUint64)
	case p.positionOf(unfinished[0].GetIndex()) > p.next:
		return p.printEndedTasks(ctx, p.positionOf(unfinished[0].GetIndex()))
	case p.canFollow(unfinished[0]):
		return p.copyAttempt(ctx, unfinished[0])
	}
	return nil
}

func (p *OrderedPrinter) indexAt(position uint64) uint64 {
	return sharding.IndexAt(p.job.GetJob().GetArrayIndexes(), position)
}

func (p *OrderedPrinter) positionOf(index uint64) uint64 {
	return sharding.PositionFrom(p.job.GetJob().GetArrayIndexes(), index)
}

// listTasks lists tasks from the next one on. Without states it lists all.
func (p *OrderedPrinter) listTasks(ctx context.Context, limit uint64, states ...volleyv1.JobState) (tasks []*volleyv1.Child, _ error) {
	for task, err := range p.source.Results(ctx, &volleyv1.ListResultsRequest{JobId: p.job.GetJob().GetId(), FirstIndex: p.indexAt(p.next), Limit: limit, States: states}) {
		if err != nil {
			return nil, err
		}
		task.Params = "" // a record or a result may be large
		task.Output = ""
		tasks = append(tasks, task)
	}
	return tasks, nil
}

// canFollow reports whether a task runs, and would not be tried again after a failure.
func (p *OrderedPrinter) canFollow(task *volleyv1.Child) bool {
	return task.GetState() == volleyv1.JobState_JOB_STATE_RUNNING && p.job.GetSpec().GetRetry().GetAttempts() <= 1
}

// printEndedTasks prints the tasks before the position end.
func (p *OrderedPrinter) printEndedTasks(ctx context.Context, end uint64) error {
	for p.next < end && p.writer.err == nil {
		tasks, err := p.listTasks(ctx, min(maxBatchTasks, end-p.next))
		// A task may have been added or rerun since end was found.
		if i := slices.IndexFunc(tasks, func(t *volleyv1.Child) bool { return !client.Terminal(t.GetState()) }); i >= 0 {
			tasks = tasks[:i]
		}
		if len(tasks) == 0 {
			return err
		}
		if len(tasks) < maxBatchTasks || slices.ContainsFunc(tasks, hasStarted) {
			err = p.printBatch(ctx, tasks)
		} else {
			err = p.skipCancelledTasks(ctx, end)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func hasStarted(task *volleyv1.Child) bool { return len(task.GetAttempts()) > 0 }

// skipCancelledTasks moves on to the next task that has succeeded, or to end. Listing all that an interrupt has
// cancelled would hold up the command for seconds.
func (p *OrderedPrinter) skipCancelledTasks(ctx context.Context, end uint64) error {
	p.next += maxBatchTasks
	found, err := p.listTasks(ctx, 1, volleyv1.JobState_JOB_STATE_SUCCEEDED)
	if err != nil {
		return err
	}
	p.next = max(p.next, min(end, p.job.GetJob().GetSize()))
	if len(found) > 0 {
		p.next = min(p.next, p.positionOf(found[0].GetIndex()))
	}
	return nil
}

// printBatch prints successive ended tasks, as far as possible with one call.
func (p *OrderedPrinter) printBatch(ctx context.Context, tasks []*volleyv1.Child) error {
	first := p.next
	end := first + uint64(len(tasks))
	if p.writer.hasBegun() {
		if err := p.printRestOfTask(ctx, tasks[0]); err != nil {
			return err
		}
	}
	endTasksBefore := func(position uint64) {
		for p.next < position {
			p.endTask(tasks[p.next-first], nil)
		}
	}
	req := &volleyv1.ReadJobLogsRequest{JobId: p.job.GetJob().GetId(), FirstIndex: p.indexAt(p.next), EndIndex: p.indexAt(end), ReportMissing: true}
	for part, err := range p.source.JobLogs(ctx, req) {
		if err != nil || p.writer.err != nil {
			return err
		}
		position := p.positionOf(part.Index)
		endTasksBefore(position)
		task := tasks[position-first]
		if part.Err == nil {
			p.writer.setAttempt(lastAttempt(task).GetAttempt())
			p.writer.write(part.Stream, part.Data)
		} else if err := p.printRestOfTask(ctx, task); err != nil {
			return err
		}
	}
	endTasksBefore(end)
	return nil
}

// printRestOfTask reads an ended task by itself, and waits for its node if need be. It fails only if ctx has ended.
func (p *OrderedPrinter) printRestOfTask(ctx context.Context, task *volleyv1.Child) error {
	p.writer.flush()
	node := lastAttempt(task).GetNode()
	err := p.copyAttempt(ctx, task)
	for began := time.Now(); mayPass(err) && !p.absentNodes[node]; {
		if err := clock.Sleep(ctx, pollInterval); err != nil {
			return err
		}
		p.absentNodes[node] = time.Since(began) > nodePatience
		err = p.copyAttempt(ctx, task)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if client.Kind(err) == client.NotFound && !p.hasOwnLog(task) {
		err = nil
	}
	p.endTask(task, err)
	return nil
}

func mayPass(err error) bool { return err != nil && client.Kind(err) != client.NotFound }

// hasOwnLog is false for a task whose process never ran, or may have been that of another task.
func (p *OrderedPrinter) hasOwnLog(task *volleyv1.Child) bool {
	m := p.job.GetSpec().GetSpace().GetMap()
	if m.GetServe() || m.GetShard().GetTargetMs() > 0 {
		return false
	}
	return task.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED || lastAttempt(task).ExitCode != nil
}

// copyAttempt prints what is not printed yet of a task's last attempt, until that has ended.
func (p *OrderedPrinter) copyAttempt(ctx context.Context, task *volleyv1.Child) error {
	attempt := lastAttempt(task).GetAttempt()
	p.writer.setAttempt(attempt)
	req := &volleyv1.ReadLogsRequest{Attempt: attempt, After: p.writer.nextPositions(), Follow: !client.Terminal(task.GetState())}
	for m, err := range p.source.ReadLogs(ctx, client.ChildRef(p.job.GetJob(), task.GetIndex()), req) {
		if err != nil {
			return err
		}
		p.writer.write(m.GetStream(), m.GetData())
		p.writer.flush()
		if p.writer.err != nil {
			break
		}
	}
	return nil
}

// endTask passes the turn on. readErr is why the task could not be read to its end.
func (p *OrderedPrinter) endTask(task *volleyv1.Child, readErr error) {
	if loss := cmp.Or(readErr, findLossOnNode(lastAttempt(task)), p.writer.endTask()); loss != nil {
		p.incomplete++
		p.firstLoss = cmp.Or(p.firstLoss, fmt.Errorf("task %s: %w", client.ChildRef(p.job.GetJob(), task.GetIndex()), loss))
	}
	p.next++
}

// findLossOnNode says why the node has not kept all that an attempt wrote, or returns nil.
func findLossOnNode(a *volleyv1.Attempt) error {
	if i := slices.IndexFunc(a.GetWarnings(), finding.LogIncomplete.Is); i >= 0 {
		return errors.New(render.Clean(finding.Sentence(a.GetWarnings()[i])))
	}
	if slices.Contains(a.GetFoundKinds(), finding.LogIncomplete.Name) { // the job ignores the warning
		return errors.New("its node has not kept all of it")
	}
	return nil
}

// lastAttempt is empty for a task that never started.
func lastAttempt(task *volleyv1.Child) *volleyv1.Attempt {
	if n := len(task.GetAttempts()); n > 0 {
		return task.GetAttempts()[n-1]
	}
	return &volleyv1.Attempt{}
}
