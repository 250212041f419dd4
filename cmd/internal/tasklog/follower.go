// SPDX-License-Identifier: Apache-2.0

package tasklog

import (
	"context"
	"fmt"
	"io"
	"iter"
	"maps"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// pollInterval is the interval at which to look for newly started tasks.
	pollInterval = 100 * time.Millisecond
	// refusalPause is the time until a task is read again whose node was not connected, as when a folder's owner changes.
	refusalPause = time.Second
	// maxStreams is how many running tasks are read at once. The others follow as these end.
	maxStreams = 1000
	// maxUnstarted is the number of consecutive unstarted tasks at which a scan stops: tasks start
	// roughly in index order.
	maxUnstarted = 2000
)

// FollowOptions change what a Follower prints.
type FollowOptions struct {
	// OnlyFailed prints each task when it has failed, and no other.
	OnlyFailed bool
	// OmitsPrefix prints whole lines without their prefix.
	OmitsPrefix bool
	// ReadLogs takes the place of the client's Logs, unless it is nil. It is called concurrently, for tasks that have an
	// attempt, and must not change req.
	ReadLogs func(ctx context.Context, ref client.Ref, task *volleyv1.Child, req *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error]
}

// Follower prints the output of a job's tasks while they run. It can be started again, and does not
// repeat what it has printed.
type Follower struct {
	// FollowOptions may be set before the first Start.
	FollowOptions

	out, errs io.Writer
	// sameTerminal is set if out and errs are both a terminal.
	sameTerminal bool
	// prefix makes the prefix of a task's lines. It is nil for a job of one task, whose output is
	// copied unchanged.
	prefix func(j *volleyv1.Job, index uint64) string
	// onWriteError is called when a write fails.
	onWriteError func()

	// pageToken names the first page that has tasks which have not started. started holds the tasks
	// from that page on that have.
	pageToken string
	started   map[uint64]bool
	// steps print the steps of a flow, by job id and try. One that has printed all is nil.
	steps map[string]*Follower

	mu sync.Mutex // guards the fields below, and is held while printing
	// reading holds the tasks that may have more output.
	reading map[uint64]*taskReader
	// inLine is set while the only task's last line is incomplete.
	inLine bool
	// deleted counts the results that were reused from jobs that have since been deleted.
	deleted     uint64
	deletedJobs DeletedJobs
}

// taskReader reads the output of one task.
type taskReader struct {
	ref   client.Ref
	req   *volleyv1.ReadLogsRequest // continues after what was printed
	lines *Lines
	err   error // why reading ended early
	task  *volleyv1.Child
	// refusedAt is not zero while reading has ended because the task's node was not connected.
	refusedAt time.Time
}

// NewFollower returns a Follower that prints to out and errs. prefix makes the prefix of a task's
// lines; it is nil for a job of one task, whose output is copied unchanged. sameTerminal says that
// both writers are a terminal. onWriteError is called when a write fails, as into a closed pipe.
func NewFollower(out, errs io.Writer, sameTerminal bool, prefix func(j *volleyv1.Job, index uint64) string, onWriteError func()) *Follower {
	return &Follower{
		out: out, errs: errs, sameTerminal: sameTerminal, prefix: prefix, onWriteError: onWriteError,
		started: map[uint64]bool{}, reading: map[uint64]*taskReader{}, steps: map[string]*Follower{},
	}
}

// Start begins to print in the background. If the job has ended, stop(true) waits for the remaining
// output; stop(false) returns at once.
func (o *Follower) Start(ctx context.Context, c *client.Client, id string) (stop func(ended bool)) {
	ctx, cancel := context.WithCancel(ctx)
	over, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		o.follow(ctx, c, id, over)
	}()
	return func(ended bool) {
		if ended {
			close(over)
		} else {
			cancel()
		}
		<-done
		cancel()
		if ended {
			o.finish()
		}
	}
}

