// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/flows"
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/notify"
	"github.com/volley-batch/volley/coordinator/internal/planner"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/cluster/refusal"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/job/binding"
	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/job/inputtree"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/spelling"
	"github.com/volley-batch/volley/internal/text/why"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// submitter validates new jobs and writes them to the journal.
type submitter struct {
	engine  Engine
	workers Workers
	planner *planner.Planner
	blobs   *BlobService
	outputs *jobresults.OutputStore
	secrets *secret.Keeper // may be nil
	aws     *awsJobCompleter
	flows   flows.Config
}

const (
	// maxJobsInCall bounds the jobs of one SubmitJobs.
	maxJobsInCall = 1000
	// maxWaitingChecks bounds the jobs of one call whose checks wait for a disk or a peer at a time.
	maxWaitingChecks = 64
)

// submission is one job of a call. Once it is settled, it has a response or an error.
type submission struct {
	req      *volleyv1.SubmitJobRequest
	op       *journalv1.Submit // set if the job has passed the checks
	response *volleyv1.SubmitJobResponse
	err      error
}

// SubmitJob implements JobService.
func (s *submitter) SubmitJob(ctx context.Context, req *volleyv1.SubmitJobRequest) (*volleyv1.SubmitJobResponse, error) {
	// The job's own key would not do for a repair, which makes no job, and would call a new job an earlier one.
	withReceipt := engine.WithResponder(ctx, func(st *state.State, result state.Result) proto.Message {
		_, isStored := st.JobByKey(request.RightsOf(ctx).StoredKey(st, req.GetIdempotencyKey()))
		isRepair := req.GetIdempotencyKey() != "" && !isStored
		return &volleyv1.SubmitJobResponse{JobId: request.FormatID(result.Job), Existed: result.Existed, Job: st.Job(result.Job).Proto(), Repaired: isRepair}
	})
	jobs, err := s.submitAll(withReceipt, req)
	if err != nil {
		return nil, err
	}
	return jobs[0].response, jobs[0].err
}

// SubmitJobs implements SubmitService.
func (s *submitter) SubmitJobs(ctx context.Context, req *volleyv1.SubmitJobsRequest) (*volleyv1.SubmitJobsResponse, error) {
	if n := len(req.GetJobs()); n > maxJobsInCall {
		return nil, request.Invalid("jobs has %d entries, at most %d are allowed: make several calls", n, maxJobsInCall)
	}
	jobs, err := s.submitAll(ctx, req.GetJobs()...)
	if err != nil {
		return nil, err
	}
	outcomes := make([]*volleyv1.SubmitOutcome, len(jobs))
	for i, job := range jobs {
		failure := status.Convert(job.err)
		outcomes[i] = &volleyv1.SubmitOutcome{Submitted: job.response, ErrorCode: uint32(failure.Code()), ErrorMessage: failure.Message(), Refusal: refusal.DetailOf(job.err)}
	}
	return &volleyv1.SubmitJobsResponse{Outcomes: outcomes}, nil
}

// submitAll checks and journals jobs, and returns them settled. With an error it has done nothing.
func (s *submitter) submitAll(ctx context.Context, requests ...*volleyv1.SubmitJobRequest) ([]submission, error) {
	who, err := request.CallerOf(ctx)
	if err != nil {
		return nil, err
	}
	jobs := make([]submission, len(requests))
	var checks errgroup.Group
	checks.SetLimit(maxWaitingChecks)
	for i, req := range requests {
		jobs[i].req = req
		if len(jobs) > 1 && checksMayWait(req) {
			checks.Go(func() error { s.admit(ctx, who, &jobs[i]); return nil })
		} else {
			s.admit(ctx, who, &jobs[i])
		}
	}
	_ = checks.Wait()
	s.journalAll(ctx, who, jobs)
	return jobs, nil
}

