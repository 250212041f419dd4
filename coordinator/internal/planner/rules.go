// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// sourceCase is one of the caller's earlier jobs with the name or some trials of the new one.
type sourceCase struct {
	now     *volleyv1.JobSpec
	id      uint64
	earlier *volleyv1.JobSpec
	// isOfOtherRun says that the new job takes only the results of its own run of a schedule, and this job is of none or another.
	isOfOtherRun bool
	// precedesFreshRun says that it is older than comparison.freshRun.
	precedesFreshRun bool
	// sharesTrials says that it has run a command that the new job would run too.
	sharesTrials bool
}

// sourceRules say whether such a job is compared with the new one at all.
var sourceRules = reuse.Rules[sourceCase, bool]{
	// A flow has no tasks of its own. Its steps are jobs with other names.
	{Name: "flow", When: func(c sourceCase) bool { return c.earlier.GetFlow() != nil }, Then: false},
	// What `ffmpeg … {stem}.mp3` has done must not be kept for `ffmpeg … {stem}.ogg`.
	{Name: "other-line", When: func(c sourceCase) bool { return !c.sharesTrials && provenance.AreOtherLines(c.now, c.earlier) }, Then: false},
	// The rows of a map that grows mean something else than those of one that does not.
	{Name: "other-kind-of-map", When: func(c sourceCase) bool { return grows(c.earlier) != grows(c.now) }, Then: false},
	// Records that belong to a day are not those of another day, however equal they look.
	{Name: "records-of-other-day", When: func(c sourceCase) bool { return reuse.HasOtherDaysRecords(c.now, c.earlier) }, Then: false},
	// Each run of a schedule starts anew, and only its later attempts continue it.
	{Name: "other-run-of-schedule", When: func(c sourceCase) bool { return c.isOfOtherRun }, Then: false},
	// The --fresh of a run holds for the jobs that its tasks submit. They still share the results that they make.
	{Name: "before-fresh-outer-run", When: func(c sourceCase) bool { return c.precedesFreshRun }, Then: false},
	// A step begins a new series when what it follows has run again, and takes only the results of that series.
	{Name: "other-series", When: sourceCase.isOfOtherSeries, Then: false},
	// Package reuse judges all others.
	{Name: "comparable-job", Then: true},
}

func (c sourceCase) isOfOtherSeries() bool {
	series := c.now.GetStepOf().GetSeries()
	return series != 0 && series != c.id && series != c.earlier.GetStepOf().GetSeries()
}

type projectCase struct {
	now, earlier *volleyv1.JobSpec
	// sharesProject is as in earlierJob.
	sharesProject bool
	// programs returns the identities of the new job: as it is, and where its environments were made.
	programs func() []sharding.ID
}

// projectRules say whether an earlier job is of the new one's project. Two projects may well have a job called train.
var projectRules = reuse.Rules[projectCase, bool]{
	// An older client does not say what its project is.
	{Name: "new-job-without-project", When: func(c projectCase) bool { return len(c.now.GetProvenance().GetProject()) == 0 }, Then: true},
	// It is the same folder, which may have been moved, a clone of it, or a task's copy of it.
	{Name: "same-project", When: func(c projectCase) bool { return c.sharesProject }, Then: true},
	// Both clients have said what their projects are.
	{Name: "other-project", When: func(c projectCase) bool { return len(c.earlier.GetProvenance().GetProject()) > 0 }, Then: false},
	// The job of an older client, from another folder, counts if nothing else differs.
	{Name: "same-program-elsewhere", When: func(c projectCase) bool { return slices.Contains(c.programs(), sharding.JobIdentity(c.earlier)) }, Then: true},
	// Otherwise nothing ties it to the project.
	{Name: "other-program-elsewhere", Then: false},
}

// newestJobCase has the earlier jobs of the project, the newest first.
type newestJobCase struct {
	now  *comparison
	jobs []*earlierJob
}

// newestJobRules say whether no older job needs to be judged if the results of the newest count.
var newestJobRules = reuse.Rules[newestJobCase, bool]{
	// --accept names older jobs too, and the job of an older client is judged by those before it.
	{Name: "verdict-needs-older-jobs", When: newestJobCase.needsOlderVerdicts, Then: false},
	// The user is told of a live job, however old it is.
	{Name: "some-job-is-live", When: func(c newestJobCase) bool {
		return slices.ContainsFunc(c.jobs, func(j *earlierJob) bool { return j.Live })
	}, Then: false},
	// Records, and the points that a search draws, are matched one by one.
	{Name: "matched-one-by-one", When: func(c newestJobCase) bool {
		return c.now.Spec.GetSpace().GetMap() != nil || sharding.IsAdaptive(c.now.Spec)
	}, Then: false},
	// An older job may have the points that it lacks.
	{Name: "newest-has-other-tasks", When: newestJobCase.hasOtherTasks, Then: false},
	// The same holds for tasks that have failed, or whose results are in doubt.
	{Name: "newest-lacks-results", When: newestJobCase.lacksResults, Then: false},
	// Results are taken from the newest job that has them.
	{Name: "newest-has-all-results", Then: true},
}

