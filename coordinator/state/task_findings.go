// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/legacy"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TaskFindings is what the last attempts of a job's tasks have found, whatever its rules say.
type TaskFindings struct {
	// Current still hold for the job. They are copies that count their tasks, those with the most first.
	Current []*volleyv1.Finding
	// Others are outdated, or part of the reason of a failure.
	Others []*volleyv1.Finding
}

// FindingsOfTasks reads the records of all tasks, unless no attempt has a remark. isKept is as in CurrentRemarks.
func FindingsOfTasks(j *Job, isKept bool) TaskFindings {
	all := collectFindings(j, groupTasksWithRemarks(j), isKept)
	all.Current = uniteDamagedShards(j, all.Current)
	return all
}

// uniteDamagedShards replaces the findings of several such shards by one that names all. A job keeps only some findings
// of a kind, and users are shown still fewer.
func uniteDamagedShards(j *Job, found []*volleyv1.Finding) []*volleyv1.Finding {
	const maxExplained = 10
	first := slices.IndexFunc(found, finding.DamagedFile.Is)
	if first < 0 {
		return found
	}
	damaged := slices.DeleteFunc(slices.Clone(GainedUnits(j)), func(u *volleyv1.Unit) bool { return u.GetError() == "" || u.GetIsMissed() })
	if len(damaged) < 2 {
		return found
	}
	slices.SortFunc(damaged, func(a, b *volleyv1.Unit) int { return cmp.Compare(a.GetName(), b.GetName()) })
	texts := make([]string, len(damaged))
	for i, u := range damaged {
		texts[i] = u.GetName()
		if i < maxExplained {
			texts[i] += ": " + u.GetError()
		}
	}
	count := strconv.Itoa(len(damaged))
	united := finding.DamagedFile.New("", count+" files cannot be read: "+strings.Join(texts, "; "), "count", count)
	return slices.Insert(slices.DeleteFunc(found, finding.DamagedFile.Is), first, united)
}

// FindingsOfTask is FindingsOfTasks for task i alone.
func FindingsOfTask(j *Job, i uint64) TaskFindings {
	_, r := j.recordOf(i)
	return collectFindings(j, []*reasonGroup{{first: r}}, false)
}

// reasonGroup has the tasks whose records have the same phase and reason.
type reasonGroup struct {
	first    record
	count    uint64
	examples []uint64
}

// groupTasksWithRemarks returns the groups in the order of their first tasks.
func groupTasksWithRemarks(j *Job) (groups []*reasonGroup) {
	hasRemark := make([]bool, len(j.reasons))
	for i, r := range j.reasons {
		hasRemark[i] = r.findings != "" || r.remarks() != ""
	}
	if !slices.Contains(hasRemark, true) {
		return nil
	}
	byReason := make([][phaseReused + 1]*reasonGroup, len(j.reasons))
	for _, base := range slices.Sorted(maps.Keys(j.chunks)) {
		for k, r := range j.chunks[base].recs {
			if !hasRemark[r.reason] {
				continue
			}
			g := byReason[r.reason][r.phase()]
			if g == nil {
				g = &reasonGroup{first: r}
				byReason[r.reason][r.phase()] = g
				groups = append(groups, g)
			}
			g.count++
			if len(g.examples) < groupExamples {
				g.examples = append(g.examples, j.IndexAt(base<<chunkBits+uint64(k)))
			}
		}
	}
	return groups
}

func collectFindings(j *Job, groups []*reasonGroup, isKept bool) (all TaskFindings) {
	if len(groups) == 0 {
		return all
	}
	rules := newRemarkRules(j)
	byKey := map[finding.Key]*volleyv1.Finding{}
	for _, g := range groups {
		phase := g.first.phase()
		for _, f := range findingsOfRecord(j, &g.first) {
			isPartOfFailure := phase == phaseFailed && legacy.Mentions(j.reasons[g.first.reason].detail, f)
			if !phase.terminal() || isPartOfFailure || !rules.isCurrent(f, isKept || phase == phaseReused) {
				all.Others = append(all.Others, f)
				continue
			}
			sum := byKey[finding.KeyOf(f)]
			if sum == nil {
				sum = proto.CloneOf(f)
				byKey[finding.KeyOf(f)] = sum
				all.Current = append(all.Current, sum)
			}
			sum.Tasks += g.count
			examples := slices.Sorted(slices.Values(slices.Concat(sum.GetExamples(), g.examples)))
			sum.Examples = examples[:min(len(examples), groupExamples)]
		}
	}
	slices.SortStableFunc(all.Current, func(a, b *volleyv1.Finding) int { return cmp.Compare(b.GetTasks(), a.GetTasks()) })
	all.Current = foldStubs(all.Current)
	return all
}

// foldStubs counts the tasks of a stub as omitted in the last whole finding of its kind, if there is one.
func foldStubs(list []*volleyv1.Finding) (folded []*volleyv1.Finding) {
	lastOfKind := map[string]*volleyv1.Finding{}
	for _, f := range list {
		if !isStub(f) {
			lastOfKind[f.GetKind()] = f
		}
	}
	for _, f := range list {
		if last := lastOfKind[f.GetKind()]; last != nil && isStub(f) {
			last.Omitted += f.GetTasks()
			continue
		}
		f.Text = withText(f).GetText()
		folded = append(folded, f)
	}
	return folded
}