// checksMayWait reports whether checking the job may wait for a disk or another machine. For the
// others a goroutine would cost more than the checks.
func checksMayWait(req *volleyv1.SubmitJobRequest) bool {
	spec := req.GetSpec()
	if inputtree.IsFolded(spec) || spec.GetSourceRecord() != nil {
		return true
	}
	return req.GetReuse() || len(spec.GetDependsOn()) > 0 || len(spec.GetInputs()) > 0 || len(spec.GetProvenance().GetWatched()) > 0 || len(requestLimits(spec)) > 0 ||
		len(spec.GetNotify()) > 0 || spec.GetEnvironment() != nil || spec.GetContainer() != nil || spec.GetCheckpoint().GetFrom() != "" || spec.GetSpace().GetMap() != nil
}

// admit gives a job its journal entry, or settles it.
func (s *submitter) admit(ctx context.Context, who request.Caller, job *submission) {
	key := job.req.GetIdempotencyKey()
	if job.err = jobspec.CheckIdempotencyKey(key); job.err != nil {
		return
	}
	if who.Certified && strings.HasPrefix(key, request.ScopedKeyPrefix) {
		job.err = request.Invalid("idempotency_key %q begins with a NUL character", request.Clip(key))
		return
	}
	if err := unfoldInputs(ctx, s.engine, job.req.GetSpec()); err != nil {
		job.response, job.err = s.refuseUnlessSubmitted(ctx, who, key, err)
		return
	}
	if job.err = checkCompanionSubmit(ctx, s.engine, job.req); job.err != nil {
		return
	}
	if job.req.GetCompletesJob() != "" {
		job.op, job.response, job.err = s.prepareCompletion(ctx, who, job.req)
		return
	}
	if err := notify.CheckAsks(ctx, s.engine, job.req.GetSpec()); err != nil {
		job.response, job.err = s.refuseUnlessSubmitted(ctx, who, key, err)
		return
	}
	if job.err = checkClientSpec(job.req.GetSpec()); job.err == nil {
		s.admitNew(ctx, who, job)
	}
}

// admitNew is admit for a job that does not complete another.
func (s *submitter) admitNew(ctx context.Context, who request.Caller, job *submission) {
	key := job.req.GetIdempotencyKey()
	// The state recognizes a repeated call by itself. Looking first costs a wait for the disk, which
	// pays only if it may save a comparison with earlier jobs.
	if job.req.GetReuse() {
		if job.response, job.err = s.findSubmitted(ctx, who, key); job.response != nil || job.err != nil {
			return
		}
	}
	err := linkToRun(ctx, s, who, job.req)
	if err == nil {
		job.op, err = s.prepareEntry(ctx, who, job.req)
	}
	if err != nil {
		job.response, job.err = s.refuseUnlessSubmitted(ctx, who, key, err)
	}
}

// journalAll journals the jobs that have passed the checks, in their order, and settles them.
func (s *submitter) journalAll(ctx context.Context, who request.Caller, jobs []submission) {
	admitted := make([]*submission, 0, len(jobs))
	commands := make([]engine.Command, 0, len(jobs))
	created := make([]*volleyv1.Job, len(jobs)) // by command
	for i := range jobs {
		op, key, n := jobs[i].op, jobs[i].req.GetIdempotencyKey(), len(commands)
		if op == nil {
			continue
		}
		admitted = append(admitted, &jobs[i])
		entry := &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: op}}
		commands = append(commands, engine.Command{Entry: entry, Views: engine.Views{
			Before: func(st *state.State) error {
				if op.GetCompletesJob() != 0 { // it is in its queue already
					return applyQueueLimitsToCompletion(st, op)
				}
				op.IdempotencyKey = who.StoredKey(st, key)
				return cmp.Or(who.CheckMayUseQueue(st, op.GetSpec()), applyQueueLimits(st, op.GetSpec()), keepOneLiveAttempt(st, entry, jobs[i].req.GetReuse()))
			},
			After: func(st *state.State, r state.Result) { created[n] = describeSubmitted(st, s.secrets, r.Job) },
		}})
	}
	var lookups errgroup.Group
	lookups.SetLimit(maxWaitingChecks)
	for n, o := range s.engine.DoAll(ctx, commands) {
		job := admitted[n]
		if o.Err == nil {
			job.response = &volleyv1.SubmitJobResponse{JobId: request.FormatID(o.Result.Job), Existed: o.Result.Existed, Job: created[n], Repaired: commands[n].Entry.GetRerun() != nil}
			continue
		}
		if live, ok := errors.AsType[*sameAttemptError](o.Err); ok {
			job.response = &volleyv1.SubmitJobResponse{JobId: live.job.GetId(), Existed: true, Job: live.job}
			continue
		}
		lookups.Go(func() error {
			job.response, job.err = s.refuseUnlessSubmitted(ctx, who, job.req.GetIdempotencyKey(), request.ToStatus(o.Err))
			return nil
		})
	}
	_ = lookups.Wait()
}

