// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/awsid"
	"github.com/volley-batch/volley/internal/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// viewJob runs f in a view with the job, and the task if any, that id names. If
// it returns an error, f may or may not have run.
func viewJob(ctx context.Context, eng Engine, id string, f func(st *state.State, j *state.Job, task *uint64)) error {
	var err error
	who := rightsOf(ctx)
	verr := eng.View(ctx, func(st *state.State) {
		job, index, task, ok := lookupJob(st, who, id)
		if !ok {
			err = notFound(id)
			return
		}
		j := st.Job(job)
		if !task {
			f(st, j, nil)
			return
		}
		if index >= j.Size {
			err = status.Errorf(codes.NotFound, "job %d has %s: there is no %s %d", job, describeTasks(j), indexNoun(j), index)
			return
		}
		if j.Spec.GetMultiNode() == nil && strings.Contains(id, "#") {
			err = status.Errorf(codes.NotFound, "job %d is not a multi-node job, so it has no ranks: its tasks are %d:0, %d:1, …", job, job, job)
			return
		}
		f(st, j, &index)
	})
	if verr != nil {
		return toStatus(verr)
	}
	return err
}

// viewWholeJob is viewJob for calls that do not accept the id of a single task.
func viewWholeJob(ctx context.Context, eng Engine, id string, f func(st *state.State, j *state.Job)) error {
	var refused error
	err := viewJob(ctx, eng, id, func(st *state.State, j *state.Job, task *uint64) {
		if task != nil {
			refused = status.Errorf(codes.InvalidArgument, "job_id %q names one %s: name the job, %s", clip(id), taskNoun(j), j.IDString())
			return
		}
		f(st, j)
	})
	if err != nil {
		return err
	}
	return refused
}

// viewJobByNumber is viewWholeJob for a job that was looked up earlier: its
// name may refer to a newer job by now.
func viewJobByNumber(ctx context.Context, eng Engine, job uint64, f func(st *state.State, j *state.Job)) error {
	return viewWholeJob(ctx, eng, formatID(job), f)
}

// lookupJobInProject is lookupJob for an id in a spec. A name means the caller's newest job of the same
// project, if there is one.
func lookupJobInProject(st *state.State, who caller, id string, spec *volleyv1.JobSpec) (job, index uint64, task, ok bool) {
	job, index, task, ok = lookupJob(st, who, id)
	if _, _, _, isNumber := parseJobID(st, id); !ok || isNumber || spec.GetProvenance() == nil {
		return job, index, task, ok
	}
	for _, named := range slices.Backward(st.JobsNamed(st.Job(job).Name())) {
		if j := st.Job(named); who.owns(j) && provenance.SameProject(j.Spec, spec) {
			return named, index, task, true
		}
	}
	return job, index, task, true
}

