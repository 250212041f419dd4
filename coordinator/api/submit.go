// SPDX-License-Identifier: Apache-2.0

package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/awsid"
	"github.com/volley-batch/volley/internal/builtin"
	"github.com/volley-batch/volley/internal/results"
	"github.com/volley-batch/volley/internal/secret"
	"github.com/volley-batch/volley/internal/why"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// submitter validates new jobs and writes them to the journal.
type submitter struct {
	engine  Engine
	workers Workers
	planner *reusePlanner
	blobs   *BlobService
	outputs *OutputStore
	secrets *secret.Keeper // may be nil
	aws     *awsJobCompleter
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
	jobs, err := s.submitAll(ctx, req)
	if err != nil {
		return nil, err
	}
	return jobs[0].response, jobs[0].err
}

// SubmitJobs implements SubmitService.
func (s *submitter) SubmitJobs(ctx context.Context, req *volleyv1.SubmitJobsRequest) (*volleyv1.SubmitJobsResponse, error) {
	if n := len(req.GetJobs()); n > maxJobsInCall {
		return nil, invalid("jobs has %d entries, at most %d are allowed: make several calls", n, maxJobsInCall)
	}
	jobs, err := s.submitAll(ctx, req.GetJobs()...)
	if err != nil {
		return nil, err
	}
	outcomes := make([]*volleyv1.SubmitOutcome, len(jobs))
	for i, job := range jobs {
		refusal := status.Convert(job.err)
		outcomes[i] = &volleyv1.SubmitOutcome{Submitted: job.response, ErrorCode: uint32(refusal.Code()), ErrorMessage: refusal.Message()}
	}
	return &volleyv1.SubmitJobsResponse{Outcomes: outcomes}, nil
}

// submitAll checks and journals jobs, and returns them settled. With an error it has done nothing.
func (s *submitter) submitAll(ctx context.Context, requests ...*volleyv1.SubmitJobRequest) ([]submission, error) {
	who, err := callerOf(ctx)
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
	return req.GetReuse() || len(spec.GetDependsOn()) > 0 || len(spec.GetInputs()) > 0 || len(spec.GetProvenance().GetWatched()) > 0 || len(requestLimits(spec)) > 0 ||
		spec.GetContainer() != nil || spec.GetCheckpoint().GetFrom() != "" || spec.GetSpace().GetMap() != nil
}

// admit gives a job its journal entry, or settles it.
func (s *submitter) admit(ctx context.Context, who caller, job *submission) {
	key := job.req.GetIdempotencyKey()
	if job.err = checkIdempotencyKey(key); job.err != nil {
		return
	}
	if who.certified && strings.HasPrefix(key, scopedKeyPrefix) {
		job.err = invalid("idempotency_key %q begins with a NUL character", clip(key))
		return
	}
	// The state recognizes a repeated call by itself. Looking first costs a wait for the disk, which
	// pays only if it may save a comparison with earlier jobs.
	if job.req.GetReuse() {
		if job.response, job.err = s.findSubmitted(ctx, who, key); job.response != nil || job.err != nil {
			return
		}
	}
	var err error
	if job.op, err = s.prepareEntry(ctx, who, job.req); err != nil {
		job.response, job.err = s.refuseUnlessSubmitted(ctx, who, key, err)
	}
}

// journalAll journals the jobs that have passed the checks, in their order, and settles them.
func (s *submitter) journalAll(ctx context.Context, who caller, jobs []submission) {
	admitted := make([]*submission, 0, len(jobs))
	commands := make([]engine.Command, 0, len(jobs))
	created := make([]*volleyv1.Job, len(jobs)) // by command
	for i := range jobs {
		op, key, n := jobs[i].op, jobs[i].req.GetIdempotencyKey(), len(commands)
		if op == nil {
			continue
		}
		admitted = append(admitted, &jobs[i])
		commands = append(commands, engine.Command{Entry: &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: op}}, Views: engine.Views{
			Before: func(st *state.State) error {
				op.IdempotencyKey = who.storedKey(st, key)
				return who.checkMayUseQueue(st, op.GetSpec())
			},
			After: func(st *state.State, r state.Result) { created[n] = st.Job(r.Job).Proto() },
		}})
	}
	var lookups errgroup.Group
	lookups.SetLimit(maxWaitingChecks)
	for n, o := range s.engine.DoAll(ctx, commands) {
		job := admitted[n]
		if o.Err == nil {
			job.response = &volleyv1.SubmitJobResponse{JobId: formatID(o.Result.Job), Existed: o.Result.Existed, Job: created[n]}
			continue
		}
		lookups.Go(func() error {
			job.response, job.err = s.refuseUnlessSubmitted(ctx, who, job.req.GetIdempotencyKey(), toStatus(o.Err))
			return nil
		})
	}
	_ = lookups.Wait()
}