// refuseUnlessSubmitted returns the refusal, or the job that has the idempotency key. A repeated call
// must succeed even if it would be refused now, as after the job's dependencies were deleted.
func (s *submitter) refuseUnlessSubmitted(ctx context.Context, who request.Caller, key string, refusal error) (*volleyv1.SubmitJobResponse, error) {
	if status.Code(refusal) == codes.Unavailable || ctx.Err() != nil {
		return nil, refusal
	}
	if earlier, err := s.findSubmitted(ctx, who, key); earlier != nil || err != nil {
		return earlier, err
	}
	return nil, refusal
}

// prepareEntry checks a job and returns its journal entry, without the idempotency key.
func (s *submitter) prepareEntry(ctx context.Context, who request.Caller, req *volleyv1.SubmitJobRequest) (*journalv1.Submit, error) {
	spec := req.GetSpec()
	if err := s.aws.completeSpec(ctx, spec); err != nil {
		return nil, err
	}
	from, err := planner.ResolveCheckpoint(ctx, s.engine, spec)
	if err != nil {
		return nil, request.ToStatus(err)
	}
	p, err := jobspec.Check(spec)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	if err := s.checkForCaller(ctx, who, p); err != nil {
		return nil, err
	}
	if err := checkSharedPath(ctx, s.engine, s.workers, spec, who.User); err != nil {
		return nil, err
	}
	if err := checkNestedBudget(ctx, s.engine, who, spec); err != nil {
		return nil, err
	}
	if spec.NextInScoreGroup, err = jobspec.FindScoreGroups(spec); err != nil {
		return nil, err
	}
	op := &journalv1.Submit{
		Spec: spec, Size: p.Size(), Array: spec.GetSpace() != nil || spec.GetFlow() != nil, User: who.User,
		MultiNodeSweep: sharding.IsMultiNodeSweep(spec),
		KeptDone:       req.GetReuse() && req.GetKeepDone(),
		// These switch on newer rules. Older jobs lack them, since their journals must replay unchanged.
		Tally:         true,
		Origins:       true,
		ReusesDetails: req.GetReuse(),
		ShownReasons:  len(spec.GetRetry().GetRules()) > 0 && !awsid.RunsAsOnAws(spec), // its rules are in AWS's words
	}
	if op.DependsOn, err = s.resolveDependencies(ctx, spec); err != nil {
		return nil, err
	}
	if err := checkJobInputs(ctx, s.engine, s.blobs, op); err != nil {
		return nil, err
	}
	if err := planner.CheckPairedMaps(ctx, s.engine, s.blobs, op.GetDependsOn(), spelling.For(spec)); err != nil {
		return nil, request.ToStatus(err)
	}
	if d := spec.GetDeferred(); d != nil { // it is compared with earlier jobs when it is completed
		d.Reuse, d.KeepDone = req.GetReuse(), req.GetKeepDone()
		if check := spec.GetProvenance().GetNodeCheck(); check != nil {
			check.SubmittedWork = identifyWorkOnNodes(spec)
		}
		return op, cmp.Or(s.blobs.checkInputsSound(ctx, op), s.planEmptyMap(ctx, op, p), refuseFatalWarnings(spec), s.encryptSecrets(spec))
	}
	switch {
	case spec.GetFlow() != nil:
		var plan *volleyv1.PlanJobResponse
		op.FlowRun, plan, err = flows.Plan(ctx, s.flows, req)
		finding.AddToSpec(spec, plan.GetWarnings()...)
	case req.GetReuse():
		err = s.planner.AddReuse(ctx, op, p)
		if err == nil && spec.GetSpace().GetSweep().GetAsWritten() != nil { // the plan may have given it other points
			spec.NextInScoreGroup, err = jobspec.FindScoreGroups(spec)
		}
	default:
		err = planner.CompleteProvenance(ctx, s.engine, spec)
	}
	if err != nil {
		return nil, request.ToStatus(err)
	}
	if err := refuseFatalWarnings(spec); err != nil {
		return nil, err
	}
	if err := s.blobs.checkInputsSound(ctx, op); err != nil {
		return nil, err
	}
	if table := spec.GetResults(); table != nil {
		// Only the plan needs these.
		table.Inventory = nil
		table.History = nil
	}
	if from != nil {
		// Last, so that newer checkpoints of the same points are preferred.
		last, err := from.SourcesFor(p)
		if err != nil {
			return nil, err
		}
		spec.Checkpoint.Sources = append(spec.Checkpoint.Sources, last...)
	}
	if err := s.encryptSecrets(spec); err != nil {
		return nil, err
	}
	return op, nil
}

