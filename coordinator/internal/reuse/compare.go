// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"bytes"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/volley-batch/volley/internal/job/ownfiles"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Verdict says what the results of an earlier job are worth to a new one.
type Verdict struct {
	// Same says that the results count, but for those in Stale.
	Same bool
	// Changes say for users which paths and dependencies differ, and NewInputs which inputs the job lacked.
	Changes, NewInputs []string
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
	// Hints say for users which changes were in doubt.
	Hints []string
	// NodeChange says for users why results do not count that come from some or all of the job's nodes.
	// StaleWorkers has the numbers of those nodes, unless they are all.
	NodeChange   string
	StaleWorkers map[uint32]bool
	// NeedsProbe names something that the results depend on, and that only a node can look at.
	NeedsProbe string

	validFacts []*volleyv1.NodeFact
	// assumptions become Hints if results count because of them.
	assumptions []string
}

// StaleTasks are tasks of the new job that cannot have a job's results.
type StaleTasks struct {
	Tasks  *sharding.Set
	Reason string
}

// Compare judges the earlier jobs of a new one's name and project, the newest first. The new job's
// provenance must have its outputs and accepted jobs.
func Compare(now *Job, earlier []*Job) []Verdict {
	c := comparer{now: now, earlier: earlier, outputs: setOf(now.Spec.GetProvenance().GetOutputs()), histories: map[string]*history{}}
	c.own = findOwnFiles(now, earlier)
	c.names = slices.DeleteFunc(slices.Sorted(maps.Keys(now.recordedPaths())), c.isLeftOut)
	c.files = newSentFiles(now.Spec)
	c.packages = newPackageHistory(c.files)
	command := commandIdentity(now.Spec, now.Spec)
	acceptedAs := map[uint64]Verdict{} // by the job whose results count like those of a newer one
	for _, id := range now.Spec.GetProvenance().GetAcceptedJobs() {
		acceptedAs[id] = Verdict{Same: true}
	}
	verdicts, nodes := make([]Verdict, len(earlier)), newNodeJudge(&c)
	for i, j := range earlier {
		v, acceptsEdits := c.comparePaths(j), isAcceptedChange(now, j, 0)
		if version := now.Spec.GetProvenance().GetVersion(); version != j.Spec.GetProvenance().GetVersion() && !acceptsEdits {
			v.Changes = append(v.Changes, fmt.Sprintf("reuse.version changed since job %d", j.ID))
		}
		if is := now.Spec.GetEnvironment(); hasOtherEnvironmentFile(j.Spec.GetEnvironment(), is) && !acceptsEdits {
			change := fmt.Sprintf("%s changed since job %d", is.GetSource(), j.ID)
			v.Changes = append(slices.DeleteFunc(v.Changes, func(known string) bool { return known == change }), change)
		}
		if d, changed := j.changedDependency(now); changed {
			v.Changes = append(v.Changes, DependencyChange(d, j.ID))
		}
		if !hasSameJobInputs(j.Spec.GetJobInputs(), now.Spec.GetJobInputs()) {
			v.Changes = append(v.Changes, jobInputsChange(j.ID))
		}
		v.Same = len(v.Changes) == 0 && (acceptsEdits || commandIdentity(j.Spec, now.Spec) == command)
		nodes.compareNodes(j, &v)
		if v.Same && j.HasResults {
			v.Hints = append(v.Hints, v.assumptions...)
		}
		v = keepDaysWork(now, j, v)
		if as, ok := acceptedAs[j.ID]; ok && as.Same {
			v = Verdict{Same: true, Accepted: true, Stale: as.Stale, OwnResultsOnly: as.OwnResultsOnly}
		}
		for _, id := range j.Spec.GetProvenance().GetAcceptedJobs() {
			if !acceptedAs[id].Same {
				acceptedAs[id] = v
			}
		}
		verdicts[i] = v
	}
	// A job without a record may have reused what was stale then. Its sources are judged by themselves.
	olderDiffers := false
	for i, j := range slices.Backward(earlier) {
		if v := &verdicts[i]; j.Spec.GetProvenance() == nil && !v.Accepted {
			v.OwnResultsOnly = v.OwnResultsOnly || olderDiffers && j.Reuses
			olderDiffers = olderDiffers || c.differsByNewRule(j, v)
		}
	}
	markOverwritten(now, earlier, verdicts)
	return verdicts
}

func findOwnFiles(now *Job, earlier []*Job) ownfiles.Set {
	specs := []*volleyv1.JobSpec{now.Spec}
	for _, j := range earlier {
		specs = append(specs, j.Spec)
	}
	return ownfiles.Find(specs...)
}

// hasOtherEnvironmentFile reports whether the file that nodes build from has changed. An installed environment, and
// the files of `uv run`, are inputs and count as such.
func hasOtherEnvironmentFile(was, is *volleyv1.Environment) bool {
	isFromFile := func(e *volleyv1.Environment) bool {
		return e.GetChosen() || e != nil && e.GetRecipe().GetPlatform() == "" && !e.GetRecipe().GetProvidesUv()
	}
	identify := func(e *volleyv1.Environment) sharding.ID {
		return sharding.EnvironmentIdentity(ownfiles.OtherEnvironment(e))
	}
	return isFromFile(was) && isFromFile(is) && identify(was) != identify(is)
}