// refuseUnlessSubmitted returns the refusal, or the job that has the idempotency key. A repeated call
// must succeed even if it would be refused now, as after the job's dependencies were deleted.
func (s *submitter) refuseUnlessSubmitted(ctx context.Context, who caller, key string, refusal error) (*volleyv1.SubmitJobResponse, error) {
	if status.Code(refusal) == codes.Unavailable || ctx.Err() != nil {
		return nil, refusal
	}
	if earlier, err := s.findSubmitted(ctx, who, key); earlier != nil || err != nil {
		return earlier, err
	}
	return nil, refusal
}

// prepareEntry checks a job and returns its journal entry, without the idempotency key.
func (s *submitter) prepareEntry(ctx context.Context, who caller, req *volleyv1.SubmitJobRequest) (*journalv1.Submit, error) {
	spec := req.GetSpec()
	if err := s.aws.completeSpec(ctx, spec); err != nil {
		return nil, err
	}
	from, err := s.resolveCheckpoint(ctx, spec)
	if err != nil {
		return nil, toStatus(err)
	}
	p, err := checkSpec(spec)
	if err != nil {
		return nil, err
	}
	defer p.close()
	if spec.Queue == "" {
		spec.Queue = builtin.Queue
	}
	if err := who.chooseGroup(spec); err != nil {
		return nil, err
	}
	if err := s.blobs.checkInputsStored(ctx, spec); err != nil {
		return nil, err
	}
	if err := openAndCheckDataSet(ctx, p, s.blobs); err != nil {
		return nil, err
	}
	if err := s.checkRequestLimits(ctx, spec); err != nil {
		return nil, err
	}
	if err := checkSharedPath(ctx, s.engine, s.workers, spec); err != nil {
		return nil, err
	}
	op := &journalv1.Submit{
		Spec: spec, Size: p.size(), Array: spec.GetSpace() != nil, User: who.user,
		KeptDone: req.GetReuse() && req.GetKeepDone(),
		// These switch on newer rules. Older jobs lack them, since their journals must replay unchanged.
		Tally:         true,
		Origins:       true,
		ReusesDetails: req.GetReuse(),
		ShownReasons:  len(spec.GetRetry().GetRules()) > 0 && !awsid.RunsAsOnAws(spec), // its rules are in AWS's words
	}
	if op.DependsOn, err = s.resolveDependencies(ctx, spec); err != nil {
		return nil, err
	}
	if err := checkPairedMaps(ctx, s.engine, s.blobs, op.GetDependsOn()); err != nil {
		return nil, toStatus(err)
	}
	if req.GetReuse() {
		plan, err := s.planner.planReuse(ctx, p, req.GetKeepDone(), true)
		if err != nil {
			return nil, toStatus(err)
		}
		op.Reuse = plan.reuse
		if err := s.reuseRecords(ctx, op, plan.records); err != nil {
			return nil, toStatus(fmt.Errorf("reuse the records of earlier jobs: %w", err))
		}
		plan.records = nil
		freeMemoryIfLarge(dataOf(spec))
		if err := s.recomputeReusedMetrics(ctx, spec.GetMetric().GetName(), op.Reuse); err != nil {
			return nil, toStatus(err)
		}
		if c := spec.GetCheckpoint(); c != nil {
			sortNewestFirst(plan.sources)
			c.Sources = plan.sources
		}
	} else if err := completeProvenance(ctx, s.engine, spec); err != nil {
		return nil, toStatus(err)
	}
	if from != nil {
		// Last, so that newer checkpoints of the same points are preferred.
		last, err := from.sourcesFor(p.size())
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

// reuseRecords stores the layout and the rows that a map takes from earlier
// jobs, and enters them in its spec. r may be nil.
func (s *submitter) reuseRecords(ctx context.Context, op *journalv1.Submit, r *recordReuse) (err error) {
	if r == nil {
		return nil
	}
	data := dataOf(op.GetSpec())
	op.DoneRecords, op.ReusedRecords = r.seeds, r.done
	if r.layout != nil {
		data.Tasks, op.Size = r.layout.Tasks(), r.layout.Tasks()
		if data.Layout, err = s.outputs.writeBlob(ctx, r.layout.EncodeTo); err != nil {
			return err
		}
	}
	carrier := &rowCarrier{outputs: s.outputs, records: data.GetRecords()}
	for _, source := range r.rows {
		if err := carrier.addSource(ctx, source, op.GetKeptDone() && len(r.seeds) > 0); err != nil {
			return err
		}
	}
	data.EarlierRows, err = carrier.finishEarlierRows(ctx)
	return err
}

// findSubmitted returns the job that the caller has submitted with the idempotency key, or nil.
func (s *submitter) findSubmitted(ctx context.Context, who caller, key string) (out *volleyv1.SubmitJobResponse, err error) {
	if key == "" {
		return nil, nil
	}
	err = s.engine.View(ctx, func(st *state.State) {
		if id, ok := st.JobByKey(who.storedKey(st, key)); ok {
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
			job, index, task, ok := lookupJobInProject(st, rightsOf(ctx), d.GetJobId(), spec)
			if !ok {
				refused = invalid("dependsOn[%d]: there is no job %q", n, clip(d.GetJobId()))
				return
			}
			if rightsOf(ctx).namesJobOfStranger(st, d.GetJobId(), st.Job(job)) {
				refused = invalid("dependsOn[%d]: %s", n, why.NeedsID(ownedJob(st.Job(job))))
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

// PlanJob implements JobService.
func (s *submitter) PlanJob(ctx context.Context, req *volleyv1.PlanJobRequest) (*volleyv1.PlanJobResponse, error) {
	if err := s.aws.completeSpec(ctx, req.GetSpec()); err != nil {
		return nil, err
	}
	if _, err := s.resolveCheckpoint(ctx, req.GetSpec()); err != nil {
		return nil, toStatus(err)
	}
	p, err := checkSpec(req.GetSpec())
	if err != nil {
		return nil, err
	}
	defer p.close()
	if err := rightsOf(ctx).chooseGroup(req.GetSpec()); err != nil {
		return nil, err
	}
	if _, err := s.blobs.checkDataStored(ctx, req.GetSpec()); err != nil {
		return nil, err
	}
	if err := openAndCheckDataSet(ctx, p, s.blobs); err != nil {
		return nil, err
	}
	out, err := s.planner.planReuse(ctx, p, req.GetKeepDone(), false)
	if err != nil {
		return nil, toStatus(err)
	}
	return out.response, nil
}

// resolveCheckpoint resolves checkpoint.from, or returns nil if it is empty. It
// replaces a job's name by its id, since the name may mean another job later.
func (s *submitter) resolveCheckpoint(ctx context.Context, spec *volleyv1.JobSpec) (o *namedCheckpoint, err error) {
	c := spec.GetCheckpoint()
	if c == nil {
		return nil, nil //nolint:nilnil // no checkpoint is named
	}
	c.Sources = nil
	if c.GetFrom() == "" {
		return nil, nil //nolint:nilnil // as above
	}
	id, number, numbered := strings.Cut(c.GetFrom(), "@")
	o = &namedCheckpoint{}
	if numbered {
		if o.number, err = strconv.ParseUint(number, 10, 64); err != nil || o.number == 0 {
			return nil, invalid("checkpoint.from %q: want the number of a checkpoint after @, as in 17:3@4", clip(c.GetFrom()))
		}
	}
	var refused error
	err = s.engine.View(ctx, func(st *state.State) {
		who := rightsOf(ctx)
		job, index, task, ok := lookupJobInProject(st, who, id, spec)
		if !ok {
			refused = invalid("checkpoint.from: there is no job %q", clip(id))
			return
		}
		j := st.Job(job)
		switch {
		case who.accessTo(st, j) == seeJob:
			refused = seeJob.requireAccess(readJob, j)
		case j.Spec.GetCheckpoint() == nil:
			refused = invalid("checkpoint.from: job %d has no checkpoints", job)
		case (j.Spec.GetMultiNode() != nil) != (spec.GetMultiNode() != nil):
			refused = invalid("checkpoint.from: this job and job %d must both be multi-node jobs, or neither: their checkpoints cover all ranks together", job)
		case task && spec.GetMultiNode() != nil:
			refused = invalid("checkpoint.from: ranks save together: name the job, %d", job)
		case task && index >= j.Size:
			refused = invalid("checkpoint.from: job %d has %d tasks, there is no index %d", job, j.Size, index)
		case numbered && !task && j.Array:
			refused = invalid("checkpoint.from: job %d is an array, and each of its tasks has its own numbers: name one, as in %d:0@%s", job, job, number)
		}
		o.job, o.shared, o.size = job, task || !j.Array || j.Spec.GetMultiNode() != nil, j.Size
		if refused == nil {
			o.locate(st, j, index)
		}
		if c.From = formatID(job); task {
			c.From += fmt.Sprint(":", index)
		}
		if numbered {
			c.From += "@" + formatID(o.number)
		}
	})
	return o, cmp.Or(err, refused)
}

// checkRequestLimits rejects a job that names an unknown limit for its
// requests, since every request would be refused. The state cannot check this:
// it must accept entries from coordinators that did not check.
func (s *submitter) checkRequestLimits(ctx context.Context, spec *volleyv1.JobSpec) error {
	list := requestLimits(spec)
	if len(list) == 0 {
		return nil
	}
	var refused error
	err := s.engine.View(ctx, func(st *state.State) {
		refused = nil
		for _, u := range list {
			if refused = u.check(st.Limits().Get(u.name)); refused != nil {
				return
			}
		}
	})
	if err != nil {
		return toStatus(err)
	}
	return refused
}

// encryptSecrets encrypts the secrets of a job that is about to be journaled, and removes their
// values.
func (s *submitter) encryptSecrets(spec *volleyv1.JobSpec) error {
	if len(spec.GetSecrets()) > 0 && s.secrets == nil {
		return status.Error(codes.FailedPrecondition, "this coordinator cannot store secrets")
	}
	for _, v := range spec.GetSecrets() {
		sealed, err := s.secrets.Seal(v.GetName(), v.GetValue())
		if err != nil {
			return status.Error(codes.Internal, err.Error())
		}
		v.Value, v.Sealed = "", sealed
	}
	return nil
}

// maxRanked bounds the reused results in one range whose metric is recomputed.
const maxRanked = 4 << 20

// recomputeReusedMetrics computes the new job's metric for reused results from
// what their tasks reported, since the earlier job may have had another metric.
func (s *submitter) recomputeReusedMetrics(ctx context.Context, metric string, reuse []*journalv1.Reuse) error {
	if metric == "" {
		return nil
	}
	files := s.outputs.newReader()
	defer files.close()
	changed := make([]bool, len(reuse)) // some values differ from the earlier job's
	var list []state.Reported
	var of []int // for each element of list, its index in reuse
	for at, done := 0, uint64(0); at < len(reuse); {
		list, of = list[:0], of[:0]
		if err := s.engine.View(ctx, func(st *state.State) {
			for n := 0; n < blocksPerView && at < len(reuse); n++ {
				r := reuse[at]
				j := st.Job(r.GetFromJob()) // if nil, the submit reports the error
				if j == nil || r.GetCount() > maxRanked || done == r.GetCount() {
					at, done = at+1, 0
					continue
				}
				var next uint64
				list, next = j.AppendReported(list, sharding.Run{First: r.GetFromFirst() + done, Count: r.GetCount() - done}, metric)
				done = next - r.GetFromFirst()
				for len(of) < len(list) {
					of = append(of, at)
				}
			}
		}); err != nil {
			return err
		}
		for i := range list {
			c, r := &list[i], reuse[of[i]]
			v := c.Value
			if !c.OfMetric {
				var err error
				if c.Stored.Length > 0 {
					c.Output, err = files.read(ctx, c.Stored)
					if err != nil && !errors.Is(err, blob.ErrNotFound) { // a lost result is not ranked
						return err
					}
				}
				v = metricOf(c.Output, metric)
				changed[of[i]] = changed[of[i]] || v != c.Value && !(math.IsNaN(v) && math.IsNaN(c.Value))
			}
			if r.Metric == nil {
				r.Metric = slices.Repeat([]float64{math.NaN()}, int(r.GetCount()))
			}
			r.Metric[c.Index-r.GetFromFirst()] = v
		}
	}
	for i, r := range reuse {
		if !changed[i] {
			r.Metric = nil // unchanged
		}
	}
	return nil
}

// metricOf returns the named number in a task's reported results, or NaN.
func metricOf(output []byte, name string) float64 {
	// Skip parsing a long output that does not contain the name.
	if last := name[strings.LastIndexByte(name, '.')+1:]; len(output) > 1<<10 && !strings.ContainsFunc(last, func(r rune) bool { return r > '~' || r == '"' || r == '\\' }) && !bytes.Contains(output, []byte(last)) {
		return math.NaN()
	}
	o, _, err := results.Parse(output)
	if err != nil {
		return math.NaN()
	}
	v, ok, err := o.Metric(name)
	if !ok || err != nil {
		return math.NaN()
	}
	return v
}
