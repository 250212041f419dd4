// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// briefDescriber serves DescribeJobs with `brief`. Clients of AWS Batch poll with it all the time, so it reads
// through Engine.ViewJobs.
type briefDescriber struct {
	engine       Engine
	workers      Workers
	images       *dispatch.Images
	explanations *explanationCache
}

// briefID is a valid id of a request.
type briefID struct {
	index uint64
	// position is that in the request, and job that among the request's jobs.
	position, job uint32
	task, rank    bool
}

// isIn reports whether the job has the task or rank.
func (id briefID) isIn(j *state.Job) bool {
	return j.PositionOf(id.index) < j.Size && (!id.rank || j.MultiNode() != nil)
}

// parseBriefIDs returns the valid ids, and the numbers of their jobs without repetition.
func parseBriefIDs(texts []string) (ids []briefID, jobs []uint64) {
	ids, places := make([]briefID, 0, len(texts)), map[uint64]uint32{}
	var job uint32
	for n, text := range texts {
		number, index, task, ok := state.ParseID(text)
		if !ok {
			continue
		}
		if len(jobs) == 0 || jobs[job] != number { // the tasks of a job mostly come together
			if job, ok = places[number]; !ok {
				job, jobs = uint32(len(jobs)), append(jobs, number)
				places[number] = job
			}
		}
		ids = append(ids, briefID{index, uint32(n), job, task, strings.IndexByte(text, '#') >= 0})
	}
	return ids, jobs
}

// describedJob is what a brief description remembers of a job while it goes through the ids.
type describedJob struct {
	key         explanationKey
	seen, waits bool
}

func (bd *briefDescriber) describe(ctx context.Context, req *volleyv1.DescribeJobsRequest) (*volleyv1.DescribeJobsResponse, error) {
	ids, numbers := parseBriefIDs(req.GetJobIds())
	out := &volleyv1.DescribeJobsResponse{Jobs: make([]*volleyv1.JobDetail, 0, len(ids)), Positions: make([]uint32, 0, len(ids))}
	described, who := make([]describedJob, len(numbers)), request.RightsOf(ctx)
	var hidden []int // in out.Jobs
	var waiting []explanationKey
	if err := bd.engine.ViewJobs(ctx, numbers, func(jobs []*state.BriefJob) {
		for _, id := range ids {
			j, job, d := jobs[id.job], &described[id.job], &volleyv1.JobDetail{}
			if j == nil || (id.task && !id.isIn(j.Job)) {
				continue
			}
			if !job.seen {
				p := j.Proto()
				p.ImageWait = bd.images.WaitOfBrief(j)
				d.Job, d.DependsOn = presentJob(who.AccessUnder(j.Open, j.Job), p), dependenciesOf(j.Job)
				if req.GetWithSpec() {
					d.Spec = j.Spec
				}
				job.seen, job.key = true, explanationKey{j.ID, d.Job.GetState(), d.Job.GetHidden()}
			}
			if id.task || !j.Array && j.MultiNode() == nil {
				d.Child = j.DescribeTask(j.PositionOf(id.index))
			}
			if attempts := d.GetChild().GetAttempts(); id.rank && len(attempts) > 0 && d.GetChild().GetState() == volleyv1.JobState_JOB_STATE_RUNNING {
				attempts[len(attempts)-1].Address = bd.findNodeAddress(j.ID, uint32(id.index/j.MultiNode().RanksPerNode()))
			}
			if req.GetWithExplanations() && !job.waits && isWaiting(d, job.key.state) {
				job.waits, waiting = true, append(waiting, job.key)
			}
			if job.key.hidden {
				hidden = append(hidden, len(out.Jobs))
			}
			out.Jobs, out.Positions = append(out.Jobs, d), append(out.Positions, id.position)
		}
	}); err != nil {
		return nil, request.ToStatus(err)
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
	out.Space, out.Inputs, out.Bundles = nil, nil, nil
	return out
}

// findNodeAddress returns the host of a running node of a multi-node job, or "". The method is optional, since
// other programs may implement Workers as it was released.
func (bd *briefDescriber) findNodeAddress(job uint64, node uint32) string {
	if workers, ok := bd.workers.(interface{ NodeAddress(uint64, uint32) string }); ok {
		return workers.NodeAddress(job, node)
	}
	return ""
}