func (o *Follower) follow(ctx context.Context, c *client.Client, id string, over <-chan struct{}) {
	var readers errgroup.Group
	readers.SetLimit(maxStreams)
	defer func() { _ = readers.Wait() }() // readers return no errors
	details, err := c.Describe(ctx, false, id)
	if err != nil || len(details) == 0 {
		return // the caller, who watches the job, reports it
	}
	job := details[0].Job
	if job.GetFlow() {
		o.followSteps(ctx, c, id, over)
		return
	}
	o.takeRefused(true) // these start again with all others
	for index, t := range maps.Clone(o.reading) {
		readers.Go(func() error { o.read(ctx, c, index, t); return nil })
	}
	for pause, last := time.Duration(0), false; !last; {
		select {
		case <-ctx.Done():
			return
		case <-over:
			last = true
		case <-time.After(pause):
		}
		began := time.Now()
		if last {
			_ = readers.Wait() // for those that are about to be refused
		}
		for index, r := range o.takeRefused(last) {
			readers.Go(func() error { o.read(ctx, c, index, r); return nil })
		}
		for t, err := range o.newTasks(ctx, c, id) {
			if err != nil {
				break
			}
			r := o.newReader(job, t)
			if client.Terminal(t.State) && !job.MultiNode {
				o.read(ctx, c, t.Index, r) // in order, which is easier to read
				continue
			}
			readers.Go(func() error { o.read(ctx, c, t.Index, r); return nil })
		}
		pause = max(pollInterval, time.Since(began))
	}
}

// takeRefused returns the readers to start again: those whose pause is over, or all that were refused.
func (o *Follower) takeRefused(all bool) map[uint64]*taskReader {
	o.mu.Lock()
	defer o.mu.Unlock()
	refused := map[uint64]*taskReader{}
	for index, r := range o.reading {
		if !r.refusedAt.IsZero() && (all || time.Since(r.refusedAt) > refusalPause) {
			r.refusedAt = time.Time{}
			refused[index] = r
		}
	}
	return refused
}

// followSteps prints each step of a flow with a Follower of its own.
func (o *Follower) followSteps(ctx context.Context, c *client.Client, id string, over <-chan struct{}) {
	stops := map[string]func(ended bool){}
	for last := false; !last; {
		select {
		case <-ctx.Done():
			last = true
		case <-over:
			last = true
		case <-time.After(pollInterval):
		}
		flow, _ := c.Flow(ctx, id) // the caller, who watches the job, reports an error
		for _, step := range flow.GetSteps() {
			job := step.GetJob()
			key := fmt.Sprint(job.GetId(), "/", step.GetTries())
			if _, seen := o.steps[key]; !seen && job != nil {
				o.steps[key] = NewFollower(o.out, o.errs, o.sameTerminal, o.prefix, o.onWriteError)
				o.steps[key].FollowOptions = o.FollowOptions
			}
			if o.steps[key] != nil && stops[key] == nil {
				stops[key] = o.steps[key].Start(ctx, c, job.GetId())
			}
			if o.steps[key] != nil && client.Terminal(job.GetState()) {
				stops[key](true)
				o.steps[key] = nil
				delete(stops, key)
			}
		}
	}
	for _, stop := range stops {
		stop(false)
	}
}

