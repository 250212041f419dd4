// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/spelling"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// factsOf copies what package reuse needs of a job.
func factsOf(st *state.State, j *state.Job) *reuse.Job {
	counts := j.Counts()
	facts := &reuse.Job{
		ID: j.ID, Spec: j.Spec, Size: j.Size, Created: j.Created, Succeeded: j.HasAllResults(), KeptDone: j.KeptDone,
		HasResults: counts.GetSucceeded() > 0 || j.RecordCounts().GetDone() > 0, Reuses: counts.GetSkipped() > 0 || j.RecordCounts().GetReused() > 0,
	}
	facts.Started, facts.Stopped = timesOf(j)
	facts.Reads, facts.IsLive = state.ReadsOf(j), j.Live()
	facts.NodeFacts = state.NodeFactsOf(j)
	facts.LoginVariables = state.NamedLoginVariablesOf(j)
	if j.Live() && j.Spec.GetProvenance().GetNodeCheck() != nil {
		facts.Setups = state.SetupsFor(st, j.Spec)
	}
	recorded := j.Spec.GetProvenance().GetUpstream()
	for _, d := range j.Depends() {
		if d.GetJob() == 0 {
			continue
		}
		dependency := describeDependency(st, d.GetJob(), d.Index, d.GetType())
		if n := len(facts.Dependencies); n < len(recorded) && len(recorded[n].GetDigest()) > 0 && !grows(dependency.Spec) { // it may have grown since the submit
			dependency.Digest = recorded[n].GetDigest()
		} else if dependency.Spec != nil {
			dependency.Digest, _ = identifyResults(st, d.GetJob(), d.Index, dependency.PairsTasks)
		}
		facts.Dependencies = append(facts.Dependencies, dependency)
	}
	return facts
}

// maxDependents bounds the dependents that one comparison looks at.
const maxDependents = 256

// addDependents gives jobs their dependents, as long as there is room. The newest come first.
func addDependents(st *state.State, who request.Caller, jobs []*reuse.Job) {
	room := maxDependents
	for _, facts := range jobs {
		seen := map[uint64]bool{}
		for open := slices.Clone(st.Job(facts.ID).Dependents()); len(open) > 0 && room > 0; room-- {
			j := st.Job(open[len(open)-1])
			if open = open[:len(open)-1]; j != nil && !seen[j.ID] && who.Owns(j) {
				seen[j.ID], open = true, append(open, j.Dependents()...)
				facts.Dependents = append(facts.Dependents, factsOf(st, j))
			}
		}
	}
}

// timesOf returns when a job started and stopped, or reuse.Never.
func timesOf(j *state.Job) (started, stopped int64) {
	if stopped = reuse.Never; j.Terminal() {
		stopped = j.Stopped
	}
	return cmp.Or(j.Started, reuse.Never), stopped
}

// newJobFacts is factsOf for a job that is not submitted yet. It records the results of its dependencies in
// its provenance, and resets the other fields that only the coordinator sets.
func newJobFacts(st *state.State, who request.Caller, spec *volleyv1.JobSpec) *reuse.Job {
	facts := &reuse.Job{Spec: spec, Setups: state.SetupsFor(st, spec)}
	var upstream []*volleyv1.Upstream
	for n, d := range spec.GetDependsOn() {
		job, index, isTask, ok := request.LookupJobInProject(st, who, d.GetJobId(), spec)
		if !ok || d.GetJobId() == "" {
			continue // a submit is refused, unless it is SEQUENTIAL
		}
		var task *uint64
		if isTask {
			task = &index
		}
		dependency := describeDependency(st, job, task, d.GetType())
		dependency.Digest, dependency.CompleteAt = identifyResults(st, job, task, dependency.PairsTasks)
		acceptsFailure := d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_ENDED || state.IsNewerDependencyType(d.GetType())
		if acceptsFailure && dependency.CompleteAt == reuse.Never {
			dependency.CompleteAt = dependency.Stopped // its failure is a result too
		}
		recorded := &volleyv1.Upstream{Digest: dependency.Digest, Pending: dependency.CompleteAt == reuse.Never}
		if st.Job(job).IsDeferred() { // what it will reuse is not known yet
			recorded.Digest = nil
		}
		dependency.GivesOnlyFiles = jobspec.GivesOnlyFiles(spec, n)
		dependency.GivesPoints = d.GetGivesRecords() && spec.GetSpace().GetSweep() != nil
		dependency.MadeRecords = !recorded.GetPending() && (d.GetGivesRecords() || hasWrittenRecords(st, st.Job(job), spec))
		facts.Dependencies, upstream = append(facts.Dependencies, dependency), append(upstream, recorded)
	}
	if p := spec.GetProvenance(); p != nil {
		p.Upstream, p.Outputs, p.AcceptedJobs = upstream, nil, nil
	}
	return facts
}

