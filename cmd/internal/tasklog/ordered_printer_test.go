// SPDX-License-Identifier: Apache-2.0

package tasklog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	running   = volleyv1.JobState_JOB_STATE_RUNNING
	succeeded = volleyv1.JobState_JOB_STATE_SUCCEEDED
	failed    = volleyv1.JobState_JOB_STATE_FAILED
)

var (
	errNodeAway = &client.Error{Kind: client.Refused, Msg: "the node is away"}
	errNoLog    = &client.Error{Kind: client.NotFound, Msg: "no such log"}
)

// fakeTask is a task with its last attempt. readErr follows its output.
type fakeTask struct {
	state          volleyv1.JobState
	retries        uint32
	stdout, stderr string
	readErr        error
	isCancelled    bool
	foundKinds     []string
}

// fakeJob is a Source. A read that follows a task ends early, as after a lost connection.
type fakeJob struct {
	attempts int32
	mu       sync.Mutex
	tasks    []fakeTask
	// listed counts the rows of Results.
	listed int
}

func (j *fakeJob) setTask(index int, task fakeTask) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.tasks[index] = task
}

func (j *fakeJob) taskAt(index uint64) fakeTask {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.tasks[index]
}

func (j *fakeJob) Job(context.Context, client.Ref) (*volleyv1.JobDetail, error) {
	return &volleyv1.JobDetail{Job: &volleyv1.Job{Id: "1", Array: true, Size: uint64(len(j.tasks))}, Spec: &volleyv1.JobSpec{Retry: &volleyv1.Retry{Attempts: j.attempts}}}, nil
}

func (j *fakeJob) Results(_ context.Context, req *volleyv1.ListResultsRequest) iter.Seq2[*volleyv1.Child, error] {
	return func(yield func(*volleyv1.Child, error) bool) {
		left := req.GetLimit()
		for i := req.GetFirstIndex(); i < uint64(len(j.tasks)) && left > 0; i++ {
			task := j.taskAt(i)
			if len(req.GetStates()) > 0 && !slices.Contains(req.GetStates(), task.state) {
				continue
			}
			left--
			j.listed++
			row := &volleyv1.Child{Index: i, State: task.state}
			if !task.isCancelled {
				row.Attempts = []*volleyv1.Attempt{{Attempt: task.retries + 1, FoundKinds: task.foundKinds}}
			}
			if !yield(row, nil) {
				return
			}
		}
	}
}

func (j *fakeJob) ReadLogs(_ context.Context, ref client.Ref, req *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
	return func(yield func(*volleyv1.ReadLogsResponse, error) bool) {
		task := j.taskAt(ref.Index)
		for i, text := range []string{task.stdout, task.stderr} {
			stream := volleyv1.LogStream(i + 1)
			for _, after := range req.GetAfter() {
				if after.GetStream() == stream {
					text = text[after.GetBytes():]
				}
			}
			if text != "" && !yield(&volleyv1.ReadLogsResponse{Stream: stream, Data: []byte(text)}, nil) {
				return
			}
		}
		if task.readErr != nil {
			yield(nil, task.readErr)
		}
	}
}

func (j *fakeJob) JobLogs(ctx context.Context, req *volleyv1.ReadJobLogsRequest) iter.Seq2[client.TaskLog, error] {
	return func(yield func(client.TaskLog, error) bool) {
		for i := req.GetFirstIndex(); i < req.GetEndIndex(); i++ {
			for m, err := range j.ReadLogs(ctx, client.Ref{Index: i}, nil) {
				if !yield(client.TaskLog{Index: i, Stream: m.GetStream(), Data: m.GetData(), Err: err}, nil) {
					return
				}
			}
		}
	}
}

// letPrinterRun returns between two rounds of the printer.
func letPrinterRun() {
	time.Sleep(time.Second + pollInterval/2)
	synctest.Wait()
}