// planEmptyMap compares a deferred map that has found no records with its last job. It leaves other jobs as they are.
func (s *submitter) planEmptyMap(ctx context.Context, op *journalv1.Submit, p *points.Points) error {
	deferred := op.GetSpec().GetDeferred()
	if deferred.GetRecords().GetWhyEmpty() == "" {
		return nil
	}
	err := planner.CheckEmptyMap(ctx, s.engine, op.GetSpec())
	if err == nil && deferred.GetReuse() {
		err = s.planner.AddReuse(ctx, op, p)
	}
	return request.ToStatus(err)
}

// checkForCaller chooses the queue and group of a valid spec, and checks the blobs, limits and steps that it names.
func (s *submitter) checkForCaller(ctx context.Context, who request.Caller, p *points.Points) error {
	spec := p.Spec
	if spec.Queue == "" {
		spec.Queue = builtin.Queue
	}
	if err := who.ChooseGroup(spec); err != nil {
		return err
	}
	if err := s.blobs.checkInputsStored(ctx, spec); err != nil {
		return err
	}
	if err := jobspec.OpenAndCheckDataSet(ctx, p, s.blobs); err != nil {
		return err
	}
	if spec.GetFlow() != nil {
		spec.Flow.Submitter = submitterOf(ctx, who)
		if err := s.checkSteps(ctx, who, spec.GetFlow().GetSteps()); err != nil {
			return err
		}
	}
	return s.checkRequestLimits(ctx, spec)
}

func (s *submitter) checkSteps(ctx context.Context, who request.Caller, steps []*volleyv1.FlowStep) error {
	names := make([]string, len(steps))
	for i, step := range steps {
		names[i] = step.GetName()
	}
	for _, step := range steps {
		if err := s.checkSample(ctx, who, step.GetSpec(), names); err != nil {
			return request.PrefixStatus("steps."+step.GetName()+": ", err)
		}
	}
	return nil
}

// checkSample checks a job that is made of a spec with late names. The jobs that it names need not exist yet.
func (s *submitter) checkSample(ctx context.Context, who request.Caller, stored *volleyv1.JobSpec, steps []string) error {
	if stored == nil {
		return request.Invalid("spec is missing")
	}
	spec, err := binding.BindSamples(stored, steps...)
	if err != nil {
		return request.Invalid("%v", err)
	}
	if err := cmp.Or(checkClientSpec(spec), s.aws.completeSpec(ctx, spec)); err != nil {
		return err
	}
	p, err := jobspec.Check(spec)
	if err != nil {
		return err
	}
	defer p.Close()
	if err := s.checkForCaller(ctx, who, p); err != nil {
		return err
	}
	var refusal error
	err = s.engine.View(ctx, func(st *state.State) { refusal = cmp.Or(who.CheckMayUseQueue(st, spec), applyQueueLimits(st, spec)) })
	return cmp.Or(request.ToStatus(err), refusal)
}

// CheckStored checks a spec that is stored now and submitted later, and replicates its blobs. In place, it seals its
// secrets and records what its names mean. It returns the caller, for SubmitStored.
func (s *submitter) CheckStored(ctx context.Context, spec *volleyv1.JobSpec) (*volleyv1.Submitter, error) {
	who, err := request.CallerOf(ctx)
	if err != nil {
		return nil, err
	}
	if err := notify.CheckAsks(ctx, s.engine, spec); err != nil {
		return nil, err
	}
	if err := cmp.Or(s.checkSample(ctx, who, spec, nil), refuseFatalWarnings(spec)); err != nil {
		return nil, err
	}
	if err := s.engine.View(ctx, func(st *state.State) { request.BindScheduleNames(st, who, spec) }); err != nil {
		return nil, request.ToStatus(err)
	}
	return submitterOf(ctx, who), s.encryptSecrets(spec)
}