// newTasks yields the tasks that have started since the last call.
func (o *Follower) newTasks(ctx context.Context, c *client.Client, id string) func(func(*volleyv1.Child, error) bool) {
	return func(yield func(*volleyv1.Child, error) bool) {
		req := &volleyv1.ListChildrenRequest{JobId: id, PageToken: o.pageToken}
		next := o.pageToken
		all, waiting := true, 0
		for t, err := range c.Children(ctx, req) {
			if err != nil {
				yield(nil, err)
				return
			}
			if req.PageToken != next { // the first task of a page
				if all {
					o.pageToken = next
					maps.DeleteFunc(o.started, func(index uint64, _ bool) bool { return index < t.Index })
				}
				next = req.PageToken
			}
			if len(t.Attempts) == 0 && !client.Terminal(t.State) {
				if all, waiting = false, waiting+1; waiting > maxUnstarted {
					return
				}
				continue
			}
			waiting = 0
			if o.OnlyFailed && t.State != volleyv1.JobState_JOB_STATE_FAILED {
				all = all && client.Terminal(t.State) // it may still fail
				continue
			}
			if o.started[t.Index] {
				continue
			}
			o.started[t.Index] = true
			if len(t.Attempts) > 0 && !yield(t, nil) { // else it never ran
				return
			}
		}
	}
}

func (o *Follower) newReader(j *volleyv1.Job, t *volleyv1.Child) *taskReader {
	ref := client.ChildRef(j, t.Index)
	r := &taskReader{ref: ref, req: &volleyv1.ReadLogsRequest{JobId: ref.String(), Follow: true}, task: t}
	if o.prefix != nil {
		r.lines = NewLines(o.out, o.errs)
		if !o.OmitsPrefix {
			r.lines.Begin(o.prefix(j, t.Index))
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.reading[t.Index] = r
	return r
}

func (o *Follower) openLogs(ctx context.Context, c *client.Client, r *taskReader) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
	if o.ReadLogs != nil {
		return o.ReadLogs(ctx, r.ref, r.task, r.req)
	}
	return c.Logs(ctx, r.req)
}

// read prints a task until it has ended, or its output cannot be read.
func (o *Follower) read(ctx context.Context, c *client.Client, index uint64, r *taskReader) {
	for m, err := range o.openLogs(ctx, c, r) {
		deleted := client.Kind(err) == client.NotFound && o.deletedJobs.RanTask(ctx, c, r.task)
		o.mu.Lock()
		if client.Kind(err) == client.NotFound { // its program was not found, for instance
			if deleted {
				o.deleted++
			}
			o.mu.Unlock()
			break
		}
		if client.Kind(err) == client.Refused {
			r.refusedAt = time.Now()
		}
		if r.err = err; err == nil {
			client.ContinueLogs(r.req, m)
			if err = o.print(r, m); err != nil {
				o.onWriteError()
			}
		}
		o.mu.Unlock()
		if err != nil {
			return
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.reading, index)
	if r.lines != nil && (r.lines.End() != nil || r.lines.Flush() != nil) {
		o.onWriteError()
	}
}

func (o *Follower) print(r *taskReader, m *volleyv1.ReadLogsResponse) error {
	out, errs := o.out, o.errs
	if r.lines != nil {
		out, errs = r.lines.Stdout(), r.lines.Stderr()
	}
	if _, err := WriterFor(m.Stream, out, errs).Write(m.Data); err != nil {
		return err
	}
	if r.lines != nil {
		return r.lines.Flush()
	}
	if len(m.Data) > 0 {
		o.inLine = m.Data[len(m.Data)-1] != '\n'
	}
	return nil
}

// finish ends an incomplete line on the terminal, and reports missing output.
func (o *Follower) finish() {
	if o.inLine && o.sameTerminal {
		fmt.Fprintln(o.errs)
	}
	ReportDeleted(o.errs, o.deleted)
	missing, why := 0, error(nil)
	for _, r := range o.reading {
		if r.err != nil {
			missing, why = missing+1, r.err
		}
	}
	if missing > 0 {
		fmt.Fprintf(o.errs, "the output of %s could not be read to its end: %s\n", render.Plural(missing, "task"), why)
	}
}

// ReportDeleted says how many tasks have no output because the jobs that ran them are deleted.
func ReportDeleted(w io.Writer, tasks uint64) {
	if tasks > 0 {
		fmt.Fprintf(w, "the output of %s is gone: the jobs whose results were reused have been deleted\n", render.Plural(tasks, "task"))
	}
}