// jobsForOutputs is how many earlier jobs tell a job without reuse what its outputs are.
const jobsForOutputs = 16

// CompleteProvenance sets what the coordinator records of a job that reuses nothing, for later jobs that may.
func CompleteProvenance(ctx context.Context, eng request.Engine, spec *volleyv1.JobSpec) error {
	p := spec.GetProvenance()
	if p == nil {
		return nil
	}
	if p.Upstream, p.Outputs, p.AcceptedJobs = nil, nil, nil; len(p.GetWatched()) == 0 && len(spec.GetDependsOn()) == 0 {
		return nil
	}
	who := request.RightsOf(ctx)
	var now *reuse.Job
	var earlier []*reuse.Job
	if err := eng.View(ctx, func(st *state.State) {
		now = newJobFacts(st, who, spec)
		named := st.JobsNamed(spec.GetName())
		for _, id := range slices.Backward(named[max(0, len(named)-recentJobs):]) {
			if j := st.Job(id); len(earlier) < jobsForOutputs && j.Spec.GetDeferred() == nil && who.Owns(j) && provenance.SameProject(j.Spec, spec) {
				earlier = append(earlier, factsOf(st, j))
			}
		}
		addDependents(st, who, earlier)
		addOtherSteps(st, who, now, earlier)
	}); err != nil {
		return err
	}
	p.Outputs = reuse.FindOutputs(now, earlier)
	markWrittenByDependencies(now)
	return nil
}

// markWrittenByDependencies tells workers which files of a new job are expected to change before it starts.
// It comes after all comparisons, to which MayWrite means the job's own writing.
func markWrittenByDependencies(now *reuse.Job) {
	for _, w := range now.Spec.GetProvenance().GetWatched() {
		w.MayWrite = w.GetMayWrite() || w.FileSize != nil && !w.GetCopied() && now.MayBeWrittenByDependency(w.GetPath())
	}
}

// judgeEarlierJobs returns those jobs of a name that are of the new job's project and may matter, each with its verdict.
func judgeEarlierJobs(now *comparison, jobs []*earlierJob, out *plan) []*earlierJob {
	p := now.Spec.GetProvenance()
	newest := jobs[0] // those of other names are all of the project
	jobs = jobsOfProject(now, jobs)
	if len(jobs) == 0 {
		out.response.Warnings = append(out.response.Warnings, finding.NameOfOtherProject.New(newest.Spec.GetSubmitDir(), fmt.Sprintf(
			"job %d of this name is of another project, in %s", newest.ID, newest.Spec.GetSubmitDir())))
		return nil
	}
	now.isRenamed = p.GetByContent() && !slices.ContainsFunc(jobs, func(j *earlierJob) bool { return !now.hasOtherName(j) })
	facts := make([]*reuse.Job, len(jobs))
	now.earlier = make(map[uint64]*earlierJob, len(jobs))
	for i, j := range jobs {
		facts[i], now.earlier[j.ID] = j.facts, j
	}
	if p != nil {
		p.Outputs = reuse.FindOutputs(now.facts, facts)
		out.response.Outputs = p.GetOutputs()
	}
	verdicts := judgeNewest(now, jobs, facts)
	if verdicts == nil {
		verdicts = judgeAll(now, jobs, facts, out)
	}
	jobs = jobs[:len(verdicts)]
	if p.GetNodeCheck() != nil {
		p.NodeCheck.Inherited = reuse.InheritNodeFacts(facts, verdicts)
	}
	if p.GetTracking() != nil {
		p.Tracking.Inherited = reuse.InheritReads(now.facts, facts[:len(jobs)], verdicts)
	}
	for i, j := range jobs {
		j.takeVerdict(now, verdicts[i])
	}
	// What differs in a job of another name was no edit of this one.
	isOtherVersion := func(j *earlierJob) bool { return !now.follows(j) && !j.verdict.Same }
	for _, j := range jobs {
		if isOtherVersion(j) {
			now.otherVersions = append(now.otherVersions, j)
		}
	}
	jobs = slices.DeleteFunc(jobs, isOtherVersion)
	if len(jobs) == 0 {
		return nil
	}
	askForProbe(out.response, now, jobs)
	out.response.Warnings = slices.Concat(out.response.Warnings, jobs[0].verdict.Warnings)
	if jobs[0].verdict.Same {
		out.response.Warnings = append(out.response.Warnings, reuse.OutputHints(now.facts, facts)...)
	}
	return jobs
}

