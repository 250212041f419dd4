// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"crypto/sha256"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/planner"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/data/litter"
	"github.com/volley-batch/volley/internal/job/ownfiles"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/sys/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// deferredJob is what one view copies of a job that is to be completed.
type deferredJob struct {
	id           uint64
	spec         *volleyv1.JobSpec
	summary      *volleyv1.Job
	dependencies []*volleyv1.Dependency // with ids
}

// readDeferredJob refuses all but the owner, operators too: the job runs with its owner's secrets.
func readDeferredJob(ctx context.Context, eng Engine, who request.Caller, id string) (job deferredJob, err error) {
	isOwner := false
	err = request.ViewWholeJob(ctx, eng, id, func(_ *state.State, j *state.Job) {
		job, isOwner = deferredJob{j.ID, j.Spec, j.Proto(), dependenciesOf(j)}, who.Owns(j)
	})
	if err == nil && !isOwner {
		err = status.Errorf(codes.PermissionDenied, "completes_job: job %d belongs to another user", job.id)
	}
	return job, err
}

// checkCompanionSubmit lets a companion task complete the job that it serves, and submit nothing else.
func checkCompanionSubmit(ctx context.Context, eng Engine, req *volleyv1.SubmitJobRequest) error {
	return checkCompanionServes(ctx, eng, req.GetCompletesJob())
}

// checkCompanionServes refuses the companion of any job but the one with this id.
func checkCompanionServes(ctx context.Context, eng Engine, id string) error {
	lease, isCompanion := credential.CompanionLease(ctx)
	if !isCompanion {
		return nil
	}
	refusal := status.Error(codes.PermissionDenied, "a companion task may only complete the job that it serves")
	if err := eng.View(ctx, func(st *state.State) {
		if j := st.ServedJob(lease); j != nil && j.IDString() == id {
			refusal = nil
		}
	}); err != nil {
		return request.ToStatus(err)
	}
	return refusal
}

// checkProbedCompletion keeps a node from choosing what the machine of a .volley directory does for the job: where it
// writes results, and with which variables. Only placeholders may have been rewritten.
func checkProbedCompletion(spec, old *volleyv1.JobSpec) error {
	isKept := func(is, was string) bool {
		fixed, _, hasPlaceholder := strings.Cut(was, "{")
		return is == was || hasPlaceholder && strings.HasPrefix(is, fixed) && strings.Count(is, "..") <= strings.Count(was, "..")
	}
	isKeptVariable := func(is, was *volleyv1.EnvVar) bool {
		return is.GetName() == was.GetName() && isKept(is.GetValue(), was.GetValue())
	}
	if old.GetDeferred().GetProbe() == nil || spec.GetSubmitDir() == old.GetSubmitDir() && spec.GetWorkdir() == old.GetWorkdir() &&
		slices.Equal(spec.GetBaseEnv(), old.GetBaseEnv()) && slices.EqualFunc(spec.GetEnv(), old.GetEnv(), isKeptVariable) &&
		isKept(spec.GetResults().GetTo(), old.GetResults().GetTo()) && isKept(spec.GetOutputs().GetTo(), old.GetOutputs().GetTo()) {
		return nil
	}
	return request.Invalid("completes_job: the job must keep its folders and variables")
}

