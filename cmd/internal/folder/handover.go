// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// UnfinishedStates are the states of a job that has not ended.
var UnfinishedStates = []volleyv1.JobState{
	volleyv1.JobState_JOB_STATE_SUBMITTED, volleyv1.JobState_JOB_STATE_PENDING, volleyv1.JobState_JOB_STATE_RUNNABLE,
	volleyv1.JobState_JOB_STATE_STARTING, volleyv1.JobState_JOB_STATE_RUNNING,
}

// handOver is Session.HandOver for an attachment with a worker.
func handOver(ctx context.Context, s *Session, a *attachment, own []string, onWait func()) *backgroundOrder {
	note := s.opener.Notices.Note
	isLastProcess := os.Getpid() == 1
	tasksGoOn, err := a.instance.PrepareClose(ctx, isLastProcess, func() {
		if others := otherActiveJobs(ctx, s.Client, own); len(others) > 0 && ctx.Err() == nil {
			onWait()
			note(waitingForOthersText(others))
		}
	})
	ctx = context.WithoutCancel(ctx)
	others := otherActiveJobs(ctx, s.Client, own)
	timed := slices.DeleteFunc(jobsAwaitingTime(ctx, s.Client), func(id string) bool { return slices.Contains(own, id) })
	timed = append(timed, pruneStartedJobs(ctx, s)...)
	order := &backgroundOrder{isNeeded: (tasksGoOn || len(timed) > 0) && !isLastProcess}
	if !order.isNeeded && err != nil && len(others) > 0 {
		note(handedBackText(others))
	}
	if a.instance.HasProxiedTasks() && len(others) > 0 {
		note("waiting for the requests that tasks of other commands send through this one")
	}
	for _, id := range slices.Concat(others, timed) {
		if !slices.Contains(order.announced, id) && !a.instance.IsFollowed(id) {
			order.announced = append(order.announced, id)
		}
	}
	return order
}

// otherActiveJobs returns the jobs other than own that have running or starting tasks.
func otherActiveJobs(ctx context.Context, c *client.Client, own []string) (ids []string) {
	for j, err := range c.List(ctx, &volleyv1.ListJobsRequest{States: UnfinishedStates}) {
		if err != nil {
			break // the list is only for a message
		}
		if HasActiveTasks(j) && j.GetFlowId() == "" && !slices.Contains(own, j.Id) {
			ids = append(ids, j.Id)
		}
	}
	return ids
}

// HasActiveTasks reports whether tasks of a job are running or starting.
func HasActiveTasks(j *volleyv1.Job) bool {
	return j.GetCounts().GetRunning()+j.GetCounts().GetStarting() > 0
}

// jobsAwaitingTime returns the jobs that need a process, although no task may run: flows, which wait for a time or an
// event, and jobs that wait for the end of a pause.
func jobsAwaitingTime(ctx context.Context, c *client.Client) (ids []string) {
	for j, err := range c.List(ctx, &volleyv1.ListJobsRequest{States: UnfinishedStates}) {
		isPaused := slices.ContainsFunc(j.GetWaits(), func(w *volleyv1.Wait) bool { return w.GetUntil() > 0 })
		if err == nil && (j.GetFlow() || isPaused) {
			ids = append(ids, j.GetId())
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
