// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// handOverJobs prepares to close the session without harming other commands' jobs, whose tasks may
// run in this process. The directory's next owner continues them, or else a background process.
// own are this command's jobs.
//
// As process 1 of a container it waits for them instead, because its exit would kill them. The
// command's own error is printed first.
func handOverJobs(ctx context.Context, a *app, s *session, n sessionOptions, err *error, own ...string) {
	if s.embedded == nil || !s.embedded.RunsTasks() {
		return
	}
	defer continueForScript(ctx, a, s, n)
	goOn, lerr := s.embedded.PrepareClose(ctx, os.Getpid() == 1, func() {
		if others := otherActiveJobs(ctx, s, own); len(others) > 0 && ctx.Err() == nil {
			if *err != nil && !errors.Is(*err, errTaskFailed) {
				a.printError(a.err, exitStatus(ctx, *err), *err)
				*err = &reportedError{*err}
			}
			fmt.Fprintln(a.err, waitingForOthersText(others))
		}
	})
	others := otherActiveJobs(context.WithoutCancel(ctx), s, own)
	flows := slices.DeleteFunc(jobsAwaitingTime(context.WithoutCancel(ctx), s), func(id string) bool { return slices.Contains(own, id) })
	switch {
	case (goOn || len(flows) > 0) && os.Getpid() != 1:
		dir := s.embedded.Dir()
		alone := slices.DeleteFunc(withoutRepeats(slices.Concat(others, flows)), s.embedded.IsFollowed)
		s.afterClose = func() { continueInBackground(a.err, dir, n, alone) }
	case lerr != nil && len(others) > 0:
		fmt.Fprintln(a.err, handedBackText(others))
	}
}

// otherActiveJobs returns the jobs other than own that have running or starting tasks.
func otherActiveJobs(ctx context.Context, s *session, own []string) (ids []string) {
	for j, err := range s.List(ctx, &volleyv1.ListJobsRequest{States: unfinishedStates}) {
		if err != nil {
			break // the list is only for a message
		}
		if c := j.GetCounts(); c.GetRunning()+c.GetStarting() > 0 && j.GetFlowId() == "" && !slices.Contains(own, j.Id) {
			ids = append(ids, j.Id)
		}
	}
	return ids
}

func waitingForOthersText(ids []string) string {
	if len(ids) == 1 {
		return fmt.Sprintf("job %s of another command is still running here: waiting for it; Ctrl-C stops and requeues its tasks", ids[0])
	}
	return fmt.Sprintf("jobs %s of other commands are still running here: waiting for them; Ctrl-C stops and requeues their tasks", strings.Join(ids, ", "))
}

func handedBackText(ids []string) string {
	list := strings.Join(ids, " ")
	if len(ids) == 1 {
		return fmt.Sprintf("job %s was running here too: its tasks were stopped and requeued; it resumes with its own command or with `volley wait %s`", list, list)
	}
	return fmt.Sprintf("jobs %s were running here too: their tasks were stopped and requeued; they resume with their own commands or with `volley wait %s`", strings.Join(ids, ", "), list)
}

// warnNoWorker points out unfinished jobs while no process runs the directory's tasks, as after
// kill -9 of `volley run`. Their state alone suggests that they are running.
func warnNoWorker(stderr io.Writer, s *session, jobs ...*volleyv1.Job) {
	jobs = slices.DeleteFunc(jobs, func(j *volleyv1.Job) bool { return client.Terminal(j.GetState()) })
	if s.embedded == nil || s.embedded.HasWorker() || len(jobs) == 0 {
		return
	}
	what, them := "job "+jobs[0].Id+" does", "it"
	if len(jobs) > 1 {
		what, them = render.Plural(len(jobs), "unfinished job")+" do", "them"
	}
	fmt.Fprintf(stderr, "%s not run now, because no worker runs in %s: `volley wait %s` continues %s\n", what, s.embedded.Dir(), jobs[0].Id, them)
}
