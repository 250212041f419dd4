// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/tasklog"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobLogPrinter prints the output of a job's tasks, one after another.
type jobLogPrinter struct {
	s      *session
	job    *volleyv1.Job
	o      logsOptions
	states []volleyv1.JobState
	lines  *tasklog.Lines
	prefix func(index uint64) string
	// offline counts the tasks that were skipped because their node is offline, and deleted those
	// whose result was reused from a deleted job.
	offline, deleted uint64
	firstOfflineErr  error
	deletedJobs      tasklog.DeletedJobs
	// index is the task that printStream has reached, and printed the bytes of its streams so far.
	index   uint64
	printed map[volleyv1.LogStream]int64
}

// printJobLogs prints the output of one task after another. Unreadable output is skipped and
// reported at the end.
func printJobLogs(ctx context.Context, a *app, s *session, j *volleyv1.Job, o logsOptions) error {
	style := a.outStyle()
	l := &jobLogPrinter{s: s, job: j, o: o, lines: tasklog.NewLines(a.out, a.err), prefix: func(index uint64) string {
		if o.noPrefix {
			return ""
		}
		return tasklog.Prefix(style, j, index)
	}}
	if o.failed {
		l.states = []volleyv1.JobState{volleyv1.JobState_JOB_STATE_FAILED}
	}
	err := l.print(ctx)
	if ferr := l.lines.Flush(); err == nil {
		err = ferr
	}
	if err != nil {
		return err
	}
	tasklog.ReportDeleted(a.err, l.deleted)
	if l.offline > 0 {
		return fmt.Errorf("the output of %s is missing: %w", render.Plural(l.offline, "task"), l.firstOfflineErr)
	}
	return nil
}

func (l *jobLogPrinter) print(ctx context.Context) error {
	if !l.s.LacksWorker() {
		if err := l.printStream(ctx); !l.mayBeInFiles(err) {
			return err
		}
	}
	return l.printEach(ctx)
}

// mayBeInFiles reports whether the folder's files may have output that the coordinator has refused for lack of a worker.
func (l *jobLogPrinter) mayBeInFiles(err error) bool {
	return l.s.IsLocal() && client.Kind(err) == client.Refused
}

// printStream reads all tasks with one call.
func (l *jobLogPrinter) printStream(ctx context.Context) error {
	begun := false
	req := &volleyv1.ReadJobLogsRequest{JobId: l.job.Id, States: l.states, Attempt: l.o.attempt, Streams: l.o.streams(), TailBytes: int64(l.o.tail) * bytesPerLineGuess}
	tails := map[volleyv1.LogStream][]byte{} // of this task, with --tail
	end := func() error {
		if !begun {
			return nil
		}
		if l.o.tail > 0 {
			if err := l.printTails(ctx, l.index, tails, req.TailBytes); err != nil {
				return err
			}
		}
		return l.lines.End()
	}
	for t, err := range l.s.JobLogs(ctx, req) {
		if err != nil {
			return err
		}
		if !begun || t.Index != l.index {
			if err := end(); err != nil {
				return err
			}
			begun, l.index, l.printed = true, t.Index, map[volleyv1.LogStream]int64{}
			l.lines.Begin(l.prefix(l.index))
		}
		switch {
		case l.mayBeInFiles(t.Err):
			err = t.Err
		case t.Err != nil:
			err = l.skipUnreadable(t.Err, true)
		case l.o.tail > 0:
			tails[t.Stream] = append(tails[t.Stream], t.Data...)
		default:
			_, err = tasklog.WriterFor(t.Stream, l.lines.Stdout(), l.lines.Stderr()).Write(t.Data)
			l.printed[t.Stream] += int64(len(t.Data))
		}
		if err != nil {
			return err
		}
	}
	return end()
}

// printTails prints the last lines of a task. tails holds up to size bytes of each stream; more is
// requested if that is too few lines.
func (l *jobLogPrinter) printTails(ctx context.Context, index uint64, tails map[volleyv1.LogStream][]byte, size int64) error {
	for _, stream := range l.o.streams() {
		lines, enough := lastLines(tails[stream], l.o.tail)
		if !enough && int64(len(lines)) >= size {
			t, err := readTail(newLogReader(ctx, l.s, client.ChildRef(l.job, index)), l.o, stream)
			if err != nil {
				return l.skipUnreadable(err, false)
			}
			lines = t.lines
		}
		if _, err := tasklog.WriterFor(stream, l.lines.Stdout(), l.lines.Stderr()).Write(lines); err != nil {
			return err
		}
		tails[stream] = tails[stream][:0]
	}
	return nil
}

// printEach makes one call per task. It is for directories without a
// worker, and for what is left when a folder's worker stops during printStream.
func (l *jobLogPrinter) printEach(ctx context.Context) error {
	for c, err := range listTasks(ctx, l.s, l.job.Id, l.states...) {
		if err != nil {
			return err
		}
		if len(c.Attempts) == 0 || c.Index < l.index {
			continue // it never ran, or is printed
		}
		ref := client.ChildRef(l.job, c.Index)
		l.lines.Begin(l.prefix(c.Index))
		err := printLogs(func(req *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
			if c.Index == l.index && l.o.tail == 0 {
				attempt := cmp.Or(req.Attempt, c.Attempts[len(c.Attempts)-1].Attempt)
				for stream, n := range l.printed {
					req.After = append(req.After, &volleyv1.LogPosition{Stream: stream, Attempt: attempt, Bytes: n})
				}
			}
			return l.s.ReadTaskLogs(ctx, ref, c, req)
		}, l.o, l.lines.Stdout(), l.lines.Stderr())
		if eerr := l.lines.End(); eerr != nil {
			return eerr
		}
		if err := l.skipUnreadable(err, client.Kind(err) == client.NotFound && l.deletedJobs.RanTask(ctx, l.s.Client, c)); err != nil {
			return err
		}
	}
	return nil
}

// skipUnreadable counts a task whose output cannot be read. Other errors end the command.
func (l *jobLogPrinter) skipUnreadable(err error, deleted bool) error {
	switch client.Kind(err) {
	case client.Refused:
		if l.offline++; l.firstOfflineErr == nil {
			l.firstOfflineErr = err
		}
	case client.NotFound:
		if deleted {
			l.deleted++
		}
	default:
		return err
	}
	return nil
}
