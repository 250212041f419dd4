// SPDX-License-Identifier: Apache-2.0

package request

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/indexlist"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ViewJob runs f in a view with the job that id names, and the position of the task if any. If
// it returns an error, f may or may not have run.
func ViewJob(ctx context.Context, eng Engine, id string, f func(st *state.State, j *state.Job, task *uint64)) error {
	var err error
	who := RightsOf(ctx)
	verr := eng.View(ctx, func(st *state.State) {
		job, index, task, ok := LookupJob(st, who, id)
		if !ok {
			err = NotFound(st, who, id)
			return
		}
		j := st.Job(job)
		if !task {
			f(st, j, nil)
			return
		}
		if index >= j.Size {
			err = status.Error(codes.NotFound, DescribeMissingTask(j, id))
			return
		}
		if j.MultiNode() == nil && strings.Contains(id, "#") {
			err = status.Errorf(codes.NotFound, "job %d is not a multi-node job, so it has no ranks: its tasks are %s, %s, …", job, j.TaskID(0), j.TaskID(1))
			return
		}
		f(st, j, &index)
	})
	if verr != nil {
		return ToStatus(verr)
	}
	return err
}

// ViewWholeJob is ViewJob for calls that do not accept the id of a single task.
func ViewWholeJob(ctx context.Context, eng Engine, id string, f func(st *state.State, j *state.Job)) error {
	var refused error
	err := ViewJob(ctx, eng, id, func(st *state.State, j *state.Job, task *uint64) {
		if task != nil {
			refused = status.Errorf(codes.InvalidArgument, "job_id %q names one %s: name the job, %s", Clip(id), TaskNoun(j), j.IDString())
			return
		}
		f(st, j)
	})
	if err != nil {
		return err
	}
	return refused
}

// ViewJobByNumber is ViewWholeJob for a job that was looked up earlier: its
// name may refer to a newer job by now.
func ViewJobByNumber(ctx context.Context, eng Engine, job uint64, f func(st *state.State, j *state.Job)) error {
	return ViewWholeJob(ctx, eng, FormatID(job), f)
}

// LookupJobInProject is LookupJob for an id in a spec. A name means the caller's newest job of the same
// project, if there is one. If the spec has recorded the meaning of the name, that holds. In a spec that has a day,
// the name of a schedule means its run for that day.
func LookupJobInProject(st *state.State, who Caller, id string, spec *volleyv1.JobSpec) (job, position uint64, task, ok bool) {
	job, index, task, ok := lookupNewestInProject(st, who, id, spec)
	if name := state.JobOfReference(id); ok && st.Job(job).Name() == name && state.MeaningOfName(spec, name).GetJob() == 0 {
		job = findJobOfSameRun(st, st.Job(job), spec).ID
	}
	if ok && task {
		position = st.Job(job).PositionOf(index)
	}
	return job, position, task, ok
}

func lookupNewestInProject(st *state.State, who Caller, id string, spec *volleyv1.JobSpec) (job, index uint64, task, ok bool) {
	if state.MeaningOfName(spec, state.JobOfReference(id)) != nil {
		return lookupRecordedName(st, who, id, spec)
	}
	job, index, task, ok = lookupJobAndIndex(st, who, id)
	if _, _, _, isNumber := parseJobID(st, id); !ok || isNumber || spec.GetProvenance() == nil {
		return job, index, task, ok
	}
	// A task means the job that it has submitted itself, before that of another task.
	for _, isNear := range []func(a, b *volleyv1.JobSpec) bool{provenance.SameProject, HomesOf(st, who).ShareProject} {
		for _, named := range slices.Backward(st.JobsNamed(st.Job(job).Name())) {
			if j := st.Job(named); who.Owns(j) && isNear(j.Spec, spec) {
				return named, index, task, true
			}
		}
	}
	return job, index, task, true
}

// LookupJob resolves id, id:index, name or name:index. For names see
// caller.JobNamed. Ranks are written with '#'. The position is not below the job's size if it lacks the index.
func LookupJob(st *state.State, who Caller, id string) (job, position uint64, task, ok bool) {
	job, index, task, ok := lookupJobAndIndex(st, who, id)
	if ok && task {
		position = st.Job(job).PositionOf(index)
	}
	return job, position, task, ok
}

func lookupJobAndIndex(st *state.State, who Caller, id string) (job, index uint64, task, ok bool) {
	if job, index, task, ok := parseJobID(st, id); ok {
		return job, index, task, st.Job(job) != nil
	}
	name, tail := id, ""
	if at := strings.IndexAny(id, ":#"); at >= 0 {
		name, tail, task = id[:at], id[at+1:], true
	}
	if job = who.JobNamed(st, name); job == 0 {
		return 0, 0, false, false
	}
	if task {
		if _, index, _, ok = state.ParseID(FormatID(job) + ":" + tail); !ok {
			return 0, 0, false, false
		}
	}
	return job, index, task, true
}

// parseJobID is state.ParseID, which also takes the UUID that the AWS Batch endpoint gives a job.
func parseJobID(st *state.State, id string) (job, index uint64, task, ok bool) {
	if strings.Count(id, "-") == 4 { // computing the prefix costs a hash
		if number, ok := awsid.ParseJobID(awsid.JobPrefix(st.ClusterID()), id); ok {
			id = number
		}
	}
	return state.ParseID(id)
}

// FormatID returns the id that users see for a job.
func FormatID(job uint64) string { return strconv.FormatUint(job, 10) }

// DescribeMissingTask says that a job lacks the task that id names.
func DescribeMissingTask(j *state.Job, id string) string {
	return fmt.Sprintf("job %d has %s: there is no %s %s", j.ID, describeTasks(j), indexNoun(j), Clip(id[strings.IndexAny(id, ":#")+1:]))
}

// indexNoun returns "rank" or "index", for error messages.
func indexNoun(j *state.Job) string {
	if j.MultiNode() != nil {
		return "rank"
	}
	return "index"
}

// TaskNoun returns "rank" or "task", for error messages.
func TaskNoun(j *state.Job) string {
	if j.MultiNode() != nil {
		return "rank"
	}
	return "task"
}

// describeTasks says which tasks the job has, for error messages.
func describeTasks(j *state.Job) string {
	switch {
	case j.MultiNode() != nil && j.Size > 1:
		return fmt.Sprintf("the ranks 0 to %d", j.Size-1)
	case len(j.Indexes()) > 0:
		return indexlist.Describe(j.Indexes(), j.Size)
	case j.Size == 1:
		return "1 task, 0"
	}
	return fmt.Sprintf("%d tasks", j.Size)
}
