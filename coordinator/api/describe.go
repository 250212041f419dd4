// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/causes"
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/jobwarnings"
	"github.com/volley-batch/volley/coordinator/internal/livehistory"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/taskwaits"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/job/inputtree"
	"github.com/volley-batch/volley/internal/job/score"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobDescriber serves DescribeJobs.
type jobDescriber struct {
	live    *livehistory.Store
	engine  Engine
	workers Workers
	images  *dispatch.Images
	waits   *taskwaits.Registry
	points  *points.Cache
	outputs *jobresults.OutputStore
	logs    *logFetcher
	brief   *briefDescriber
	results *resultLister
	secrets *secret.Keeper // may be nil

	warnings warningReader
	ageLimit engine.AgeLimit
}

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
	if req.GetBrief() {
		return jd.brief.describe(ctx, req)
	}
	out := &volleyv1.DescribeJobsResponse{}
	var jobs []uint64
	var specs []*volleyv1.JobSpec
	var addedRecords [][]string
	var gainedUnits [][]*volleyv1.Unit
	running := map[*volleyv1.Child]leasedTask{}
	var places []attemptLocation // of the attempts of a single task
	var warnings *viewedWarnings // of a single job
	var stored jobresults.StoredOutputs
	mayLackRows := map[*volleyv1.RecordCounts][]state.RowChunk{}
	who := request.RightsOf(ctx)
	err := jd.engine.View(ctx, func(st *state.State) {
		var pools state.SpotPools
		if len(req.GetJobIds()) <= maxAdvised { // advice scans all nodes for each job
			pools = st.SpotPools(time.Now().UnixMilli())
		}
		ages := jd.ageLimit.Forecast(st)
		for _, id := range req.GetJobIds() {
			job, index, task, ok := request.LookupJob(st, who, id)
			if !ok {
				continue
			}
			j := st.Job(job)
			if task && (index >= j.Size || strings.Contains(id, "#") && j.MultiNode() == nil) {
				continue
			}
			d := &volleyv1.JobDetail{Job: presentJob(who.AccessTo(st, j), liveJob(st, j, jd.images, jd.waits, ages)), DependsOn: dependenciesOf(j), SpotAdvice: spotAdvice(st, j, pools)}
			if len(req.GetJobIds()) == 1 && !task {
				d.Job.Summary = state.SummarizeWithRemarks(st, j)
				warnings = jd.warnings.view(st, j, nil)
			}
			d.Job.Failure = causes.Finder{State: st, Caller: who, Secrets: jd.secrets, WalksAllTasks: len(req.GetJobIds()) == 1 && !task}.OfJob(j)
			if task || !j.Array && j.MultiNode() == nil {
				d.Child = st.Task(j, index)
				stored.Add(j, d.Child)
				runner := j
				if point := st.LivePointJob(j, index); point != nil {
					runner, index = point, d.Child.GetPointRank()
				}
				if l := st.Running(runner, index); l != nil {
					running[d.Child] = leasedTask{worker: l.Worker, ref: dispatch.TaskRef{Lease: l.ID, Index: index}}
				}
			}
			if req.GetWithPlaces() && who.AccessTo(st, j) >= request.ChangeJob {
				d.Place = jd.placeOfLast(locateAttempts(st, j, d.Child))
			}
			if d.Child != nil && len(req.GetJobIds()) == 1 && j.Spec.GetWorkdir() == "" && !d.Job.GetHidden() {
				places = locateAttempts(st, j, d.Child)
			}
			if m := j.Spec.GetSpace().GetMap(); d.Job.GetRecords().GetHasRows() && m.GetOnError() == volleyv1.OnError_ON_ERROR_UNSPECIFIED && !m.GetServe() {
				mayLackRows[d.Job.GetRecords()] = allRowChunks(j)
			}
			if req.GetWithSpec() {
				d.Spec = withoutSecrets(j.Spec)
			}
			if req.GetWithSpec() && req.GetWithSealedSecrets() && who.Owns(j) {
				d.Spec = inputtree.ShallowCopy(d.Spec)
				d.Spec.Secrets = j.Spec.GetSecrets()
			}
			if who.Owns(j) {
				d.S3Login = s3CredentialsOf(j.Spec).GetLogin()
			}
			if req.GetWithReused() {
				d.Reused, d.PointJobs = state.ReusedTasks(j), j.PointJobs()
			}
			out.Jobs = append(out.Jobs, d)
			jobs, specs = append(jobs, job), append(specs, j.Spec)
			addedRecords = append(addedRecords, j.AddedRecords())
			gainedUnits = append(gainedUnits, state.GainedUnits(j))
		}
	})
	if err != nil {
		return nil, request.ToStatus(err)
	}
	jd.outputs.Fill(ctx, stored)
	// The state does not tell rows from the errors that workers write. In a map that has asked for
	// nothing by record, errors alone must not turn the table of its tasks into one of records.
	for counts, chunks := range mayLackRows {
		counts.HasRows = containsRow(ctx, jd.outputs.Blobs, chunks)
	}
	for n, d := range out.Jobs {
		if t, ok := running[d.Child]; ok {
			d.Child.Saving = jd.workers.Task(t.worker, t.ref).Saving
			newLatestValues(jd.workers, jd.live, specs[n].GetMetric()).fill(d.Child, t)
		}
	}
	if len(out.Jobs) == 1 && out.Jobs[0].GetChild() != nil {
		jd.findWorkdirs(ctx, out.Jobs[0].Child, specs[0].GetWorkdir(), places)
	}
	for n, d := range out.Jobs {
		if d.Job.GetHidden() {
			out.Jobs[n] = redact(d)
			continue
		}
		d.Spec = inputtree.ForResponse(d.Spec)
		isOneWholeJob := len(out.Jobs) == 1 && d.Child == nil
		if isOneWholeJob && score.IsPerValue(specs[n].GetMetric()) {
			d.Job.BestPerValue, _ = readBestPerValue(ctx, jd.results, jobs[n]) // it fails if the job was deleted meanwhile
		}
		if warnings != nil {
			d.Job.Warnings, d.Job.FoundKinds = jd.warnings.complete(ctx, warnings)
		}
		mask := maskOfSpec(jd.secrets, specs[n])
		mask.maskJob(d.Job)
		mask.maskTasks(d.Child)
		if d.Child == nil || specs[n].GetSpace() == nil {
			continue
		}
		if p, err := jd.points.Get(jobs[n], specs[n]); err == nil {
			_ = p.OpenData(ctx, jd.outputs.Blobs) // without it the task has no parameters
			p.SetAdded(addedRecords[n])
			p.SetGainedUnits(gainedUnits[n], d.GetJob().GetSize())
			d.Child.Params = p.ParamsOf(d.Child)
			p.Close()
		}
	}
	// Specs and results may be megabytes each. An error that says what to do is
	// better than a response that the transport aborts.
	if size := proto.Size(out); size > maxResponseBytes {
		return nil, status.Errorf(codes.ResourceExhausted, "the response for %d job_ids has %d MiB, at most %d MiB can be sent: ask for fewer, or without with_spec",
			len(req.GetJobIds()), size>>20, maxResponseBytes>>20)
	}
	return out, nil
}

