// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	maxDescribe = 1000
	// maxAdvised is the most jobs in one request for which Spot advice is
	// computed.
	maxAdvised = 8
)

// DescribeJobs implements JobService.
func (jd *jobDescriber) DescribeJobs(ctx context.Context, req *volleyv1.DescribeJobsRequest) (*volleyv1.DescribeJobsResponse, error) {
	if n := len(req.GetJobIds()); n > maxDescribe {
		return nil, status.Errorf(codes.InvalidArgument, "job_ids has %d entries, at most %d are allowed", n, maxDescribe)
	}
	out := &volleyv1.DescribeJobsResponse{}
	var jobs []uint64
	var specs []*volleyv1.JobSpec
	saving := map[*volleyv1.Child]holder{}
	var places []attemptPlace // of the attempts of a single task
	var stored storedOutputs
	err := jd.engine.View(ctx, func(st *state.State) {
		var pools state.SpotPools
		if len(req.GetJobIds()) <= maxAdvised { // advice scans all nodes for each job
			pools = st.SpotPools(time.Now().UnixMilli())
		}
		for _, id := range req.GetJobIds() {
			job, index, task, ok := lookup(st, id)
			if !ok {
				continue
			}
			j := st.Job(job)
			if task && (index >= j.Size || strings.Contains(id, "#") && j.Spec.GetMultiNode() == nil) {
				continue
			}
			d := &volleyv1.JobDetail{Job: j.Proto(), DependsOn: dependenciesOf(j), SpotAdvice: spotAdvice(st, j, pools)}
			if task || !j.Array && j.Spec.GetMultiNode() == nil {
				d.Child = st.Task(j, index)
				stored.note(j, d.Child)
				if j.Spec.GetCheckpoint() != nil {
					if l := st.Running(j, index); l != nil {
						saving[d.Child] = holder{worker: l.Worker, ref: dispatch.TaskRef{Lease: l.ID, Index: index}}
					}
				}
			}
			if d.Child != nil && len(req.GetJobIds()) == 1 && j.Spec.GetWorkdir() == "" {
				places = placesOf(st, j, d.Child)
			}
			if req.GetWithSpec() {
				d.Spec = withoutSecrets(j.Spec)
			}
			out.Jobs = append(out.Jobs, d)
			jobs, specs = append(jobs, job), append(specs, j.Spec)
		}
	})
	if err != nil {
		return nil, toStatus(err)
	}
	jd.outputs.readOutputs(ctx, stored)
	for c, h := range saving {
		c.Saving = jd.workers.Task(h.worker, h.ref).Saving
	}
	if len(out.Jobs) == 1 && out.Jobs[0].GetChild() != nil {
		jd.findWorkdirs(ctx, out.Jobs[0].Child, specs[0].GetWorkdir(), places)
	}
	for n, d := range out.Jobs {
		if d.Child == nil || specs[n].GetSpace() == nil {
			continue
		}
		if p, err := jd.points.of(jobs[n], specs[n]); err == nil {
			d.Child.Params = p.params(d.Child.GetIndex())
			p.close()
		}
	}
	// Specs and results may be megabytes each. An error that says what to do is
	// better than a response that the transport aborts.
	if size := proto.Size(out); size > maxAnswer {
		return nil, status.Errorf(codes.ResourceExhausted, "the answer for %d job_ids has %d MiB, at most %d MiB can be sent: ask for fewer, or without with_spec",
			len(req.GetJobIds()), size>>20, maxAnswer>>20)
	}
	return out, nil
}

// maxResponseBytes bounds one message, safely below the transport's limit.
const maxAnswer = 60 << 20

func dependenciesOf(j *state.Job) []*volleyv1.Dependency {
	var out []*volleyv1.Dependency
	for _, d := range j.Depends() {
		dep := &volleyv1.Dependency{Type: d.GetType()}
		switch {
		case d.GetJob() == 0:
		case d.Index != nil:
			dep.JobId = fmt.Sprintf("%d:%d", d.GetJob(), d.GetIndex())
		default:
			dep.JobId = formatID(d.GetJob())
		}
		out = append(out, dep)
	}
	return out
}

// CancelJob implements JobService.
func (c *jobController) CancelJob(ctx context.Context, req *volleyv1.CancelJobRequest) (*volleyv1.CancelJobResponse, error) {
	return &volleyv1.CancelJobResponse{}, c.stop(ctx, req.GetJobId(), req.GetReason(), false)
}

// TerminateJob implements JobService.
func (c *jobController) TerminateJob(ctx context.Context, req *volleyv1.TerminateJobRequest) (*volleyv1.TerminateJobResponse, error) {
	return &volleyv1.TerminateJobResponse{}, c.stop(ctx, req.GetJobId(), req.GetReason(), true)
}

const maxReason = 1024

