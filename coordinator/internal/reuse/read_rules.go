// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"bytes"
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/litter"
	"github.com/volley-batch/volley/internal/job/inputdiff"
	"github.com/volley-batch/volley/internal/job/ownfiles"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/legacy"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// fileCase is what two jobs have among their inputs under one name.
type fileCase struct {
	*pair
	inputdiff.Change
}

// mayBeNoticed reports whether tasks could notice that a path, which one of the jobs names, differs between them.
func mayBeNoticed(p *pair, name string) bool {
	return decide(p.now, useRules, fileCase{p, p.inputs.Find(name)})
}

// useRules decide mayBeNoticed. A named input counts unless the record of reads shows that it was not used.
var useRules = Rules[fileCase, bool]{
	// Clients before 0.5.0 took .DS_Store and the like for inputs.
	{"former-litter", func(c fileCase) bool { return c.isUnopenedLitter(c.Name) }, false},
	// Tasks get the same file, for another reason.
	{"same-file-in-other-role", func(c fileCase) bool { return c.hasSameIdentity() && isExtra(c.Is) != isExtra(c.Was) }, false},
	// The file was run by Python, which skips comments.
	{"only-comments", fileCase.hasOnlyOtherComments, false},
	// The record says nothing of a watched path, or of an input that may have been another in between.
	{"no-changed-input", fileCase.hasSameIdentity, true},
	// An environment counts by its packages: see packageRules.
	{"only-unused-packages", fileCase.hasOnlyUnusedPackageChanges, false},
	// Clients before 0.5.0 hashed all files of an environment, and got another identity where an installer's record is wrong.
	{"environment-identified-anew", fileCase.hasSameFilesAsOlderJob, false},
	// The job file names it, or workers cannot observe its use, as that of an environment.
	{"input-always-counts", func(c fileCase) bool { return alwaysCounts(c.Is) || alwaysCounts(c.Was) }, true},
	// The job has not ended, or nobody has seen all that it opened.
	{"opens-unknown", func(c fileCase) bool { return !c.isComplete(reads.OpensUnknown) }, true},
	// A task has read it, or has looked where it is or was.
	{"input-was-used", func(c fileCase) bool { return c.showsUse(c.Change) }, true},
	// A listing also tells sizes and times, by which make decides.
	{"folder-was-listed", func(c fileCase) bool { return c.hasUse(filepath.Dir(c.Name), reads.Listed) }, true},
	// Python does not see a compiled library look for a data file that the program names.
	{"library-may-look-for-it", func(c fileCase) bool { return !isEdit(c.Change) && c.isGuessed() && !reads.IsSourceText(c.Name) }, true},
	// Only Python has run, which tells of every look at a file.
	{"unused-by-python", func(c fileCase) bool { return c.isComplete(reads.LookupsUnknown) }, false},
	// Another program may have tested for a file, or for the time of one that a program names.
	{"program-may-look-for-it", func(c fileCase) bool { return !isEdit(c.Change) || c.isGuessed() }, true},
	// Python's search for modules hides whether make has listed the folder too.
	{"listing-may-be-hidden", func(c fileCase) bool {
		return !reads.IsDocument(c.Name) && c.hasUse(filepath.Dir(c.Name), reads.Searched)
	}, true},
	// The file has only come with its folder, and nobody has opened it.
	{"unopened-edit", nil, false},
}

func (c fileCase) hasSameIdentity() bool {
	return bytes.Equal(sharding.InputIdentity(c.Is), sharding.InputIdentity(c.Was))
}

func (c fileCase) hasOnlyUnusedPackageChanges() bool {
	used, count := c.changedPackages(c.Name)
	return count > 0 && len(used) == 0
}

// hasSameFilesAsOlderJob reports whether no file of an environment in the project has another size or time.
func (c fileCase) hasSameFilesAsOlderJob() bool {
	isOlder := c.job.Spec.GetProvenance().GetTracking().GetLateChanges() == nil
	if !isOlder || c.packagesBefore[c.Name] == nil || sharding.IsOutside(c.Was) {
		return false
	}
	_, count := c.changedPackages(c.Name)
	return count == 0
}

func (c fileCase) isGuessed() bool {
	return cmp.Or(c.Is, c.Was).GetRole() == volleyv1.InputRole_INPUT_ROLE_GUESSED
}

func alwaysCounts(in *volleyv1.Input) bool {
	return in != nil && in.GetRole() == volleyv1.InputRole_INPUT_ROLE_UNSPECIFIED
}

// packageCase is a package that differs between two states of an environment.
type packageCase struct {
	*pair
	name    string
	is, was ownfiles.Packages
}

// packageRules say whether such a package counts.
var packageRules = Rules[packageCase, bool]{
	// An upgrade of Volley changes no result.
	{"package-of-volley", func(c packageCase) bool { return c.is.IsChangedByUpgrade(c.was, c.name) }, false},
	// Somebody has only looked into the environment.
	{"litter-in-environment", func(c packageCase) bool { return c.name == litter.PackageName }, false},
	// A library has written a cache, a lock or a download beside its code, in a task of this job or of another.
	{"data-written-by-tasks", packageCase.hasOnlyDataOfTasks, false},
	// Python has told of all imports, and the package acts only if it is imported.
	{"package-not-imported", func(c packageCase) bool {
		return c.isComplete(reads.LookupsUnknown) && !c.mayBeUsed(c.is) && !c.mayBeUsed(c.was)
	}, false},
	// A task has asked for it, or another program may have.
	{"package-may-be-used", nil, true},
}