// liveJob is j.Proto with what only the sessions of workers and the engine know.
func liveJob(st *state.State, j *state.Job, images *dispatch.Images, waits *taskwaits.Registry, ages *engine.AgeForecast) *volleyv1.Job {
	p := j.Proto()
	p.ImageWait, p.Waits = images.Wait(st, j), waits.OfJob(st, j, nil)
	p.Silence = waits.Silences.DescribeUnusual(st, j)
	p.Summary = state.Summarize(st, j)
	fillCheapWarnings(p, jobwarnings.Collector{State: st, Waits: waits}, j)
	state.AddStepsToBill(st, j, p)
	p.AgesAt = ages.AgesAt(j)
	p.Successor = findSuccessor(st, j)
	return p
}

// allRowChunks returns the rows of a map, and those that it has from earlier jobs.
func allRowChunks(j *state.Job) []state.RowChunk {
	chunks := j.RowChunks()
	for _, e := range j.EarlierRows() {
		for _, digest := range e.GetBlobs() {
			chunks = append(chunks, state.RowChunk{Digest: string(digest)})
		}
	}
	return chunks
}

// containsRow reports whether the chunks have a row, and not only errors and records without one. It reads
// up to the first row. What cannot be read counts as a row, so that listing the records reports the cause.
func containsRow(ctx context.Context, blobs dataset.Blobs, chunks []state.RowChunk) bool {
	found := errors.New("found a row")
	return jobresults.EachRow(ctx, blobs, chunks, func(e rows.Entry) error {
		if !e.Failed && len(e.Text) > 0 {
			return found
		}
		return nil
	}) != nil
}

// maxResponseBytes bounds one message, safely below the transport's limit.
const maxResponseBytes = 60 << 20

func dependenciesOf(j *state.Job) []*volleyv1.Dependency {
	return dependenciesWithIDs(j.Spec, j.Depends())
}

// dependenciesWithIDs returns the dependencies of a spec as they were resolved.
func dependenciesWithIDs(spec *volleyv1.JobSpec, resolved []*journalv1.Depend) []*volleyv1.Dependency {
	var out []*volleyv1.Dependency
	for n, d := range resolved {
		dep := &volleyv1.Dependency{Type: d.GetType(), GivesRecords: n < len(spec.GetDependsOn()) && spec.GetDependsOn()[n].GetGivesRecords()}
		switch {
		case d.GetJob() == 0:
		case d.Index != nil:
			dep.JobId = fmt.Sprintf("%d:%d", d.GetJob(), indexInDependency(spec, n, d.GetIndex()))
		default:
			dep.JobId = request.FormatID(d.GetJob())
		}
		out = append(out, dep)
	}
	return out
}