// SubmitStored is SubmitJob in the name of by, for a stored spec that has been bound. It does not change req. amend,
// which may be nil, adds to the journal entry.
func (s *submitter) SubmitStored(ctx context.Context, by *volleyv1.Submitter, req *volleyv1.SubmitJobRequest, amend func(*journalv1.Submit)) (*volleyv1.SubmitJobResponse, error) {
	ctx, err := actAs(ctx, s.engine, by)
	if err != nil {
		return nil, err
	}
	own := inputtree.ShallowCopy(req)
	own.Spec = inputtree.Clone(req.GetSpec())
	who := request.RightsOf(ctx)
	jobs := []submission{{req: own}}
	who.User = by.GetUser()
	job := &jobs[0]
	dropFormerGroups(job.req.GetSpec(), by, who)
	if err := s.decryptSecrets(job.req.GetSpec()); err != nil {
		return nil, err
	}
	s.blobs.guard.allowBlobs(who, blobsOfJob(req.GetSpec())...) // checked when it was stored, perhaps by another leader
	s.admitNew(ctx, who, job)
	if job.op != nil && amend != nil {
		amend(job.op)
	}
	s.journalAll(ctx, who, jobs)
	return job.response, job.err
}

// prepareCompletion is prepareEntry for a request that completes a deferred job. For a job that is complete
// already, it returns the response instead.
func (s *submitter) prepareCompletion(ctx context.Context, who request.Caller, req *volleyv1.SubmitJobRequest) (*journalv1.Submit, *volleyv1.SubmitJobResponse, error) {
	job, err := readDeferredJob(ctx, s.engine, who, req.GetCompletesJob())
	if err != nil {
		return nil, nil, err
	}
	spec, old := req.GetSpec(), job.spec
	if old.GetDeferred() == nil {
		return nil, &volleyv1.SubmitJobResponse{JobId: job.summary.GetId(), Existed: true, Job: job.summary}, nil
	}
	if spec == nil {
		return nil, nil, request.Invalid("spec is missing")
	}
	if err := checkProbedCompletion(spec, old); err != nil {
		return nil, nil, err
	}
	spec.Name, spec.Queue, spec.Group, spec.Priority, spec.Placement = old.GetName(), old.GetQueue(), old.GetGroup(), old.GetPriority(), old.GetPlacement()
	spec.StepOf, spec.Firing, spec.Notify, spec.Flow = old.GetStepOf(), old.GetFiring(), old.GetNotify(), nil
	spec.Notify, spec.Overrides, spec.RunLink = old.GetNotify(), old.GetOverrides(), old.GetRunLink()
	spec.WarningRules = old.GetWarningRules()
	spec.DependsOn, spec.Secrets = job.dependencies, nil // by now a name may mean a newer job
	op, err := s.prepareEntry(ctx, who, &volleyv1.SubmitJobRequest{Spec: spec, Reuse: old.GetDeferred().GetReuse(), KeepDone: old.GetDeferred().GetKeepDone()})
	if err != nil {
		return nil, nil, err
	}
	op.CompletesJob, spec.DependsOn, spec.Secrets, spec.Group = job.id, old.GetDependsOn(), old.GetSecrets(), old.GetGroup()
	return op, nil, nil
}

