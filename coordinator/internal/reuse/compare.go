// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"slices"

	"github.com/volley-batch/volley/internal/job/ownfiles"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Verdict says what the results of an earlier job are worth to a new one.
type Verdict struct {
	// Same says that the results count, but for those in Stale.
	Same bool
	// Changes say for users which paths and dependencies differ, and NewInputs which inputs the job lacked.
	Changes, NewInputs []string
	// ChangedPaths are the inputs and watched paths that Changes and Stale tell of.
	ChangedPaths []string
	// Stale has the changes that concern only some tasks of the new job.
	Stale []StaleTasks
	// OwnResultsOnly says that the results which the job has reused come from another state than its own.
	OwnResultsOnly bool
	// WroteOutputs says that the job was the last to write to an output of the new one.
	WroteOutputs bool
	// Accepted says that the user has declared the job's differences to be of no account.
	Accepted bool
	// MayYetDiffer says that the job has not ended, and its other tasks may read a file that has changed.
	MayYetDiffer bool
	// Warnings say for users which changes were in doubt.
	Warnings []*volleyv1.Finding
	// NodeChange says for users why results do not count that come from some or all of the job's nodes.
	// StaleWorkers has the numbers of those nodes, unless they are all.
	NodeChange   string
	StaleWorkers map[uint32]bool
	// LoginChange is the one of Changes, if any, that is about the variables of a login.
	LoginChange string
	// UpstreamChanges are those of Changes that are about what other jobs have left.
	UpstreamChanges []string
	// HiddenChanges are those of Changes that say that a file such as .gitkeep is no longer an input.
	HiddenChanges []string
	// NeedsProbe names something that the results depend on, and that only a node can look at.
	NeedsProbe string

	validFacts []*volleyv1.NodeFact
	// assumptions become Warnings if results count because of them.
	assumptions []*volleyv1.Finding
}

func (v *Verdict) keepsAllResults() bool { return v.Same && len(v.Stale) == 0 && !v.OwnResultsOnly }

// IsBeyondDoubt reports whether all results of the job count, and no node has to be asked.
func (v *Verdict) IsBeyondDoubt() bool {
	return v.keepsAllResults() && v.NodeChange == "" && v.NeedsProbe == ""
}

// StaleTasks are tasks of the new job that cannot have a job's results.
type StaleTasks struct {
	Tasks  *sharding.Set
	Reason string
	// IsNewPath says that no task of the earlier job has named the path in question.
	IsNewPath bool
}

// Compare judges the earlier jobs of a new one's name and project, the newest first. The new job's
// provenance must have its outputs and accepted jobs.
func Compare(now *Job, earlier []*Job) []Verdict {
	c := newComparer(now, earlier, earlier)
	verdicts := make([]Verdict, len(earlier))
	for i, j := range earlier {
		verdicts[i] = c.judge(j)
	}
	c.doubtUnrecordedReuse(verdicts)
	markOverwritten(now, earlier, verdicts)
	return verdicts
}

// CompareNewest is Compare for the first of the earlier jobs alone, which must have a provenance. The others only
// explain who has changed a path.
func CompareNewest(now *Job, earlier []*Job) Verdict {
	verdicts := make([]Verdict, len(earlier))
	verdicts[0] = newComparer(now, earlier, earlier[:1]).judge(earlier[0])
	markOverwritten(now, earlier, verdicts)
	return verdicts[0]
}

// comparer applies the rules to each earlier job in turn, and remembers what the newer ones tell about the older.
type comparer struct {
	now     *Job
	earlier []*Job
	// command is the commandIdentity of the new job.
	command sharding.ID
	// watched are the names of the new job's watched paths, sorted.
	watched []string
	own     ownfiles.Set // of the new job and those that are judged
	// leftOut caches isLeftOut.
	leftOut map[string]bool

	histories map[string]history // by path
	packages  packageHistory
	nodes     *nodeJudge
	// acceptedAs has the verdicts on the jobs whose results count like those of a newer one, by their ids.
	acceptedAs map[uint64]Verdict
}

// newComparer prepares to judge some of the earlier jobs.
func newComparer(now *Job, earlier, judged []*Job) *comparer {
	relateJobs(now, earlier)
	c := &comparer{
		now: now, earlier: earlier, command: commandIdentity(now.Spec, now.Spec), own: findOwnFiles(now, judged), packages: newPackageHistory(now),
		leftOut: map[string]bool{}, histories: map[string]history{}, acceptedAs: map[uint64]Verdict{},
	}
	for _, w := range now.Spec.GetProvenance().GetWatched() {
		c.watched = append(c.watched, w.GetPath())
	}
	slices.Sort(c.watched)
	c.watched = slices.Compact(c.watched)
	for _, id := range now.Spec.GetProvenance().GetAcceptedJobs() {
		c.acceptedAs[id] = Verdict{Same: true}
	}
	c.nodes = newNodeJudge(c)
	return c
}

// findOwnFiles looks at the new job, and at those inputs of the others that it lacks.
func findOwnFiles(now *Job, earlier []*Job) ownfiles.Set {
	finder := ownfiles.NewFinder(now.Spec)
	for _, j := range earlier {
		for _, change := range now.diffFrom(j).Changes {
			finder.AddInput(change.Was)
		}
		finder.AddUsedInPlace(j.Spec)
	}
	return finder.Set()
}

// judge must be called with each earlier job in turn.
func (c *comparer) judge(j *Job) (v Verdict) {
	p := newPair(c, j)
	v.assumptions = c.packages.completePackages(p)
	compareNamedPaths(p, &v)
	compareGoneOutputs(p, &v)
	if !p.acceptsEdits() {
		compareFormerPaths(p, &v)
		compareExtraFiles(p, &v)
		compareUsedInPlace(p, &v)
	}
	compareSettings(p, &v)
	c.nodes.compareNodes(j, &v)
	if v.Same && j.HasResults {
		v.Warnings = slices.Concat(v.Warnings, v.assumptions, warnOfPackageData(p))
	}
	v = decide(c.now, overrideRules, p)(p, v)
	for _, id := range j.Spec.GetProvenance().GetAcceptedJobs() {
		if !c.acceptedAs[id].Same {
			c.acceptedAs[id] = v
		}
	}
	return v
}

// isLeftOut reports whether a path never counts.
func (c *comparer) isLeftOut(path string) bool {
	isLeftOut, isKnown := c.leftOut[path]
	if !isKnown {
		isLeftOut = decide(c.now, leftOutRules, leftOutCase{c, path})
		c.leftOut[path] = isLeftOut
	}
	return isLeftOut
}

// doubtUnrecordedReuse is for the jobs of clients without provenance, which may have reused what was stale even then.
// The jobs that they took it from are judged by themselves.
func (c *comparer) doubtUnrecordedReuse(verdicts []Verdict) {
	olderDiffers := false
	for i, j := range slices.Backward(c.earlier) {
		v := &verdicts[i]
		if j.Spec.GetProvenance() != nil || v.Accepted {
			continue
		}
		if olderDiffers && j.Reuses {
			v.OwnResultsOnly = true
		}
		olderDiffers = olderDiffers || decide(c.now, unnoticedChangeRules, unrecordedCase{newPair(c, j), v})
	}
}
