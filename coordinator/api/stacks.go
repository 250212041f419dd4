// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/silence"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxStackTasks bounds the running tasks of one response, and also the ended ones. maxStackBytes bounds its size.
	maxStackTasks = 1024
	maxStackBytes = 14 << 20
	// keptStackReads is how many kept stacks are read at once, and keptStacksTimeout how long all may take.
	keptStackReads    = 16
	keptStacksTimeout = 20 * time.Second
)

// stackReader serves ExplainJobRequest.stacks.
type stackReader struct {
	engine  Engine
	fetcher *logFetcher
}

// stackSources are the attempts whose stacks a request asks for.
type stackSources struct {
	running, kept []state.AttemptRef
	leftOut       int
	names         map[state.AttemptRef]string
	indexes       map[state.AttemptRef]uint64
	places        map[state.AttemptRef]attemptLocation
}

// listJobsWithProcesses returns j, or the jobs that run its steps or points.
func listJobsWithProcesses(st *state.State, j *state.Job, task *uint64) (jobs []*state.Job) {
	if j.Proto().GetMultiNodeSweep() {
		return state.ListPointJobs(st, j, task)
	}
	if j.Spec.GetFlow() == nil {
		return []*state.Job{j}
	}
	for _, step := range state.ListStepJobs(st, j, task) {
		jobs = append(jobs, listJobsWithProcesses(st, step, nil)...)
	}
	return jobs
}

func findStackSources(st *state.State, j *state.Job, task *uint64) stackSources {
	s := stackSources{names: map[state.AttemptRef]string{}, indexes: map[state.AttemptRef]uint64{}, places: map[state.AttemptRef]attemptLocation{}}
	for _, job := range listJobsWithProcesses(st, j, task) {
		s.running = append(s.running, state.ListRunningAttempts(st, job)...)
		s.kept = append(s.kept, state.ListSilentAttempts(job)...)
	}
	for _, list := range []*[]state.AttemptRef{&s.running, &s.kept} {
		all := slices.DeleteFunc(*list, func(a state.AttemptRef) bool { return task != nil && a.Job == j.ID && a.Index != *task })
		*list = all[:min(len(all), maxStackTasks)]
		s.leftOut += len(all) - len(*list)
		for _, a := range *list {
			s.names[a] = taskID(st.Job(a.Job), a.Index)
			s.indexes[a] = st.Job(a.Job).IndexAt(a.Index)
			s.places[a], _, _ = locateAttempt(st, st.Job(a.Job), &a.Index, &volleyv1.ReadLogsRequest{Attempt: a.Attempt}, 0) // it has started
		}
	}
	return s
}

func (r stackReader) readStacks(ctx context.Context, id string) (*volleyv1.Stacks, error) {
	var sources stackSources
	if err := request.ViewJobFor(ctx, r.engine, request.ReadJob, id, func(st *state.State, j *state.Job, task *uint64) {
		sources = findStackSources(st, j, task)
	}); err != nil {
		return nil, err
	}
	tasks := append(dispatch.ReadStacks(ctx, r.fetcher.workers.ReadLog, sources.running, false), r.readAllKept(ctx, &sources)...)
	out := &volleyv1.Stacks{TasksLeftOut: uint64(sources.leftOut)}
	size := 0
	for i, a := range slices.Concat(sources.running, sources.kept) {
		tasks[i].Task = sources.names[a]
		tasks[i].Index = sources.indexes[a]
		tasks[i].Node = sources.places[a].name
		size += proto.Size(tasks[i])
		if size > maxStackBytes {
			out.TasksLeftOut++
		} else {
			out.Tasks = append(out.Tasks, tasks[i])
		}
	}
	slices.SortStableFunc(out.Tasks, func(a, b *volleyv1.TaskStacks) int {
		return cmp.Or(cmp.Compare(a.GetIndex(), b.GetIndex()), cmp.Compare(a.GetAttempt(), b.GetAttempt()))
	})
	return out, nil
}

func (r stackReader) readAllKept(ctx context.Context, sources *stackSources) []*volleyv1.TaskStacks {
	ctx, cancel := context.WithTimeout(ctx, keptStacksTimeout)
	defer cancel()
	tasks := make([]*volleyv1.TaskStacks, len(sources.kept))
	var reads errgroup.Group
	reads.SetLimit(keptStackReads)
	for i, a := range sources.kept {
		reads.Go(func() error {
			tasks[i] = r.readKept(ctx, sources.places[a])
			return nil
		})
	}
	_ = reads.Wait() // each task has its own error
	return tasks
}

func (r stackReader) readKept(ctx context.Context, at attemptLocation) *volleyv1.TaskStacks {
	var data []byte
	ask := &volleyv1.LogRequest{Job: at.job, Index: at.index, Attempt: silence.StacksAttempt(at.attempt), Stream: volleyv1.LogStream_LOG_STREAM_STDOUT}
	err := r.fetcher.readStream(ctx, at, ask, func(b []byte) error {
		data = append(data, b...)
		if len(data) > maxStackBytes {
			return errors.New("they are too large")
		}
		return nil
	})
	task := &volleyv1.TaskStacks{}
	if err == nil {
		err = proto.Unmarshal(data, task)
	}
	if err != nil {
		return &volleyv1.TaskStacks{Index: at.index, Attempt: at.attempt, Kept: true, Error: "its stacks cannot be read: " + status.Convert(err).Message()}
	}
	return task
}

// pointToKeptStacks adds to an explanation that the job has had silent attempts.
func pointToKeptStacks(out *volleyv1.ExplainJobResponse, j *state.Job, task *uint64) {
	if state.HasSilentAttempts(j) && (task == nil || state.HasEndedSilent(j, *task)) {
		out.Remedy = strings.TrimSuffix("`volley why "+j.IDString()+" --stacks` shows where silent attempts were when they were ended; "+out.GetRemedy(), "; ")
	}
}

// explainSilence puts out.Silence into the reason and the remedy.
func explainSilence(out *volleyv1.ExplainJobResponse) {
	if out.GetSilence() == nil {
		return
	}
	out.Reason += "; " + render.Silence(out.GetSilence())
	if out.GetSilence().GetUnusual() || out.GetRemedy() == "" {
		out.Remedy = strings.TrimSuffix(render.SilenceRemedy(out.GetSilence())+"; "+out.GetRemedy(), "; ")
	}
}
