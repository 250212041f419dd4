// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/reads"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// readsJudge compares a new job with an earlier one by what the tasks of that were seen to use. An input that a client
// has found counts unless the record shows that it was not used. Any other path counts if the record shows that it was.
type readsJudge struct {
	comparer *comparer
	job      *Job
	record   *volleyv1.Reads // nil: the job was not tracked
	is, was  *sentFiles
}

func newReadsJudge(c *comparer, j *Job) *readsJudge {
	return &readsJudge{comparer: c, job: j, record: reads.MergeAll(j.Reads), is: c.files, was: newSentFiles(j.Spec)}
}

func (r *readsJudge) hasUse(name string, uses uint32) bool {
	return reads.FindUse(r.record, name).GetUses()&uses != 0
}

// isComplete reports whether the record is final, and free of these gaps.
func (r *readsJudge) isComplete(gaps uint32) bool {
	return r.record != nil && r.record.GetGaps()&gaps == 0 && (r.job.HasResults || len(r.record.GetPaths()) > 0) && r.job.Stopped != Never
}

// showsUse reports whether tasks have read a file or, if only one of the jobs has it, could tell that.
func (r *readsJudge) showsUse(name string) bool {
	if r.hasUse(name, reads.Read|reads.Missed) || r.hasUse(filepath.Dir(name), reads.Crowded) {
		return true
	}
	if r.is.inputs[name] != nil && r.was.inputs[name] != nil {
		return false
	}
	isModule := slices.Contains([]string{".py", ".pyc", ".so"}, filepath.Ext(name))
	for at := name; ; at = filepath.Dir(at) { // up to the first folder that both jobs have
		dir, module := filepath.Dir(at), reads.ModuleOf(at)
		if module == "__init__" {
			module = reads.ModuleOf(dir)
		}
		if r.hasUse(at, reads.Read|reads.Missed) || isModule && r.hasUse(module, reads.Module) ||
			r.hasUse(dir, reads.Listed|reads.Crowded) || r.hasUse(reads.SiblingPattern(dir, name), reads.Listed) {
			return true
		}
		if r.is.folders[dir] && r.was.folders[dir] {
			return false
		}
	}
}

// isUnusedChange reports whether an input differs between the jobs, and no task can have noticed.
func (r *readsJudge) isUnusedChange(name string) bool {
	is, was := r.is.inputs[name], r.was.inputs[name]
	if bytes.Equal(sharding.InputIdentity(is), sharding.InputIdentity(was)) {
		return isExtra(is) != isExtra(was) // tasks get the same file, for another reason
	}
	used, count := r.changedPackages(name)
	if count > 0 {
		return len(used) == 0
	}
	alwaysCounts := func(in *volleyv1.Input) bool {
		return in != nil && in.GetRole() == volleyv1.InputRole_INPUT_ROLE_UNSPECIFIED
	}
	// A listing also tells sizes and times, by which make decides.
	if alwaysCounts(is) || alwaysCounts(was) || !r.isComplete(reads.OpensUnknown) || r.showsUse(name) || r.hasUse(filepath.Dir(name), reads.Listed) {
		return false
	}
	isEdit, isIncidental := is != nil && was != nil, cmp.Or(is, was).GetRole() != volleyv1.InputRole_INPUT_ROLE_GUESSED
	if r.isComplete(reads.LookupsUnknown) { // but a compiled library may have looked for a data file that the program names
		return isEdit || isIncidental || reads.IsSourceText(name)
	}
	return isEdit && isIncidental && (reads.IsDocument(name) || !r.hasUse(filepath.Dir(name), reads.Searched))
}

// changedPackages describes the changed packages of an environment that tasks may have used, and counts all changed ones.
func (r *readsJudge) changedPackages(environment string) (used []string, count int) {
	now, before := r.is.packages[environment], r.was.packages[environment]
	if now == nil || before == nil {
		return nil, 0
	}
	mayBeUsed := func(p *volleyv1.InstalledPackage) bool {
		return p != nil && (len(p.GetModules()) == 0 || slices.ContainsFunc(p.GetModules(), func(m string) bool { return r.hasUse(m, reads.Module) }))
	}
	for _, name := range keysOfBoth(now, before) {
		is, was := now[name], before[name]
		if bytes.Equal(is.GetDigest(), was.GetDigest()) {
			continue
		}
		count++
		switch {
		case now.IsChangedByUpgrade(before, name):
		case r.isComplete(reads.LookupsUnknown) && !mayBeUsed(is) && !mayBeUsed(was):
		case name == "":
			used = append(used, "")
		case was == nil:
			used = append(used, name+" "+is.GetVersion()+" is new")
		case is == nil:
			used = append(used, name+" was removed")
		case is.GetVersion() != was.GetVersion():
			used = append(used, name+" "+was.GetVersion()+" is now "+is.GetVersion())
		default:
			used = append(used, "files of "+name)
		}
	}
	return used, count
}

func keysOfBoth[V any](a, b map[string]V) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