// DependencyChange is the reason for a dependency whose results are not those that an earlier job had.
func DependencyChange(d Dependency, since uint64) string {
	return fmt.Sprintf("the results of %s (job %d) changed since job %d", d.Spec.GetName(), d.ID, since)
}

// JobsToAccept returns the last job with results whose inputs differ from those of a new one, and the
// jobs that had the same inputs as that. It returns none if a job has succeeded with the new inputs since.
func JobsToAccept(earlier []*Job, verdicts []Verdict, changedWhileRunning func(*Job) bool) []uint64 {
	for i, j := range earlier {
		isSame := verdicts[i].Same && verdicts[i].NodeChange == "" && len(verdicts[i].Stale) == 0 && !verdicts[i].OwnResultsOnly && !changedWhileRunning(j)
		switch {
		case isSame && j.Succeeded:
			return nil
		case isSame || !j.HasResults:
			continue
		}
		ids := []uint64{j.ID}
		for n, v := range Compare(j, earlier[i+1:]) {
			if older := earlier[i+1+n]; v.Same && len(v.Stale) == 0 && !v.OwnResultsOnly && !changedWhileRunning(older) && !j.pairsTasks() {
				ids = append(ids, older.ID)
			}
		}
		return ids
	}
	return nil
}

// comparer follows the paths of a new job back through the earlier ones.
type comparer struct {
	now     *Job
	earlier []*Job
	outputs map[string]bool
	// names are the new job's paths that count, sorted.
	names     []string
	files     *sentFiles          // of the new job
	histories map[string]*history // by path
	packages  packageHistory
	own       ownfiles.Set // of all the jobs
}

// history is how far back a path has been followed.
type history struct {
	// state is the oldest record that was seen, and next the nearest newer one that differs, or nil.
	state, next *volleyv1.WatchedPath
	// These say that they differ from the path's state now by nothing but the job's own writing.
	stateIsCurrent, nextIsCurrent bool
}

func (c *comparer) isLeftOut(path string) bool {
	return c.outputs[path] || c.own.Has(path) || provenance.Ignores(c.now.Spec.GetProvenance().GetIgnore(), path)
}

// differsByNewRule reports whether a job differs in what clients without provenance did not compare.
func (c *comparer) differsByNewRule(j *Job, v *Verdict) bool {
	_, dependencyChanged := j.changedDependency(c.now)
	return j.Started != Never && (dependencyChanged || c.now.pairsTasks() || len(v.Stale) > 0 || slices.ContainsFunc(c.names, func(path string) bool {
		return j.recordedPaths()[path] == nil && c.now.recordedPaths()[path].GetChangedAt() > j.Stopped
	}))
}

// comparePaths must be called with each earlier job in turn.
func (c *comparer) comparePaths(j *Job) (v Verdict) {
	is, was := c.now.recordedPaths(), j.recordedPaths()
	made := setOf(j.Spec.GetProvenance().GetOutputs())
	judge := newReadsJudge(c, j)
	v.assumptions = c.packages.completePackages(j, judge.was)
	for _, path := range c.names {
		if judge.isUnusedChange(path) || isAcceptedChange(c.now, j, is[path].GetChangedAt()) {
			continue
		}
		// What the job did not watch says nothing about the results that it has reused.
		wasUnwatched := made[path] || was[path] == nil && j.Spec.GetProvenance() != nil && len(is[path].GetTasks()) == 0
		v.OwnResultsOnly = v.OwnResultsOnly || wasUnwatched && j.Reuses && is[path].GetChangedAt() > c.earlier[len(c.earlier)-1].Created
		if c.isUnchanged(j, is[path], &v) {
			continue
		}
		what := "changed"
		switch {
		case len(is[path].GetDigest()) == 0:
			what = "was removed"
		case was[path] == nil && (j.recordsLike(c.now) || c.now.hasInput(path)):
			what = "is a new input"
			v.NewInputs = append(v.NewInputs, path)
		}
		reason := fmt.Sprintf("%s %s since job %d", path, what, j.ID) + judge.namePackages(path)
		// The project's files of different points may include each other, but not one that was not there.
		mayBeIncluded := was[path] != nil && c.now.hasInput(path) && !filepath.IsAbs(path)
		if tasks, err := sharding.ParsePacked(is[path].GetTasks()); err == nil && !tasks.Empty() && !mayBeIncluded {
			v.Stale = append(v.Stale, StaleTasks{tasks, reason})
		} else {
			v.Changes = append(v.Changes, reason)
		}
	}
	if isAcceptedChange(c.now, j, 0) {
		return v
	}
	var gone []string
	for path, w := range was {
		if is[path] != nil || len(w.GetDigest()) == 0 || len(w.GetTasks()) > 0 || made[path] || c.isLeftOut(path) || judge.isUnusedChange(path) {
			continue
		}
		// A path that only reuse.watch has named is no longer wanted, and a client without provenance watches none.
		if j.hasInput(path) || !w.GetAlwaysInput() && c.now.Spec.GetProvenance().GetWatchedAt() != 0 {
			gone = append(gone, fmt.Sprintf("%s is no longer an input since job %d", path, j.ID))
		}
	}
	slices.Sort(gone)
	v.Changes = append(v.Changes, gone...)
	judge.compareExtraFiles(&v)
	judge.compareUsedInPlace(&v)
	return v
}

