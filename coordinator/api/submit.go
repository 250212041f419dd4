// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const defaultQueue = "default"

// SubmitJob implements JobService.
func (s *submitter) SubmitJob(ctx context.Context, req *volleyv1.SubmitJobRequest) (*volleyv1.SubmitJobResponse, error) {
	if err := checkKey(req.GetIdempotencyKey()); err != nil {
		return nil, err
	}
	// This comes first: a repeated call must succeed even if the job's
	// dependencies were deleted meanwhile.
	if out, err := s.findSubmitted(ctx, req.GetIdempotencyKey()); out != nil || err != nil {
		return out, err
	}
	spec := req.GetSpec()
	from, err := s.resolveCheckpoint(ctx, spec)
	if err != nil {
		return nil, toStatus(err)
	}
	p, err := check(spec)
	if err != nil {
		return nil, err
	}
	defer p.close()
	if spec.Queue == "" {
		spec.Queue = defaultQueue
	}
	if err := s.blobs.checkBlobs(ctx, spec); err != nil {
		return nil, err
	}
	if err := s.checkRequestLimits(ctx, spec); err != nil {
		return nil, err
	}
	op := &journalv1.Submit{
		Spec: spec, Size: p.size(), Array: spec.GetSpace() != nil, IdempotencyKey: req.GetIdempotencyKey(), Tally: true, Origins: true, KeptDone: req.GetReuse() && req.GetKeepDone(), ShownReasons: len(spec.GetRetry().GetRules()) > 0,
	}
	if op.User, err = s.user(ctx); err != nil {
		return nil, err
	}
	if op.DependsOn, err = s.resolveDependencies(ctx, spec); err != nil {
		return nil, err
	}
	if req.GetReuse() {
		plan, err := s.planner.planJob(ctx, p, req.GetKeepDone())
		if err != nil {
			return nil, toStatus(err)
		}
		op.Reuse = plan.reuse
		if err := s.rankReused(ctx, spec.GetMetric().GetName(), op.Reuse); err != nil {
			return nil, toStatus(err)
		}
		if c := spec.GetCheckpoint(); c != nil {
			newestFirst(plan.sources)
			c.Sources = plan.sources
		}
	}
	if from != nil {
		// Last, so that newer checkpoints of the same points are preferred.
		last, err := from.source(p.size())
		if err != nil {
			return nil, err
		}
		spec.Checkpoint.Sources = append(spec.Checkpoint.Sources, last)
	}
	if err := s.encryptSecrets(spec); err != nil {
		return nil, err
	}
	r, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: op}})
	if err != nil {
		return nil, toStatus(err)
	}
	out := &volleyv1.SubmitJobResponse{JobId: formatID(r.Job), Existed: r.Existed}
	if err := s.engine.View(ctx, func(st *state.State) {
		if j := st.Job(r.Job); j != nil {
			out.Job = j.Proto()
		}
	}); err != nil {
		return nil, toStatus(err)
	}
	return out, nil
}

// findSubmitted returns the job that was submitted with the idempotency key, or
// nil.
func (s *submitter) findSubmitted(ctx context.Context, key string) (out *volleyv1.SubmitJobResponse, err error) {
	if key == "" {
		return nil, nil
	}
	err = s.engine.View(ctx, func(st *state.State) {
		if id, ok := st.JobByKey(key); ok {
			out = &volleyv1.SubmitJobResponse{JobId: formatID(id), Existed: true, Job: st.Job(id).Proto()}
		}
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return out, nil
}

// resolveDependencies resolves the job ids and names in dependsOn.
func (s *submitter) resolveDependencies(ctx context.Context, spec *volleyv1.JobSpec) ([]*journalv1.Depend, error) {
	if len(spec.GetDependsOn()) == 0 {
		return nil, nil
	}
	var out []*journalv1.Depend
	var refused error
	err := s.engine.View(ctx, func(st *state.State) {
		for n, d := range spec.GetDependsOn() {
			dep := &journalv1.Depend{Type: d.GetType()}
			if dep.Type == volleyv1.DependencyType_DEPENDENCY_TYPE_UNSPECIFIED {
				dep.Type = volleyv1.DependencyType_DEPENDENCY_TYPE_WHOLE
			}
			out = append(out, dep)
			if d.GetJobId() == "" {
				continue // SEQUENTIAL, see checkDepends
			}
			job, index, task, ok := lookup(st, d.GetJobId())
			if !ok {
				refused = invalid("dependsOn[%d]: there is no job %q", n, clip(d.GetJobId()))
				return
			}
			dep.Job = job
			if task && st.Job(job).Spec.GetMultiNode() != nil {
				refused = invalid("dependsOn[%d]: %q names one rank, and a multi-node job ends as a whole: name the job, %d", n, clip(d.GetJobId()), job)
				return
			}
			if task {
				dep.Index = &index
			}
			if dep.Type == volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N && st.Job(job).Spec.GetMultiNode() != nil {
				refused = invalid("dependsOn[%d]: N_TO_N is for two arrays, and job %d is a multi-node job", n, job)
				return
			}
		}
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return out, refused
}