// namePackages returns what to add to the reason for a changed input, if that is an environment.
func (r *readsJudge) namePackages(environment string) string {
	const most = 3
	used, _ := r.changedPackages(environment)
	used = slices.DeleteFunc(used, func(text string) bool { return text == "" })
	if len(used) > most {
		used = append(used[:most], fmt.Sprintf("and %d more", len(used)-most))
	}
	if len(used) == 0 {
		return ""
	}
	return " (" + strings.Join(used, ", ") + ")"
}

// isJudgedElsewhere reports whether a path never counts, or is one that comparePaths follows.
func (r *readsJudge) isJudgedElsewhere(name string) bool {
	return r.comparer.isLeftOut(name) || r.comparer.now.recordedPaths()[name] != nil
}

// compareExtraFiles adds the changes of the inputs that nothing names.
func (r *readsJudge) compareExtraFiles(v *Verdict) {
	if r.record == nil {
		return
	}
	for _, name := range keysOfBoth(r.is.inputs, r.was.inputs) {
		is, was := r.is.inputs[name], r.was.inputs[name]
		if !isExtra(cmp.Or(is, was)) || bytes.Equal(is.GetDigest(), was.GetDigest()) || r.isJudgedElsewhere(name) || r.job.hasInput(name) {
			continue
		}
		// Unless the program has used the file before any record named it.
		if was.GetOfRecord() || is.GetOfRecord() && !r.hasUse(name, reads.Read|reads.Missed) {
			continue
		}
		what := "changed"
		if is == nil {
			what = "is no longer an input"
		} else if was == nil {
			what = "is a new input"
		}
		mayMatter := was != nil && !reads.DescribesProject(name)
		isUnobserved := r.record.GetGaps()&reads.OpensUnknown != 0 && mayMatter
		// An empty file is there to be tested for, and only Python tells of such a test.
		isMarker := r.record.GetGaps()&reads.LookupsUnknown != 0 && (is == nil || was == nil) && cmp.Or(is, was).GetSize() == 0 && !strings.HasPrefix(filepath.Base(name), ".git")
		switch {
		case r.showsUse(name) || isUnobserved || isMarker:
			v.Changes = append(v.Changes, fmt.Sprintf("%s %s since job %d", name, what, r.job.ID))
		case r.job.IsLive && mayMatter && !v.MayYetDiffer:
			v.MayYetDiffer = true
			v.Hints = append(v.Hints, fmt.Sprintf("%s %s since job %d, whose unfinished tasks may yet read it", name, what, r.job.ID))
		}
	}
}

// compareFileOfNode judges a path that tasks have used on their node, and that the new job's state does not match.
func (r *readsJudge) compareFileOfNode(use *volleyv1.PathUse, v *Verdict) {
	now := r.comparer.now
	check := now.Spec.GetProvenance().GetNodeCheck()
	switch {
	case check == nil, !r.job.Spec.GetProvenance().GetNodeCheck().GetRemote():
	case use.GetUses()&(reads.Read|reads.Listed) == 0, strings.Contains(use.GetPath(), "/."): // libraries read their settings there
	case check.GetRemote() && len(check.GetProbed()) == 0:
		v.NeedsProbe = use.GetPath()
	case !check.GetRemote() || !r.job.hasPlaceOf(now) && use.GetStamp() != reads.Varies:
		v.Changes = append(v.Changes, fmt.Sprintf("job %d has read %s on another machine", r.job.ID, use.GetPath()))
	}
}

// compareUsedInPlace adds the changes of the paths that only the record knows.
func (r *readsJudge) compareUsedInPlace(v *Verdict) {
	tracking := r.comparer.now.Spec.GetProvenance().GetTracking()
	isRemote := tracking.GetRemote() || r.job.Spec.GetProvenance().GetTracking().GetRemote()
	for _, state := range tracking.GetStates() {
		name := state.GetPath()
		use := reads.FindUse(r.record, name)
		isGone := state.GetStamp() == reads.NoFile
		switch {
		case use.GetStamp() == 0, use.GetStamp() == state.GetStamp(), use.GetUses()&(reads.Written|reads.Crowded) != 0:
		case r.isJudgedElsewhere(name), r.was.inputs[name] != nil:
		case isRemote && state.GetChangedAt() <= r.job.Created && (!isGone || filepath.IsAbs(name)): // the node has its own
			r.compareFileOfNode(use, v)
		case use.GetUses()&(reads.Read|reads.Missed|reads.Listed) == 0:
			v.Hints = append(v.Hints, fmt.Sprintf("warning: %s was opened while job %d ran, and has changed; if tasks read it, add `reuse: {watch: [%s]}`", name, r.job.ID, strconv.Quote(name)))
		case isGone:
			v.Changes = append(v.Changes, fmt.Sprintf("%s was removed since job %d", name, r.job.ID))
		default:
			v.Changes = append(v.Changes, fmt.Sprintf("%s changed since job %d", name, r.job.ID))
			if r.job.wasRunning(state.GetChangedAt()) {
				v.Hints = append(v.Hints, ignoreHint(&volleyv1.WatchedPath{Path: name}, r.job.ID))
			}
		}
	}
}
