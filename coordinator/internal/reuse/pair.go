// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"bytes"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/data/litter"
	"github.com/volley-batch/volley/internal/job/inputdiff"
	"github.com/volley-batch/volley/internal/job/ownfiles"
	"github.com/volley-batch/volley/internal/job/reads"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// pair is the new job and one earlier job. It answers what the rules ask about the two, and decides nothing.
type pair struct {
	comparer *comparer
	now, job *Job
	inputs   *inputdiff.Diff
	// packagesBefore has the packages of the earlier job for those environments of the new one where they are known.
	packagesBefore map[string]func() ownfiles.Packages
	// merged caches record.
	merged *volleyv1.Reads
}

func newPair(c *comparer, j *Job) *pair {
	return &pair{comparer: c, now: c.now, job: j, inputs: c.now.diffFrom(j)}
}

// describe words a change for users.
func (p *pair) describe(subject, what string) string {
	return subject + " " + what + " since job " + strconv.FormatUint(p.job.ID, 10)
}

// acceptsEdits reports whether --accept for a schedule covers what is stored with it, such as its command.
func (p *pair) acceptsEdits() bool { return isAcceptedChange(p.now, p.job, 0) }

// record returns what the tasks of the earlier job were seen to use; nil: it was not tracked.
func (p *pair) record() *volleyv1.Reads {
	if p.merged == nil {
		p.merged = reads.MergeAll(p.job.Reads)
	}
	return p.merged
}

func (p *pair) hasUse(name string, uses uint32) bool {
	return reads.FindUse(p.record(), name).GetUses()&uses != 0
}

func (p *pair) hasGap(gap uint32) bool { return p.record().GetGaps()&gap != 0 }

// isComplete reports whether the record is final, and free of a gap.
func (p *pair) isComplete(gap uint32) bool {
	if p.record() == nil || p.job.Stopped == Never || p.hasGap(gap) {
		return false
	}
	return p.job.HasResults || len(p.record().GetPaths()) > 0
}

// showsUse reports whether tasks have read a file or, if only one of the jobs has it, could tell that.
func (p *pair) showsUse(file inputdiff.Change) bool {
	name := file.Name
	if p.hasUse(name, reads.Read|reads.Missed) || p.hasUse(filepath.Dir(name), reads.Crowded) {
		return true
	}
	if isEdit(file) {
		return false
	}
	isModule := slices.Contains([]string{".py", ".pyc", ".so"}, filepath.Ext(name))
	for at := name; ; at = filepath.Dir(at) { // up to the first folder that both jobs have
		dir := filepath.Dir(at)
		isListed := p.hasUse(dir, reads.Listed|reads.Crowded) || p.hasUse(reads.SiblingPattern(dir, name), reads.Listed)
		isImported := isModule && p.hasUse(moduleAt(at), reads.Module)
		if isListed || isImported || p.hasUse(at, reads.Read|reads.Missed) {
			return true
		}
		if p.inputs.SharesFolder(dir) {
			return false
		}
	}
}

// moduleAt returns the name by which Python imports a file or folder.
func moduleAt(path string) string {
	if module := reads.ModuleOf(path); module != "__init__" {
		return module
	}
	return reads.ModuleOf(filepath.Dir(path))
}

func isEdit(file inputdiff.Change) bool { return file.Is != nil && file.Was != nil }

func isExtra(in *volleyv1.Input) bool { return in.GetRole() == volleyv1.InputRole_INPUT_ROLE_EXTRA }

// isUnopenedLitter reports whether a path is litter that the new job does not name, and that no task has tried to open.
func (p *pair) isUnopenedLitter(name string) bool {
	return litter.IsIn(name) && p.now.recordedPath(name) == nil && !p.hasUse(name, reads.Read|reads.Missed)
}

// isJudgedElsewhere reports whether a path never counts, or is one that compareNamedPaths follows.
func (p *pair) isJudgedElsewhere(name string) bool {
	return p.comparer.isLeftOut(name) || p.now.recordedPath(name) != nil
}

// changedPackages describes the changed packages of an environment that tasks may have used, and counts all changed ones.
func (p *pair) changedPackages(environment string) (used []string, count int) {
	if p.packagesBefore[environment] == nil {
		return nil, 0
	}
	now := p.now.listPackages()[environment]
	before := p.packagesBefore[environment]()
	names := slices.AppendSeq(slices.Collect(maps.Keys(now)), maps.Keys(before))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		c := packageCase{p, name, now, before}
		if bytes.Equal(now[name].GetDigest(), before[name].GetDigest()) && !c.hasOnlyDataOfTasks() { // no digest covers an empty folder
			continue
		}
		count++
		if decide(p.now, packageRules, c) {
			used = append(used, ownfiles.DescribeChange(name, now[name], before[name]))
		}
	}
	return used, count
}

// namePackages returns what to add to the reason for a changed input, if that is an environment.
func (p *pair) namePackages(environment string) string {
	const most = 3
	used, _ := p.changedPackages(environment)
	used = slices.DeleteFunc(used, func(text string) bool { return text == "" })
	if len(used) > most {
		used = append(used[:most], fmt.Sprintf("and %d more", len(used)-most))
	}
	if len(used) == 0 {
		return ""
	}
	return " (" + strings.Join(used, ", ") + ")"
}
