// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// briefDescriber serves DescribeJobs with `brief`. Clients of AWS Batch poll with it all the time, so its one
// view only copies: 100 tasks take some tens of microseconds.
type briefDescriber struct {
	engine       Engine
	images       *dispatch.Images
	explanations *explanationCache
}

// describedJob is what a brief description remembers of a job while it goes through the ids.
type describedJob struct {
	key   explanationKey
	waits bool
}

func (bd *briefDescriber) describe(ctx context.Context, req *volleyv1.DescribeJobsRequest) (*volleyv1.DescribeJobsResponse, error) {
	ids, who := req.GetJobIds(), rightsOf(ctx)
	out := &volleyv1.DescribeJobsResponse{Jobs: make([]*volleyv1.JobDetail, 0, len(ids)), Positions: make([]uint32, 0, len(ids))}
	details := make([]volleyv1.JobDetail, len(ids))
	jobs := map[uint64]describedJob{}
	var hidden []int // in out.Jobs
	var waiting []explanationKey
	if err := bd.engine.View(ctx, func(st *state.State) {
		for n, id := range ids {
			number, index, task, ok := state.ParseID(id)
			j := st.Job(number)
			if !ok || j == nil || task && (index >= j.Size || strings.Contains(id, "#") && j.MultiNode() == nil) {
				continue
			}
			d := &details[n]
			job, seen := jobs[number]
			if !seen {
				d.Job, d.DependsOn = who.accessTo(st, j).presentJob(liveJob(st, j, bd.images)), dependenciesOf(j)
				if req.GetWithSpec() {
					d.Spec = j.Spec
				}
				job.key = explanationKey{number, d.Job.GetState(), d.Job.GetHidden()}
				jobs[number] = job
			}
			if task || !j.Array && j.MultiNode() == nil {
				d.Child = st.Task(j, index)
				d.Child.Output = ""
			}
			if req.GetWithExplanations() && !job.waits && isWaiting(d, job.key.state) {
				job.waits = true
				jobs[number], waiting = job, append(waiting, job.key)
			}
			if job.key.hidden {
				hidden = append(hidden, len(out.Jobs))
			}
			out.Jobs, out.Positions = append(out.Jobs, d), append(out.Positions, uint32(n))
		}
	}); err != nil {
		return nil, toStatus(err)
	}
	for _, d := range out.Jobs {
		if d.Spec != nil {
			d.Spec = briefSpec(d.Spec)
		}
	}
	for _, n := range hidden {
		out.Jobs[n] = redact(out.Jobs[n])
	}
	out.Explanations = bd.explanations.explainAll(ctx, waiting)
	return out, nil
}

// isWaiting reports whether the task of a detail has yet to start, or else its job has work left and runs none.
func isWaiting(d *volleyv1.JobDetail, ofJob volleyv1.JobState) bool {
	if d.GetChild() != nil {
		return d.GetChild().GetState() < volleyv1.JobState_JOB_STATE_RUNNING
	}
	return !taskEnded(ofJob) && d.GetJob().GetCounts().GetRunning() == 0
}

// briefSpec returns a spec without secrets, and without the parts that may have megabytes. It shares the others.
func briefSpec(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	out := &volleyv1.JobSpec{}
	m := out.ProtoReflect()
	withoutSecrets(spec).ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		m.Set(f, v)
		return true
	})
	out.Space, out.Inputs = nil, nil
	return out
}