// indexInDependency returns the index of the task at the position that dependency n names. It is read from the spec,
// because the other job may be gone.
func indexInDependency(spec *volleyv1.JobSpec, n int, position uint64) uint64 {
	if n >= len(spec.GetDependsOn()) {
		return position
	}
	_, written, _ := strings.Cut(spec.GetDependsOn()[n].GetJobId(), ":")
	if index, err := strconv.ParseUint(written, 10, 64); err == nil {
		return index
	}
	return position
}

const (
	// workdirTimeout is how long a worker has to report the working directory of
	// an attempt.
	workdirTimeout = 2 * time.Second
	// maxWorkdirs is the number of most recent attempts whose directory is looked
	// up.
	maxWorkdirs = 20
)

// locateAttempts returns where each attempt of a task ran, in order.
func locateAttempts(st *state.State, j *state.Job, c *volleyv1.Child) []attemptLocation {
	position := j.PositionOf(c.GetIndex())
	source, ran := j.RanBy(position)
	places := make([]attemptLocation, len(c.GetAttempts()))
	for i, a := range c.GetAttempts() {
		at := &places[i]
		var ok bool
		at.worker, at.attempt, ok = j.AttemptNode(position, a.GetAttempt())
		if ok {
			w := st.Worker(at.worker)
			at.job = j.ID
			at.index = position
			at.node = w.NodeID()
			at.name = w.Name()
			at.login, at.isLaunched = w.Hello.GetLogin(), w.IsLaunched()
		}
		if c.GetReusedFrom() != "" && ran {
			at.job, at.index = source.Job, source.Index // the files of a reused result are with the task that produced it
		}
		if rank, ok := st.PointRank(j, position); ok {
			at.job, at.index = rank.Job, rank.Index
		}
	}
	return places
}

// placeOfLast returns where the last of a task's attempts is, or nil.
func (jd *jobDescriber) placeOfLast(attempts []attemptLocation) *volleyv1.TaskPlace {
	if len(attempts) == 0 || attempts[len(attempts)-1].attempt == 0 {
		return nil
	}
	at := attempts[len(attempts)-1]
	connected, _ := jd.workers.LastHeard(at.worker)
	return &volleyv1.TaskPlace{Job: at.job, Index: at.index, Attempt: at.attempt, NodeId: at.node, Node: at.name, Connected: connected, Login: at.login}
}

// findWorkdirs asks the nodes for the working directories of a task's attempts.
// If the job has a workdir, shared, all attempts ran there.
func (jd *jobDescriber) findWorkdirs(ctx context.Context, c *volleyv1.Child, shared string, places []attemptLocation) {
	var wg sync.WaitGroup
	for i, a := range c.GetAttempts() {
		switch {
		case shared != "":
			a.Workdir = shared
		case i >= len(places) || places[i].attempt == 0 || i < len(c.GetAttempts())-maxWorkdirs:
		default:
			wg.Go(func() { jd.findWorkdir(ctx, a, places[i]) })
		}
	}
	wg.Wait()
	if n := len(c.GetAttempts()); n > 0 {
		c.Workdir = c.Attempts[n-1].GetWorkdir()
	}
}

func (jd *jobDescriber) findWorkdir(ctx context.Context, a *volleyv1.Attempt, at attemptLocation) {
	_, err := jd.logs.readLogWithin(ctx, at.worker, &volleyv1.LogRequest{Job: at.job, Index: at.index, Attempt: at.attempt, Workdir: true}, workdirTimeout, func(b []byte) error {
		a.Workdir += string(b)
		return nil
	})
	switch {
	case err == nil && a.Workdir == "":
		a.NoWorkdir = "it left no files"
	case err != nil && at.login != nil:
		a.NoWorkdir = "any that it left are on " + cmp.Or(at.login.GetSshHost(), "the login node") + ": `volley get --left` fetches them"
	case status.Code(err) == codes.FailedPrecondition && at.isLaunched:
		a.NoWorkdir = "node " + at.name + " is not connected, and its files end with it"
	case status.Code(err) == codes.FailedPrecondition:
		a.NoWorkdir = "node " + at.name + " is not connected"
	case err != nil:
		a.NoWorkdir = "node " + at.name + " did not respond"
	}
}

// withoutSecrets returns the spec for responses: its secrets have names only.
func withoutSecrets(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	if len(secretsOf(spec)) == 0 {
		return spec
	}
	out := inputtree.ShallowCopy(spec) // not a clone: a spec may have a manifest of megabytes
	out.Secrets = nil
	if spec.GetFlow() != nil {
		out.Flow = inputtree.Clone(&volleyv1.JobSpec{Flow: spec.GetFlow()}).GetFlow()
	}
	for _, step := range out.GetFlow().GetSteps() {
		step.Spec = withoutSecrets(step.GetSpec())
	}
	for _, v := range spec.GetSecrets() {
		out.Secrets = append(out.Secrets, &volleyv1.Secret{Name: v.GetName()})
	}
	return out
}