// lookupJob resolves id, id:index, name or name:index. For names see
// caller.jobNamed. Ranks are written with '#'.
func lookupJob(st *state.State, who caller, id string) (job, index uint64, task, ok bool) {
	if job, index, task, ok := parseJobID(st, id); ok {
		return job, index, task, st.Job(job) != nil
	}
	name, tail := id, ""
	if at := strings.IndexAny(id, ":#"); at >= 0 {
		name, tail, task = id[:at], id[at+1:], true
	}
	if job = who.jobNamed(st, name); job == 0 {
		return 0, 0, false, false
	}
	if task {
		if _, index, _, ok = state.ParseID(formatID(job) + ":" + tail); !ok {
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

func formatID(job uint64) string { return strconv.FormatUint(job, 10) }

// taskID returns the id that users see for a task. For a single job it is the
// job's id.
func taskID(j *state.Job, index uint64) string {
	if !j.Array && j.Spec.GetMultiNode() == nil {
		return j.IDString()
	}
	return indexedID(j, index)
}

// indexedID returns the id of a task, "17:3", or of a rank, "17#3".
func indexedID(j *state.Job, index uint64) string {
	sep := ":"
	if j.Spec.GetMultiNode() != nil {
		sep = "#"
	}
	return j.IDString() + sep + strconv.FormatUint(index, 10)
}

// indexNoun returns "rank" or "index", for error messages.
func indexNoun(j *state.Job) string {
	if j.Spec.GetMultiNode() != nil {
		return "rank"
	}
	return "index"
}

// indexNoun returns "rank" or "task", for error messages.
func taskNoun(j *state.Job) string {
	if j.Spec.GetMultiNode() != nil {
		return "rank"
	}
	return "task"
}

// describeTasks says which tasks the job has, for error messages.
func describeTasks(j *state.Job) string {
	switch {
	case j.Spec.GetMultiNode() != nil && j.Size > 1:
		return fmt.Sprintf("the ranks 0 to %d", j.Size-1)
	case j.Size == 1:
		return "1 task, 0"
	}
	return fmt.Sprintf("%d tasks", j.Size)
}

const succeeded = volleyv1.JobState_JOB_STATE_SUCCEEDED

func taskEnded(s volleyv1.JobState) bool {
	return s == succeeded || s == volleyv1.JobState_JOB_STATE_FAILED
}

// maxAmbiguous is how many matches the error about an ambiguous name lists.
const maxAmbiguous = 10

// resolveNode returns the id of the node with the given id or unique name.
func resolveNode(ctx context.Context, eng Engine, name string) (string, error) {
	if name == "" {
		return "", invalid("node is empty: want the name or the id of a node")
	}
	var id string
	var named []string
	if err := eng.View(ctx, func(st *state.State) {
		if w := st.WorkerByNode(name); w != nil && w.Status != state.NodeGone {
			id = name
			return
		}
		for _, w := range st.Workers() {
			if w.Name() == name {
				id = w.NodeID()
				named = append(named, fmt.Sprintf("%s (%s)", id, strings.TrimPrefix(w.Proto(st).GetState().String(), "NODE_STATE_")))
			}
		}
	}); err != nil {
		return "", toStatus(err)
	}
	switch {
	case id == "":
		return "", noNode(name)
	case len(named) > 1:
		slices.Sort(named)
		more := ""
		if n := len(named) - maxAmbiguous; n > 0 {
			named, more = named[:maxAmbiguous], fmt.Sprintf(" and %d more", n)
		}
		return "", status.Errorf(codes.FailedPrecondition, "several nodes are called %q: %s%s; name one by its id", clip(name), strings.Join(named, ", "), more)
	}
	return id, nil
}

// resolveOptionalNode is resolveNode, but returns "" for an empty name.
func resolveOptionalNode(ctx context.Context, eng Engine, name string) (string, error) {
	if name == "" {
		return "", nil
	}
	return resolveNode(ctx, eng, name)
}

// workerOf returns the number of a node's worker, or 0.
func workerOf(ctx context.Context, eng Engine, id string) (num uint32, err error) {
	err = eng.View(ctx, func(st *state.State) {
		if w := st.WorkerByNode(id); w != nil {
			num = w.Num
		}
	})
	return num, toStatus(err)
}

// nodesPerView is how many nodes one view reads, so that the engine can do
// other work in between.
const nodesPerView = 64

// eachNode calls f, inside views, for every node in order of number, or only
// for the node id if that is not empty.
func eachNode(ctx context.Context, eng Engine, id string, f func(*state.State, *state.Worker)) error {
	var nums []uint32
	if err := eng.View(ctx, func(st *state.State) {
		if id != "" {
			if w := st.WorkerByNode(id); w != nil {
				nums = append(nums, w.Num)
			}
			return
		}
		for _, w := range st.Workers() {
			nums = append(nums, w.Num)
		}
	}); err != nil {
		return toStatus(err)
	}
	for part := range slices.Chunk(nums, nodesPerView) {
		if err := eng.View(ctx, func(st *state.State) {
			for _, n := range part {
				if w := st.Worker(n); w != nil && w.Status != state.NodeGone {
					f(st, w)
				}
			}
		}); err != nil {
			return toStatus(err)
		}
	}
	return nil
}
