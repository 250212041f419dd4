// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/render"
	"github.com/volley-batch/volley/internal/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// frames is the time between two redraws.
	frames = 100 * time.Millisecond
	// extras is the time between two looks at what the counts do not say.
	extras = time.Second
	// maxKinds is how many kinds of failures are told as they happen.
	maxKinds = 5
	// idle is how long nothing runs before the view says why.
	idle = 2 * time.Second
	// tailLines and tailBytes bound what is quoted of a failed task's stderr.
	tailLines = 6
	tailBytes = 4096
)

// ErrStopped is the answer of Follow when StopWhen said so.
var ErrStopped = errors.New("stopped following")

// NeverError is the answer of Follow with OnlyNode set when the job can never
// start.
type NeverError struct {
	// Reason is a sentence with numbers, Remedy what would change it.
	Reason, Remedy string
}

func (e *NeverError) Error() string { return e.Reason }

// Follower follows jobs.
type Follower struct {
	Client *client.Client
	View   View
	Style  render.Style
	// Stopping is shown in the view, and failures are not told any more: they
	// are those of the stop.
	Stopping bool
	// StopWhen ends the following with ErrStopped. Nil: never.
	StopWhen func(*volleyv1.Job) bool
	// OnlyNode: no node can come beside those that are there, so a job that
	// none of them can run ends the following with a NeverError instead of
	// being waited for.
	OnlyNode bool
	// WorkRoot is where the worker keeps the directories of tasks; they are left out of the paths
	// in the notice of a failure. Empty: not known.
	WorkRoot string

	wait  waiting
	stall stalled
	kinds map[string]bool
	best  *volleyv1.Child
	// seen are the failures at the last look.
	seen uint64
	next time.Time
}

// Follow shows the job until it is terminal, and answers with its last state.
// When the context ends, the answer is the last state seen, with the error.
func (f *Follower) Follow(ctx context.Context, id string) (*volleyv1.Job, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type event struct {
		job *volleyv1.Job
		err error
	}
	events := make(chan event)
	go func() {
		defer close(events)
		for j, err := range f.Client.Watch(ctx, id, frames) {
			select {
			case events <- event{j, err}:
			case <-ctx.Done():
				return
			}
		}
	}()
	tick := time.NewTicker(frames)
	defer tick.Stop()
	defer f.View.Close()
	var job *volleyv1.Job
	for {
		select {
		case e, ok := <-events:
			switch {
			case !ok && job != nil && client.Terminal(job.State):
				f.look(context.WithoutCancel(ctx), job, time.Now(), true)
				return job, nil
			case !ok:
				return job, context.Cause(ctx)
			case e.err != nil:
				return job, e.err
			}
			job = e.job
			if f.StopWhen != nil && !client.Terminal(job.State) && f.StopWhen(job) {
				f.look(ctx, job, time.Now(), true)
				return job, ErrStopped
			}
		case <-tick.C:
		}
		if job == nil {
			continue
		}
		now := time.Now()
		f.look(ctx, job, now, false)
		if err := f.explain(ctx, job, now); err != nil {
			return job, err
		}
		f.held(ctx, job, now)
		f.View.Update(State{Job: job, Best: f.best, Stopping: f.Stopping, Wait: cmp.Or(f.wait.said, f.stall.said)}, now)
	}
}

// look fetches what the counts do not say, when there is reason to.
func (f *Follower) look(ctx context.Context, job *volleyv1.Job, now time.Time, last bool) {
	f.seen = min(f.seen, job.GetCounts().GetFailed()) // ranks that run again have not failed any more
	best := job.Best != nil && (f.best == nil || f.best.Index != job.Best.Index || f.best.GetMetric() != job.Best.Value)
	failed := job.GetCounts().GetFailed() > f.seen && !f.Stopping
	if !best && !failed || now.Before(f.next) && !last {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, extras)
	defer cancel()
	// The larger the job, the more the answer costs the coordinator.
	defer func() { f.next = now.Add(max(extras, 50*time.Since(now))) }()
	if best {
		d, err := f.Client.Describe(ctx, false, client.ChildRef(job, job.Best.Index).String())
		if err == nil && len(d) == 1 && d[0].Child != nil {
			f.best = d[0].Child
			if f.best.Metric == nil {
				f.best.Metric = &job.Best.Value
			}
		}
	}
	if failed {
		f.failures(ctx, job)
	}
}

// failures tells the kinds of failures that are new.
func (f *Follower) failures(ctx context.Context, job *volleyv1.Job) {
	if len(f.kinds) >= maxKinds {
		f.seen = job.GetCounts().GetFailed()
		return
	}
	e, err := f.Client.Explain(ctx, client.Ref{ID: job.Id})
	if err != nil || len(e.Failures) == 0 {
		return
	}
	f.seen = job.GetCounts().GetFailed()
	cause := slices.ContainsFunc(e.Failures, func(g *volleyv1.FailureGroup) bool { return !follows(job, g) })
	for _, g := range e.Failures {
		if job.MultiNode && cause && follows(job, g) {
			continue // the one that it was for says more
		}
		kind := Kind(g)
		if f.kinds[kind] || len(f.kinds) >= maxKinds || len(g.Examples) == 0 {
			continue
		}
		if f.kinds == nil {
			f.kinds = map[string]bool{}
		}
		f.kinds[kind] = true
		ref := client.ChildRef(job, g.Examples[0])
		f.View.Note(Notice(f.Style, ref, kind, withoutTaskDirs(f.tail(ctx, ref), f.WorkRoot, job.Id)))
	}
}

// tail reads the end of a task's stderr.
func (f *Follower) tail(ctx context.Context, ref client.Ref) []byte {
	var b bytes.Buffer
	req := &volleyv1.ReadLogsRequest{JobId: ref.String(), TailBytes: tailBytes, Streams: []volleyv1.LogStream{volleyv1.LogStream_LOG_STREAM_STDERR}}
	for m, err := range f.Client.Logs(ctx, req) {
		if err != nil || b.Len() > 4*tailBytes {
			break
		}
		b.Write(m.Data)
	}
	return b.Bytes()
}

// withoutTaskDirs makes paths in the directories of a job's tasks relative, as the user wrote them.
func withoutTaskDirs(output []byte, workRoot, job string) []byte {
	if workRoot == "" {
		return output
	}
	dirs, err := regexp.Compile(regexp.QuoteMeta(workRoot+"/"+job) + `/(\d+/)?\d+(\.\d+)+/`)
	if err != nil {
		return output // the path is not UTF-8
	}
	return dirs.ReplaceAll(output, nil)
}

// Notice is the text about a first failure.
func Notice(s render.Style, ref client.Ref, kind string, stderr []byte) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s: %s\n", s.Red("failed"), ref, kind)
	lines := strings.Split(strings.TrimRight(string(stderr), "\n"), "\n")
	for _, l := range lines[max(0, len(lines)-tailLines):] {
		if l = strings.TrimRight(render.Clean(l), " "); l != "" {
			fmt.Fprintf(&b, "  %s\n", s.Dim("| ")+l)
		}
	}
	return b.String()
}

// Kind says in words what the failures of a group have in common.
func Kind(g *volleyv1.FailureGroup) string {
	return Why(g.ExitCode, g.Reason, g.StatusReason)
}

// Usual says that a status reason says nothing beside the exit code.
func Usual(statusReason string) bool { return statusReason == "" || statusReason == why.Exited }

// Why says in words why an attempt failed.
func Why(exit *int32, reason, statusReason string) string {
	return render.Clean(why.Full(exit, reason, statusReason))
}