func (c *jobController) stop(ctx context.Context, id, reason string, terminate bool) error {
	if n := utf8.RuneCountInString(reason); n > maxReason {
		return status.Errorf(codes.InvalidArgument, "reason has %d characters, at most %d are allowed", n, maxReason)
	}
	op := &journalv1.Cancel{Reason: reason, Terminate: terminate}
	var refused error
	if err := viewJob(ctx, c.engine, id, func(_ *state.State, j *state.Job, task *uint64) {
		op.Job, op.Index = j.ID, task
		if task != nil && j.Spec.GetMultiNode() != nil {
			refused = invalid("job_id %q names one rank, and the ranks of a multi-node job end together: name the job, %s", clip(id), j.IDString())
		}
	}); err != nil {
		return err
	}
	if refused != nil {
		return refused
	}
	_, err := c.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: op}})
	return toStatus(err)
}

// RerunJob implements JobService.
func (c *jobController) RerunJob(ctx context.Context, req *volleyv1.RerunJobRequest) (*volleyv1.RerunJobResponse, error) {
	op := &journalv1.Rerun{FailedOnly: req.GetFailedOnly()}
	if err := viewWholeJob(ctx, c.engine, req.GetJobId(), func(_ *state.State, j *state.Job) { op.Job = j.ID }); err != nil {
		return nil, err
	}
	r, err := c.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: op}})
	if err != nil {
		return nil, toStatus(err)
	}
	return &volleyv1.RerunJobResponse{Children: r.Count}, nil
}

// ExplainJob implements JobService.
func (e *explainer) ExplainJob(ctx context.Context, req *volleyv1.ExplainJobRequest) (*volleyv1.ExplainJobResponse, error) {
	var out *volleyv1.ExplainJobResponse
	var held holders
	var starting []holder
	var limits []*volleyv1.LimitUse
	var asked []string // limits from which running tasks may request permits
	var id string
	var places []place
	whole := false
	explain := func(wait, requests *scheduler.LimitWait) error {
		return viewJob(ctx, e.engine, req.GetJobId(), func(st *state.State, j *state.Job, task *uint64) {
			h := e.explainHints(st, j)
			h.Limit, h.Requests = wait, requests
			out, held = scheduler.ExplainWith(st, j, task, h), holdersOf(st, j, task)
			starting = startingOf(st, j, task)
			if task == nil {
				out.Remarks = j.Remarks()
			}
			id, limits, places, whole = j.IDString(), nil, waitingNodes(st, j), task == nil
			if j.Counts().GetStarting() > 0 {
				limits = j.Spec.GetLimits()
			}
			asked = nil
			if j.Counts().GetRunning() > 0 {
				for _, l := range st.Limits().All() {
					asked = append(asked, l.Limit.GetName())
				}
			}
		})
	}
	if err := explain(nil, nil); err != nil {
		return nil, err
	}
	// Outside the view, which blocks the engine's loop.
	wait, requests := e.limitWait(ctx, id, limits), (*scheduler.LimitWait)(nil)
	if wait == nil {
		requests = e.requestWait(ctx, id, asked)
	}
	if wait != nil || requests != nil {
		if err := explain(wait, requests); err != nil {
			return nil, err
		}
	}
	e.noteIdle(out, held)
	e.noteStore(out, starting)
	if out.State == volleyv1.JobState_JOB_STATE_STARTING || out.State == volleyv1.JobState_JOB_STATE_RUNNING && whole {
		e.noteDisk(out, "job "+id, places)
	}
	return out, nil
}

// explainHints gathers the facts for `volley why` that are not in the state.
func (e *explainer) explainHints(st *state.State, j *state.Job) (h scheduler.Hints) {
	h.Now = time.Now().UnixMilli()
	if j.MultiNode() == nil {
		return h
	}
	if late := e.workers.NotReady(j.ID); len(late) > 0 {
		h.MultiNodeReady = func(lease uint64) bool { return !slices.Contains(late, st.Lease(lease).Worker) }
	}
	return h
}

// ListNodes implements ClusterService.
func (s *clusterService) ListNodes(ctx context.Context, _ *volleyv1.ListNodesRequest) (*volleyv1.ListNodesResponse, error) {
	out := &volleyv1.ListNodesResponse{}
	var nums []uint32
	if err := s.engine.View(ctx, func(st *state.State) {
		pools := st.SpotPools(time.Now().UnixMilli())
		for _, w := range st.Workers() {
			out.Nodes = append(out.Nodes, nodeOf(st, w, pools))
			nums = append(nums, w.Num)
		}
	}); err != nil {
		return nil, toStatus(err)
	}
	for n, node := range out.Nodes {
		noteSession(s.workers, node, nums[n])
	}
	if s.gossip != nil {
		s.gossip(out)
	}
	return out, nil
}

// GetServerInfo implements ClusterService.
func (s *clusterService) GetServerInfo(ctx context.Context, _ *volleyv1.GetServerInfoRequest) (*volleyv1.GetServerInfoResponse, error) {
	out := &volleyv1.GetServerInfoResponse{Version: s.version, StartedAt: s.started.UnixMilli()}
	err := s.engine.View(ctx, func(st *state.State) {
		out.ClusterId, out.Jobs, out.Nodes = st.ClusterID(), uint64(st.Jobs()), uint64(st.ReadyWorkers())
	})
	if s.info != nil {
		s.info(out)
	}
	out.TimeMs = time.Now().UnixMilli()
	return out, toStatus(err)
}