// judgeNewest returns the verdict on the newest job if that has every result, as after most runs, and otherwise nil.
// The older jobs then have nothing to add, however many there are.
func judgeNewest(now *comparison, jobs []*earlierJob, facts []*reuse.Job) []reuse.Verdict {
	if !newestJobRules.Decide(newestJobCase{now, jobs}).Then {
		return nil
	}
	if v := reuse.CompareNewest(now.facts, facts); v.IsBeyondDoubt() {
		return []reuse.Verdict{v}
	}
	return nil
}

// judgeAll returns a verdict for each job, and carries out --accept.
func judgeAll(now *comparison, jobs []*earlierJob, facts []*reuse.Job, out *plan) []reuse.Verdict {
	p := now.Spec.GetProvenance()
	verdicts := reuse.Compare(now.facts, facts)
	if !p.GetAccept() {
		return verdicts
	}
	if slices.ContainsFunc(p.GetUpstream(), (*volleyv1.Upstream).GetPending) {
		out.response.Warnings = append(out.response.Warnings, finding.AcceptIgnored.New("", spelling.For(now.Spec).Option(spelling.Accept)+" is ignored: a job that this one depends on has not succeeded yet"))
		return verdicts
	}
	var ownFacts []*reuse.Job // two jobs with one command may be meant to differ in their files
	var ownVerdicts []reuse.Verdict
	for i, j := range jobs {
		if now.follows(j) {
			ownFacts = append(ownFacts, facts[i])
			ownVerdicts = append(ownVerdicts, verdicts[i])
		}
	}
	p.AcceptedJobs = reuse.JobsToAccept(ownFacts, ownVerdicts, func(j *reuse.Job) bool {
		return now.earlier[j.ID].InputsChanged || !now.earlier[j.ID].hasPairsOf(now) || !now.earlier[j.ID].sharesProject
	})
	if len(p.GetAcceptedJobs()) == 0 {
		return verdicts
	}
	i := slices.IndexFunc(jobs, func(j *earlierJob) bool { return j.ID == p.GetAcceptedJobs()[0] })
	jobs[i].verdict = verdicts[i]
	changes := differences(now.Spec, jobs[i], true)
	for _, stale := range verdicts[i].Stale {
		changes = append(changes, stale.Reason)
	}
	out.response.Reasons = append(out.response.Reasons, "accepted: "+cmp.Or(firstReasons(changes), fmt.Sprintf("the results of job %d", jobs[i].ID)))
	return reuse.Compare(now.facts, facts)
}

// jobsOfProject leaves out the jobs of other projects. --accept takes the newest job if the project has none.
func jobsOfProject(now *comparison, jobs []*earlierJob) []*earlierJob {
	programs := sync.OnceValue(func() []sharding.ID {
		return []sharding.ID{sharding.JobIdentity(now.Spec), reuse.IdentityBeforeMove(now.Spec)}
	})
	own := slices.DeleteFunc(slices.Clone(jobs), func(j *earlierJob) bool {
		return !projectRules.Decide(projectCase{now.Spec, j.Spec, j.sharesProject, programs}).Then
	})
	if len(own) == 0 && now.Spec.GetProvenance().GetAccept() {
		return jobs[:1]
	}
	return own
}