func (c newestJobCase) needsOlderVerdicts() bool {
	return c.now.Spec.GetProvenance().GetAccept() || c.jobs[0].Spec.GetProvenance() == nil
}

func (c newestJobCase) hasOtherTasks() bool {
	j := c.jobs[0]
	hasOtherSpace := j.Size != c.now.Size() || !proto.Equal(j.Spec.GetSpace(), c.now.Spec.GetSpace())
	return hasOtherSpace || j.matcher != nil || !sharding.HaveSameIndexes(j.Spec, c.now.Spec)
}

func (c newestJobCase) lacksResults() bool {
	j := c.jobs[0]
	isInDoubt := j.Foreign || j.InputsChanged || j.OtherStopRule
	return isInDoubt || !j.Succeeded || j.counts.GetSucceeded() < j.Size
}

// joinCase is the newest earlier job that is still live.
type joinCase struct {
	now  *comparison
	live *earlierJob
}

// joinRules say whether that job does all the work of the new one, so that a run may wait for it instead.
var joinRules = reuse.Rules[joinCase, bool]{
	// It ends with the task or the command that has submitted it, and delivers its files to another folder.
	{Name: "live-job-of-other-copy", When: func(c joinCase) bool { return provenance.InDifferentCopies(c.live.Spec, c.now.Spec) }, Then: false},
	// It only shares trials with the new job, whose name would find no results afterwards.
	{Name: "live-job-is-written-otherwise", When: func(c joinCase) bool { return c.live.matcher != nil || c.now.hasOtherName(c.live) }, Then: false},
	// Its results do not count, or those of some tasks or nodes do not.
	{Name: "live-job-is-stale", When: joinCase.isStale, Then: false},
	// Its unfinished tasks may yet read a file that has changed.
	{Name: "live-job-may-differ", When: func(c joinCase) bool { return c.live.verdict.MayYetDiffer }, Then: false},
	// Its tasks wait for other results, or get other files from other jobs.
	{Name: "live-job-has-other-upstream", When: joinCase.hasOtherUpstream, Then: false},
	// It stops other tasks early.
	{Name: "live-job-stops-otherwise", When: func(c joinCase) bool { return c.live.OtherStopRule }, Then: false},
	// It writes another table, finds another metric, or keeps fewer outputs.
	{Name: "live-job-keeps-other-results", When: joinCase.keepsOtherResults, Then: false},
	// It has other points or records.
	{Name: "live-job-has-other-tasks", When: joinCase.hasOtherTasks, Then: false},
	// Whatever else differs, such as resources, changes no result.
	{Name: "same-work", Then: true},
}

func (c joinCase) isStale() bool {
	v := c.live.verdict
	return !v.Same || len(v.Stale) > 0 || v.NodeChange != ""
}

func (c joinCase) hasOtherUpstream() bool {
	return !c.live.hasPairsOf(c.now) || !proto.Equal(c.live.Spec.GetJobInputs(), c.now.Spec.GetJobInputs())
}

func (c joinCase) keepsOtherResults() bool {
	now := c.now.Spec
	live := c.live.Spec
	hasOtherTable := !WriteSameTable(live, now) || live.GetResults().GetAdds() != now.GetResults().GetAdds()
	if now.GetKeepsWritten() && !live.GetKeepsWritten() {
		return true
	}
	return hasOtherTable || reuse.HasOtherPattern(now, live) || reuse.AddsOutputs(now, live)
}

func (c joinCase) hasOtherTasks() bool {
	hasOtherSize := c.live.Size != c.now.Size() && c.now.Set == nil // the tasks of a map over data are formed anew
	if points.DataOf(c.live.Spec).GetUnits() != nil || points.DataOf(c.now.Spec).GetUnits() != nil {
		return !haveSameUnits(c.live.Spec, c.now.Spec)
	}
	return hasOtherSize || !proto.Equal(submittedSpace(c.live.Spec), submittedSpace(c.now.Spec))
}