// isUnchanged reports whether the tasks of a job have seen a path as it is now. It adds doubts to v.
func (c *comparer) isUnchanged(j *Job, is *volleyv1.WatchedPath, v *Verdict) bool {
	path := is.GetPath()
	was := j.recordedPaths()[path]
	if is.GetChangedAt() == 0 { // an input without times, or no file
		// A moved environment is recorded as it was before the move, but not by clients without provenance.
		return bytes.Equal(was.GetDigest(), is.GetDigest()) && (was != nil || len(is.GetDigest()) == 0) || j.hasSameInput(c.now, path)
	}
	if !c.hasComparableRecord(j, is) {
		return c.isUnchangedByTime(j, is, v)
	}
	if was == nil {
		was = &volleyv1.WatchedPath{Path: path}
	}
	h := c.histories[path]
	if h == nil {
		h = &history{state: is, stateIsCurrent: true}
		c.histories[path] = h
	}
	if !bytes.Equal(was.GetDigest(), h.state.GetDigest()) {
		isOwnWriting := is.GetMayWrite() && len(h.state.GetDigest()) > 0 && anyMayHaveWritten(c.earlier, h.state)
		if isOwnWriting && h.state == is && j == c.earlier[0] {
			v.Hints = append(v.Hints, watchHint(is, fmt.Sprintf("changed while job %d ran, and counts as its output", j.ID)))
		}
		isOwnWriting = isOwnWriting || !is.GetAlwaysInput() && anyDependentHasWritten(c.earlier, h.state) || j.otherStepHasWritten(h.state)
		h.next, h.nextIsCurrent = h.state, h.stateIsCurrent
		h.stateIsCurrent = isOwnWriting && h.stateIsCurrent || bytes.Equal(was.GetDigest(), is.GetDigest())
	}
	h.state = was
	if h.next == nil || h.next.GetChangedAt() < j.Spec.GetProvenance().GetWatchedAt()-fileClockTickMS || j.Started == Never {
		return h.stateIsCurrent
	}
	changedAt := h.next.GetChangedAt()
	switch {
	case changedAt > j.Stopped, is.GetMayWrite() && j.mayHaveWritten(path, changedAt):
	case !is.GetCopied() && j.recordsLike(c.now) && (changedAt <= j.earliestStart() || j.dependencyMayHaveWritten(path, changedAt)):
		v.OwnResultsOnly = v.OwnResultsOnly || j.Reuses && !j.dependencyMayHaveWritten(path, changedAt)
		return h.nextIsCurrent
	case !h.stateIsCurrent && j.mayHaveWritten(path, changedAt):
		v.Hints = append(v.Hints, ignoreHint(h.next, j.ID))
	case is.FileSize == nil || len(is.GetTasks()) > 0:
		return false // it was changed back; workers tell of other files which tasks that has concerned
	}
	return h.stateIsCurrent
}

// hasComparableRecord reports whether what a job has recorded of a path, or has not, tells its state then.
func (c *comparer) hasComparableRecord(j *Job, is *volleyv1.WatchedPath) bool {
	was := j.recordedPaths()[is.GetPath()]
	switch {
	case j.Spec.GetProvenance() == nil: // such clients found fewer paths, but all that tasks got copies of
		return was != nil || is.GetCopied()
	case was == nil: // it did not exist, unless reuse.watch or reuse.ignore has changed
		return c.now.hasInput(is.GetPath()) || j.recordsLike(c.now) && !is.GetAlwaysInput()
	default: // the digest of a folder depends on what is ignored
		return is.FileSize != nil || j.recordsLike(c.now) || bytes.Equal(was.GetDigest(), is.GetDigest())
	}
}

// isUnchangedByTime is isUnchanged for a job without a record of the path that could be compared.
func (c *comparer) isUnchangedByTime(j *Job, is *volleyv1.WatchedPath, v *Verdict) bool {
	at := is.GetChangedAt()
	switch {
	case at <= j.Created, j.Started != Never && (at <= j.earliestStart() || j.dependencyMayHaveWritten(is.GetPath(), at)):
		return true
	case is.GetMayWrite() && anyMayHaveWritten(c.earlier, is), !is.GetAlwaysInput() && anyDependentHasWritten(c.earlier, is):
		return true
	case j.mayHaveWritten(is.GetPath(), at) && !is.GetAlwaysInput():
		v.Hints = append(v.Hints, ignoreHint(is, j.ID))
	}
	return false
}
