// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/inputdiff"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

type leftOutCase struct {
	*comparer
	path string
}

// leftOutRules say whether a path never counts, whatever has become of it.
var leftOutRules = Rules[leftOutCase, bool]{
	// What the job has made is none of its inputs: see outputRules.
	{"output", func(c leftOutCase) bool { return c.now.hasOutput(c.path) }, true},
	// All that was there has been replaced by files of the job's own, which the client leaves out.
	{"delivered", leftOutCase.hasOnlyDeliveredFiles, true},
	// An upgrade of Volley changes no result.
	{"file-of-volley", func(c leftOutCase) bool { return c.own.Has(c.path) }, true},
	// reuse.ignore says so.
	{"ignored", func(c leftOutCase) bool { return provenance.Ignores(c.now.Spec.GetProvenance().GetIgnore(), c.path) }, true},
	// Tasks may read any other path.
	{"may-count", nil, false},
}

func (c leftOutCase) hasOnlyDeliveredFiles() bool {
	return c.now.hasDeliveredTo(c.path) && !c.now.getsDelivered(c.path) && len(c.now.recordedPath(c.path).GetDigest()) == 0
}

func (j *Job) hasDeliveredTo(path string) bool {
	_, found := slices.BinarySearch(j.Spec.GetProvenance().GetDelivered(), path)
	return found
}

// getsDelivered reports whether tasks get a file as the last job has left it.
func (j *Job) getsDelivered(path string) bool {
	if !j.hasDeliveredTo(path) {
		return false
	}
	if j.deliveredInputs == nil {
		j.deliveredInputs = map[string]bool{}
		for _, in := range j.Spec.GetInputs() {
			j.deliveredInputs[sharding.InputName(in)] = !in.GetDirectory()
		}
	}
	return j.deliveredInputs[path]
}

// isRewrittenByJob reports whether an input is the earlier job's own result. For older jobs it is a changed input.
func (p *pair) isRewrittenByJob(path string) bool {
	return p.job == p.comparer.earlier[0] && p.now.getsDelivered(path)
}

// differsOnlyByDelivery is for a place of results that also has other files, none of them newer than the earlier job.
func (c *pathCase) differsOnlyByDelivery() bool {
	if c.now.getsDelivered(c.name) {
		return c.isRewrittenByJob(c.name)
	}
	return c.now.hasDeliveredTo(c.name) && c.is.GetMayWrite() && c.is.GetChangedAt() <= c.job.Created
}

// pathCase is a watched path or a named input of one of two jobs.
type pathCase struct {
	*pair
	name string
	// is and was are what the new and the earlier job have recorded. One of them may be nil.
	is, was *volleyv1.WatchedPath
	// history is set for historyRules.
	history history
	// remark ends the reason of a change. compareStates sets it.
	remark string
}

func newPathCase(p *pair, name string) *pathCase {
	return &pathCase{pair: p, name: name, is: p.now.recordedPath(name), was: p.job.recordedPath(name)}
}

func (c *pathCase) isInputNow() bool { return c.now.namedInput(c.name) != nil }

// compareNamedPaths adds the changes of the new job's watched paths and named inputs. An input that is not watched
// needs no look if both jobs have the same.
func compareNamedPaths(p *pair, v *Verdict) {
	names := slices.Clip(p.comparer.watched)
	for _, file := range p.inputs.Changes {
		if inputdiff.IsNamed(file.Is) {
			names = append(names, file.Name)
		}
	}
	if len(names) > len(p.comparer.watched) {
		slices.Sort(names)
		names = slices.Compact(names)
	}
	for _, name := range names {
		if p.comparer.isLeftOut(name) || !mayBeNoticed(p, name) {
			continue
		}
		c := newPathCase(p, name)
		if isAcceptedChange(p.now, p.job, c.is.GetChangedAt()) || c.differsOnlyByDelivery() {
			continue
		}
		if decide(p.now, reusedResultRules, c) {
			v.OwnResultsOnly = true
		}
		if !compareStates(c, v) {
			addChange(c, v)
		}
	}
}

// reusedResultRules say whether a path casts doubt on the results that the earlier job has only reused.
var reusedResultRules = Rules[*pathCase, bool]{
	// The job has reused nothing, or the path is older than all results.
	{"no-older-result", func(c *pathCase) bool { return !c.job.Reuses || c.is.GetChangedAt() <= c.oldestJob().Created }, false},
	// The job took the path for an output, so it has reused results whatever was there.
	{"reused-while-an-output", func(c *pathCase) bool { return c.job.hasOutput(c.name) }, true},
	// The same holds for a path that all tasks name now, and that the job did not watch.
	{"reused-while-unwatched", (*pathCase).wasUnwatched, true},
	// The job has compared the path when it took the results.
	{"reused-while-watched", nil, false},
}