func TestOrderedPrinterPrintsEachTaskInItsTurn(t *testing.T) {
	t.Parallel()
	begun := fakeTask{state: running, stdout: "b1"}
	// The middle one of three tasks changes from before to after.
	for name, c := range map[string]struct {
		attempts                              int32
		before, after                         fakeTask
		wantEarly, wantAll, wantErrs, wantErr string
	}{
		"live":                   {before: begun, after: fakeTask{state: succeeded, stdout: "b1\x00\xff", stderr: "e"}, wantEarly: "ab1", wantAll: "ab1\x00\xffc", wantErrs: "e"},
		"failed":                 {before: begun, after: fakeTask{state: failed, stdout: "b1"}, wantEarly: "ab1", wantAll: "ab1c"},
		"retried":                {attempts: 2, before: begun, after: fakeTask{state: succeeded, retries: 1, stdout: "B"}, wantEarly: "a", wantAll: "aBc"},
		"worker lost":            {before: begun, after: fakeTask{state: succeeded, retries: 1, stdout: "b1b2"}, wantEarly: "ab1", wantAll: "ab1b2c"},
		"worker lost, different": {before: begun, after: fakeTask{state: succeeded, retries: 1, stdout: "B1B2"}, wantEarly: "ab1", wantAll: "ab1B2c", wantErr: "something else"},
		"worker lost, shorter":   {before: begun, after: fakeTask{state: succeeded, retries: 1}, wantEarly: "ab1", wantAll: "ab1c", wantErr: "something else"},
		"node returns":           {before: fakeTask{state: succeeded, stdout: "b1", readErr: errNodeAway}, after: fakeTask{state: succeeded, stdout: "b1b2"}, wantEarly: "ab1", wantAll: "ab1b2c"},
		"node stays away":        {before: fakeTask{state: running}, after: fakeTask{state: succeeded, readErr: errNodeAway}, wantEarly: "a", wantAll: "ac", wantErr: "task 1:1: the node is away"},
		"log gone":               {attempts: 2, before: begun, after: fakeTask{state: succeeded, readErr: errNoLog}, wantEarly: "a", wantAll: "ac", wantErr: "no such log"},
		"never ran":              {attempts: 2, before: begun, after: fakeTask{state: failed, readErr: errNoLog}, wantEarly: "a", wantAll: "ac"},
		"cut":                    {before: begun, after: fakeTask{state: succeeded, stdout: "b1", foundKinds: []string{finding.LogIncomplete.Name}}, wantEarly: "ab1", wantAll: "ab1c", wantErr: "1 task is not whole"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				job := &fakeJob{attempts: c.attempts, tasks: []fakeTask{{state: succeeded, stdout: "a"}, c.before, {state: succeeded, stdout: "c"}}}
				var out, errs strings.Builder
				p := NewOrderedPrinter(job, &out, &errs, nil)
				stop := p.Start(t.Context(), "1")
				letPrinterRun()
				if out.String() != c.wantEarly {
					t.Errorf("at first it printed %q, want %q", &out, c.wantEarly)
				}
				stop(false)
				job.setTask(1, c.after)
				p.Start(t.Context(), "1")(true)
				if out.String() != c.wantAll || errs.String() != c.wantErrs {
					t.Errorf("it printed %q and %q, want %q and %q", &out, &errs, c.wantAll, c.wantErrs)
				}
				if err := p.ReadError(); (err == nil) != (c.wantErr == "") || !strings.Contains(fmt.Sprint(err), c.wantErr) {
					t.Errorf("error %v, want %q", err, c.wantErr)
				}
			})
		})
	}
}

func TestOrderedPrinterPrintsSeveralBatches(t *testing.T) {
	t.Parallel()
	job := &fakeJob{}
	var want, out strings.Builder
	for i := range 2*maxBatchTasks + 1 {
		task := fakeTask{state: succeeded, stdout: strings.Repeat(fmt.Sprintln(i), i%3), stderr: strings.Repeat("e", i%2)}
		job.tasks = append(job.tasks, task)
		want.WriteString(task.stdout + task.stderr)
	}
	p := NewOrderedPrinter(job, &out, &out, nil)
	p.Start(t.Context(), "1")(true)
	if out.String() != want.String() || p.ReadError() != nil {
		t.Errorf("%d bytes, want %d in order; error %v", out.Len(), want.Len(), p.ReadError())
	}
}

func TestOrderedPrinterSkipsCancelledTasks(t *testing.T) {
	t.Parallel()
	job := &fakeJob{tasks: slices.Repeat([]fakeTask{{state: failed, isCancelled: true}}, 20*maxBatchTasks)}
	job.setTask(0, fakeTask{state: failed, stdout: "a"})
	job.setTask(10*maxBatchTasks, fakeTask{state: succeeded, stdout: "b"})
	var out strings.Builder
	NewOrderedPrinter(job, &out, &out, nil).Start(t.Context(), "1")(true)
	if out.String() != "ab" || job.listed > 5*maxBatchTasks {
		t.Errorf("it printed %q, and listed %d tasks", &out, job.listed)
	}
}

func TestOrderedPrinterWaitsForItsReaderAndStopsWithIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		job := &fakeJob{tasks: slices.Repeat([]fakeTask{{state: succeeded, stdout: strings.Repeat("x", linesBuffer)}}, 100)}
		reader, pipe := io.Pipe()
		calls := 0
		p := NewOrderedPrinter(job, pipe, io.Discard, func() { calls++ })
		stop := p.Start(t.Context(), "1")
		letPrinterRun()
		if p.next > 1 {
			t.Errorf("it has read %d tasks that nobody takes", p.next)
		}
		stop(false) // must not wait for the reader
		_ = reader.Close()
		p.Start(t.Context(), "1")(true)
		if calls != 1 || !errors.Is(p.WriteError(), io.ErrClosedPipe) {
			t.Errorf("%d calls, error %v", calls, p.WriteError())
		}
	})
}