// awaitProbe returns once a job has its final tasks and reused rows, or never will. The caller's next view reports errors.
func awaitProbe(ctx context.Context, eng Engine, id string) {
	const pause = 50 * time.Millisecond
	for {
		waits := false
		_ = request.ViewWholeJob(ctx, eng, id, func(_ *state.State, j *state.Job) { waits = j.Spec.GetDeferred().GetProbe() != nil && !j.Terminal() })
		if !waits || clock.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// planDeferred is PlanJob for a deferred spec with these dependencies.
func planDeferred(ctx context.Context, eng Engine, spec *volleyv1.JobSpec, depends []*journalv1.Depend) (*volleyv1.PlanJobResponse, error) {
	out := &volleyv1.PlanJobResponse{KnowsProvenance: true, Deferred: &volleyv1.DeferredPlan{DependsOn: dependenciesWithIDs(spec, depends)}}
	who := request.RightsOf(ctx)
	var waiting *volleyv1.JobSpec // of the caller's newest job of this name, if it waits for the same jobs
	err := eng.View(ctx, func(st *state.State) {
		out.Deferred.SatisfiedMs = satisfiedForMS(st, depends)
		j := st.Job(who.JobNamed(st, spec.GetName()))
		if j != nil && who.Owns(j) && j.Live() && (j.IsDeferred() || hasSameWorkOnNodes(j.Spec, spec)) && slices.EqualFunc(j.Depends(), depends, func(a, b *journalv1.Depend) bool { return proto.Equal(a, b) }) {
			out.LiveJobId, waiting = j.IDString(), j.Spec
		}
	})
	out.SameWork = waiting != nil && isSameDeferredJob(waiting, spec)
	return out, request.ToStatus(err)
}

// isSameDeferredJob reports whether a job that waits will do the work of a new one.
func isSameDeferredJob(waiting, spec *volleyv1.JobSpec) bool {
	switch {
	case !provenance.SameProject(waiting, spec), !hasSameExtraFiles(waiting, spec), !planner.WriteSameTable(waiting, spec):
		return false
	case waiting.GetProvenance().GetVersion() != spec.GetProvenance().GetVersion():
		return false
	case hasSameWorkOnNodes(waiting, spec):
		return true
	}
	return reuse.HaveSameProgram(waiting, spec) && proto.Equal(deferredWork(waiting), deferredWork(spec))
}

// satisfiedForMS returns DeferredPlan.satisfied_ms.
func satisfiedForMS(st *state.State, depends []*journalv1.Depend) *int64 {
	now, since := time.Now().UnixMilli(), int64(0)
	for _, d := range depends {
		switch j := st.Job(d.GetJob()); {
		case j == nil: // SEQUENTIAL
		case !j.Satisfies(d):
			return nil
		case j.Terminal():
			since = max(since, j.Stopped)
		default:
			since = now
		}
	}
	return new(max(0, now-since))
}

// deferredWork returns the parts of a deferred spec that say which tasks it will have.
func deferredWork(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	work := proto.CloneOf(&volleyv1.JobSpec{Space: spec.GetSpace(), Deferred: spec.GetDeferred(), JobInputs: spec.GetJobInputs()})
	work.Deferred.Reuse, work.Deferred.KeepDone = false, false
	if work.Deferred.GetProbe() != nil { // the nodes decide
		work.Deferred.Probe, work.Placement = nil, spec.GetPlacement()
	}
	if records, m := work.Deferred.GetRecords(), work.GetSpace().GetMap(); records != nil {
		records.ReadAt = 0
		if len(m.GetData().GetCopies()) == 0 && m.GetData().GetBundle() == nil { // a copy is kept if workers do not have the table
			m.Data, m.Format = nil, records.GetFormat()
		}
	}
	return work
}

// identifyWorkOnNodes returns NodeCheck.submitted_work, by which the same command finds a map that has read its records.
func identifyWorkOnNodes(spec *volleyv1.JobSpec) []byte {
	if spec.GetDeferred().GetProbe() == nil || spec.GetDeferred().GetRecords() == nil {
		return nil
	}
	program := sharding.JobIdentity(spec)
	work, _ := proto.MarshalOptions{Deterministic: true}.MarshalAppend(program[:], deferredWork(spec)) // it came in a message
	sum := sha256.Sum256(work)
	return sum[:]
}

func hasSameWorkOnNodes(live, now *volleyv1.JobSpec) bool {
	work := live.GetProvenance().GetNodeCheck().GetSubmittedWork()
	return len(work) > 0 && slices.Equal(work, identifyWorkOnNodes(now))
}

// hasSameExtraFiles reports whether no file but a README or litter has changed among those that a waiting job may yet read.
func hasSameExtraFiles(waiting, now *volleyv1.JobSpec) bool {
	digests := map[string][]byte{}
	for _, in := range now.GetInputs() {
		digests[in.GetPath()] = in.GetDigest()
	}
	return !slices.ContainsFunc(ownfiles.OtherInputs(waiting, now), func(in *volleyv1.Input) bool {
		mayBeRead := !reads.DescribesProject(in.GetPath()) && !litter.IsIn(in.GetPath())
		return in.GetRole() == volleyv1.InputRole_INPUT_ROLE_EXTRA && mayBeRead && !slices.Equal(in.GetDigest(), digests[in.GetPath()])
	})
}