func (c *pathCase) oldestJob() *Job { return c.comparer.earlier[len(c.comparer.earlier)-1] }

func (c *pathCase) wasUnwatched() bool {
	return c.was == nil && c.job.Spec.GetProvenance() != nil && len(c.is.GetTasks()) == 0
}

// scopeRules say whether the change of a path concerns all tasks.
var scopeRules = Rules[*pathCase, bool]{
	// The command or a program names it.
	{"named-by-all-tasks", func(c *pathCase) bool { return c.namingTasks() == nil }, true},
	// The project's files of different points may include each other, but not one that was not there.
	{"may-be-included", func(c *pathCase) bool { return c.was != nil && c.isInputNow() && !filepath.IsAbs(c.name) }, true},
	// Only the parameters of some points name it.
	{"named-by-some-tasks", nil, false},
}

// namingTasks returns nil if all tasks name the path.
func (c *pathCase) namingTasks() *sharding.Set {
	if len(c.is.GetTasks()) == 0 {
		return nil
	}
	tasks, err := sharding.ParsePacked(c.is.GetTasks())
	if err != nil || tasks.Empty() {
		return nil
	}
	return tasks
}

func addChange(c *pathCase, v *Verdict) {
	what := "changed"
	switch {
	case len(c.is.GetDigest()) == 0:
		what = "was removed"
	case c.was == nil && (c.job.recordsLike(c.now) || c.isInputNow()):
		what = "is a new input"
		v.NewInputs = append(v.NewInputs, c.name)
	}
	v.ChangedPaths = append(v.ChangedPaths, c.name)
	reason := c.describe(c.name, what) + c.namePackages(c.name) + c.remark
	if decide(c.now, scopeRules, c) {
		v.Changes = append(v.Changes, reason)
	} else {
		v.Stale = append(v.Stale, StaleTasks{Tasks: c.namingTasks(), Reason: reason, IsNewPath: c.was == nil && c.job.recordsLike(c.now)})
	}
}

// formerPathRules say whether it is a change that only the earlier job names a path.
var formerPathRules = Rules[*pathCase, bool]{
	// Nothing was there, or the job has written it.
	{"former-path-was-no-input", func(c *pathCase) bool { return len(c.was.GetDigest()) == 0 || c.job.hasOutput(c.name) }, false},
	// The points that have named it are no longer in the job.
	{"former-path-of-some-tasks", func(c *pathCase) bool { return len(c.was.GetTasks()) > 0 }, false},
	// Tasks no longer get the file.
	{"input-is-gone", func(c *pathCase) bool { return c.job.namedInput(c.name) != nil }, true},
	// Only reuse.watch has named it, and the user no longer wants it to count.
	{"no-longer-in-reuse-watch", func(c *pathCase) bool { return c.was.GetAlwaysInput() }, false},
	// Sites purge their scratch space. A new value of the variable, or an edit of the script, counts by itself.
	{"indirect-path-is-gone", func(c *pathCase) bool { return c.was.GetIndirect() }, false},
	// A client without provenance watches no path.
	{"new-job-watches-nothing", func(c *pathCase) bool { return c.now.Spec.GetProvenance().GetWatchedAt() == 0 }, false},
	// The path was removed, or a file that named it no longer does.
	{"watched-path-is-gone", nil, true},
}

// compareFormerPaths adds the watched paths and named inputs that only the earlier job has.
func compareFormerPaths(p *pair, v *Verdict) {
	var gone []string
	compare := func(name string) {
		if p.isJudgedElsewhere(name) || p.isRewrittenByJob(name) || !mayBeNoticed(p, name) {
			return
		}
		if !decide(p.now, formerPathRules, newPathCase(p, name)) {
			return
		}
		change := p.describe(name, "is no longer an input")
		gone = append(gone, change)
		if strings.Contains("/"+name, "/.") {
			v.HiddenChanges = append(v.HiddenChanges, change)
		}
	}
	for _, w := range p.job.Spec.GetProvenance().GetWatched() {
		compare(w.GetPath())
	}
	for _, file := range p.inputs.Changes {
		if inputdiff.IsNamed(file.Was) && !inputdiff.IsNamed(file.Is) {
			compare(file.Name)
		}
	}
	slices.Sort(gone)
	v.Changes = append(v.Changes, slices.Compact(gone)...)
}