// findSubmitted returns the job that the caller has submitted with the idempotency key, or nil.
func (s *submitter) findSubmitted(ctx context.Context, who request.Caller, key string) (out *volleyv1.SubmitJobResponse, err error) {
	if key == "" {
		return nil, nil
	}
	err = s.engine.View(ctx, func(st *state.State) {
		if id, ok := st.JobByKey(who.StoredKey(st, key)); ok {
			out = &volleyv1.SubmitJobResponse{JobId: request.FormatID(id), Existed: true, Job: describeSubmitted(st, s.secrets, id)}
		}
	})
	if err != nil {
		return nil, request.ToStatus(err)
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
		found := request.WarnOfOtherRuns(st, request.RightsOf(ctx), spec, time.Now())
		spec.Warnings = append(spec.Warnings, finding.Sentences(found)...)
		finding.AddToSpec(spec, found...)
		for n, d := range spec.GetDependsOn() {
			dep := &journalv1.Depend{Type: d.GetType(), AnyOutcome: d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_ENDED}
			dep.HasNewerType = state.IsNewerDependencyType(d.GetType())
			if dep.Type == volleyv1.DependencyType_DEPENDENCY_TYPE_UNSPECIFIED {
				dep.Type = volleyv1.DependencyType_DEPENDENCY_TYPE_WHOLE
			}
			out = append(out, dep)
			if d.GetJobId() == "" {
				continue // SEQUENTIAL, see checkDepends
			}
			job, index, task, ok := request.LookupJobInProject(st, request.RightsOf(ctx), d.GetJobId(), spec)
			if !ok && d.GetGivesRecords() {
				refused = request.MissingJob(st, request.RightsOf(ctx), jobspec.KeyOfGivingJob(spec), d.GetJobId(), spec)
				return
			}
			if !ok && jobspec.GivesOnlyFiles(spec, n) {
				refused = request.MissingJob(st, request.RightsOf(ctx), "inputs", d.GetJobId(), spec)
				return
			}
			if !ok {
				refused = request.MissingJob(st, request.RightsOf(ctx), fmt.Sprintf("dependsOn[%d]", n), d.GetJobId(), spec)
				return
			}
			if request.RightsOf(ctx).NamesJobOfStranger(st, d.GetJobId(), st.Job(job)) {
				refused = request.Invalid("dependsOn[%d]: %s", n, why.NeedsID(request.OwnedJob(st.Job(job))))
				return
			}
			if access := request.RightsOf(ctx).AccessTo(st, st.Job(job)); d.GetGivesRecords() && access < request.ReadJob {
				refused = access.RequireAccess(request.ReadJob, st.Job(job))
				return
			}
			dep.Job = job
			if task && st.Job(job).MultiNode() != nil {
				refused = request.Invalid("dependsOn[%d]: %q names one rank, and a multi-node job ends as a whole: name the job, %d", n, request.Clip(d.GetJobId()), job)
				return
			}
			if task && index >= st.Job(job).Size && len(st.Job(job).Indexes()) > 0 { // the state could not name the index
				refused = request.Invalid("dependsOn[%d]: %s", n, request.DescribeMissingTask(st.Job(job), d.GetJobId()))
				return
			}
			if task {
				dep.Index = &index
			}
			if dep.Type == volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N && st.Job(job).MultiNode() != nil {
				refused = request.Invalid("dependsOn[%d]: N_TO_N is for two arrays, and job %d is a multi-node job", n, job)
				return
			}
		}
	})
	if err != nil {
		return nil, request.ToStatus(err)
	}
	return out, refused
}

// PlanJob implements JobService.
func (s *submitter) PlanJob(ctx context.Context, req *volleyv1.PlanJobRequest) (*volleyv1.PlanJobResponse, error) {
	if len(req.GetFindPaths()) > 0 {
		return findSharedPaths(ctx, s, req)
	}
	if req.GetReadsOnly() {
		return planner.ListUsedInPlace(ctx, s.engine, req.GetSpec())
	}
	if err := unfoldInputs(ctx, s.engine, req.GetSpec()); err != nil {
		return nil, err
	}
	plan, err := s.planWork(ctx, req)
	if err != nil {
		return nil, err
	}
	plan = inputtree.ShallowCopy(plan) // the planner may keep its own for the submit
	err = addDifferingSettings(ctx, s.engine, s.secrets, req.GetSpec(), plan)
	presentPlanWarnings(plan, req.GetSpec())
	return plan, err
}

// GroupJobs implements JobService.
func (s *submitter) GroupJobs(ctx context.Context, req *volleyv1.GroupJobsRequest) (*volleyv1.GroupJobsResponse, error) {
	experiments, err := planner.FindExperiments(ctx, s.engine, req.GetJobIds())
	if err != nil {
		return nil, err
	}
	return &volleyv1.GroupJobsResponse{Experiments: experiments}, nil
}