func (c packageCase) hasOnlyDataOfTasks() bool {
	is := c.is[c.name]
	since := c.job.Spec.GetProvenance().GetWatchedAt()
	isSomebodyElses := func(at int64) bool {
		return !slices.ContainsFunc(c.now.EnvironmentUsers, func(j *Job) bool { return j.wasRunning(at) })
	}
	return ownfiles.HasOnlyNewData(is, c.was[c.name], since) && !slices.ContainsFunc(ownfiles.DataChangesSince(is, since), isSomebodyElses)
}

func (c packageCase) mayBeUsed(packages ownfiles.Packages) bool {
	if packages[c.name] == nil {
		return false
	}
	modules := packages[c.name].GetModules()
	return len(modules) == 0 || slices.ContainsFunc(modules, func(m string) bool { return c.hasUse(m, reads.Module) })
}

// extraOutcome is what the change of an extra file means.
type extraOutcome int

const (
	extraIsNoChange extraOutcome = iota
	extraIsChange
	extraMayYetBeChange
)

// extraFileRules judge a changed file that tasks get although nothing names it. It counts if the record shows its use.
var extraFileRules = Rules[fileCase, extraOutcome]{
	// .DS_Store and the like come and go while somebody looks at a folder, also at one that tasks list.
	{"litter", func(c fileCase) bool { return c.isUnopenedLitter(c.Name) }, extraIsNoChange},
	// The identity of a record covers the files that it names, unless the program has used one before any record named it.
	{"file-of-a-record", fileCase.countsWithRecord, extraIsNoChange},
	// As for a named file.
	{"only-comments-in-extra-file", fileCase.hasOnlyOtherComments, extraIsNoChange},
	// A task has read it, or has looked where it is or was.
	{"extra-file-was-used", func(c fileCase) bool { return c.showsUse(c.Change) }, extraIsChange},
	// Nobody has seen what the tasks opened, as on macOS.
	{"extra-file-unobserved", func(c fileCase) bool { return c.hasGap(reads.OpensUnknown) && c.mayHaveBeenRead() }, extraIsChange},
	// An empty file is there to be tested for, and only Python tells of such a test.
	{"marker-file", func(c fileCase) bool { return c.hasGap(reads.LookupsUnknown) && !isEdit(c.Change) && c.isMarker() }, extraIsChange},
	// The project had it, but a limit kept it from the tasks, and only Python tells of a look in vain.
	{"extra-file-was-cut", func(c fileCase) bool { return c.hasGap(reads.LookupsUnknown) && c.wasCut() }, extraIsChange},
	// The unfinished tasks of the job have the old file.
	{"extra-file-of-live-job", func(c fileCase) bool { return c.job.IsLive && c.mayHaveBeenRead() }, extraMayYetBeChange},
	// No task has touched it.
	{"extra-file-unused", nil, extraIsNoChange},
}

func (c fileCase) countsWithRecord() bool {
	return c.Was.GetOfRecord() || (c.Is.GetOfRecord() && !c.hasUse(c.Name, reads.Read|reads.Missed))
}

func (c fileCase) mayHaveBeenRead() bool { return c.Was != nil && !reads.DescribesProject(c.Name) }

func (c fileCase) wasCut() bool {
	if c.Was != nil || c.Is.GetModifiedMs() > c.job.Created || reads.DescribesProject(c.Name) {
		return false
	}
	return finding.FilesCutAtLimit.IsIn(legacy.FindingsOfSpec(c.job.Spec))
}

func (c fileCase) isMarker() bool {
	return cmp.Or(c.Is, c.Was).GetSize() == 0 && !strings.HasPrefix(filepath.Base(c.Name), ".git")
}

// compareExtraFiles adds the changes of the inputs that neither job names.
func compareExtraFiles(p *pair, v *Verdict) {
	if len(p.job.Reads) == 0 {
		return // it had no extra files, and did not miss them
	}
	for _, file := range p.inputs.Changes {
		isExtraInBoth := isExtra(cmp.Or(file.Is, file.Was)) && !inputdiff.IsNamed(file.Was)
		if !isExtraInBoth || (fileCase{p, file}).hasSameIdentity() {
			continue
		}
		outcome := decide(p.now, extraFileRules, fileCase{p, file})
		if outcome == extraIsNoChange || p.isJudgedElsewhere(file.Name) || p.isRewrittenByJob(file.Name) {
			continue
		}
		what := "changed"
		if file.Is == nil {
			what = "is no longer an input"
		} else if file.Was == nil {
			what = "is a new input"
		}
		if outcome == extraIsChange {
			v.Changes = append(v.Changes, p.describe(file.Name, what))
		} else {
			v.MayYetDiffer = true
		}
	}
}