// planWork compares the work of a job with earlier jobs.
func (s *submitter) planWork(ctx context.Context, req *volleyv1.PlanJobRequest) (*volleyv1.PlanJobResponse, error) {
	if err := notify.CheckAsks(ctx, s.engine, req.GetSpec()); err != nil {
		return nil, err
	}
	if err := linkToRun(ctx, s, request.RightsOf(ctx), &volleyv1.SubmitJobRequest{Spec: req.GetSpec(), Reuse: true}); err != nil {
		return nil, err
	}
	if err := s.aws.completeSpec(ctx, req.GetSpec()); err != nil {
		return nil, err
	}
	from, err := planner.ResolveCheckpoint(ctx, s.engine, req.GetSpec())
	if err != nil {
		return nil, request.ToStatus(err)
	}
	p, err := jobspec.Check(req.GetSpec())
	if err != nil {
		return nil, err
	}
	defer p.Close()
	if err := request.RightsOf(ctx).ChooseGroup(req.GetSpec()); err != nil {
		return nil, err
	}
	if req.GetSpec().GetFlow() != nil {
		_, plan, err := flows.Plan(ctx, s.flows, &volleyv1.SubmitJobRequest{Spec: req.GetSpec(), Reuse: true, KeepDone: req.GetKeepDone()})
		return plan, err
	}
	if req.GetSpec().GetDeferred() != nil {
		depends, err := s.resolveDependencies(ctx, req.GetSpec())
		if err != nil {
			return nil, err
		}
		return planDeferred(ctx, s.engine, req.GetSpec(), depends)
	}
	if _, err := s.blobs.checkDataStored(ctx, req.GetSpec()); err != nil {
		return nil, err
	}
	if err := jobspec.OpenAndCheckDataSet(ctx, p, s.blobs); err != nil {
		return nil, err
	}
	out, err := s.planner.Preview(ctx, p, req.GetKeepDone())
	if err == nil && from != nil {
		if err := from.AddToPlan(out, p); err != nil {
			return nil, err
		}
	}
	return out, request.ToStatus(err)
}

// checkRequestLimits rejects a job that names an unknown limit for its
// requests, since every request would be refused. The state cannot check this:
// it must accept entries from coordinators that did not check.
func (s *submitter) checkRequestLimits(ctx context.Context, spec *volleyv1.JobSpec) error {
	list := requestLimits(spec)
	if len(list) == 0 && spec.GetBudget() == nil {
		return nil
	}
	if err := createDefaultWebLimit(ctx, s.engine, spec); err != nil {
		return request.ToStatus(err)
	}
	var refused error
	err := s.engine.View(ctx, func(st *state.State) {
		for _, u := range list {
			if refused = u.check(st.Limits().Get(u.name)); refused != nil {
				return
			}
		}
		refused = checkMoneyBudget(st, spec)
	})
	if err != nil {
		return request.ToStatus(err)
	}
	return refused
}

// encryptSecrets encrypts the secrets of a job that is about to be journaled, and removes their
// values.
func (s *submitter) encryptSecrets(spec *volleyv1.JobSpec) error {
	for _, v := range secretsOf(spec) {
		if s.secrets == nil {
			return status.Error(codes.FailedPrecondition, "this coordinator cannot store secrets")
		}
		sealed, err := s.secrets.Seal(v.GetName(), v.GetValue())
		if err != nil {
			return status.Error(codes.Internal, err.Error())
		}
		v.Value, v.Sealed = "", sealed
	}
	return nil
}

// decryptSecrets undoes encryptSecrets, so that a stored spec passes the checks of a new one.
func (s *submitter) decryptSecrets(spec *volleyv1.JobSpec) error {
	for _, v := range secretsOf(spec) {
		if len(v.GetSealed()) == 0 || s.secrets == nil {
			continue
		}
		value, err := s.secrets.Open(v.GetName(), v.GetSealed())
		if err != nil {
			return status.Error(codes.FailedPrecondition, err.Error())
		}
		v.Value, v.Sealed = value, nil
	}
	return nil
}
