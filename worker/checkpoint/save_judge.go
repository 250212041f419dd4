// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"maps"
	"time"
)

// settleAfter is how long all rounds must have been rejected before the counts may start anew.
const settleAfter = 30 * time.Second

// saveJudge applies the saveRules to the rounds of one attempt. Counts may be uneven for good, as after a model that
// was saved once without its optimizer. The state in which the program rests longest is then taken for a whole save, once
// it has made two more saves from there.
type saveJudge struct {
	ranks int
	// settled has the versions, by path, that are no longer compared.
	settled map[string]int

	// Of the rounds that were rejected in a row.
	rejectedSince    time.Time
	current, longest rejectedState
}

type rejectedState struct {
	// saves is the result of savesByPattern.
	saves     map[string]int
	flaw      string
	versions  map[string]int
	from, end time.Time
}

func (s *rejectedState) duration() time.Duration { return s.end.Sub(s.from) }

// findFlaw returns why the union of the trees is no whole save; empty: it is one.
func (j *saveJudge) findFlaw(trees []nodeTree, union []*file, now time.Time) string {
	flaw := tallySaves(trees, union, j.ranks, j.settled).findFlaw()
	if flaw == "" {
		*j = saveJudge{ranks: j.ranks, settled: j.settled}
		return ""
	}
	if j.hasGoneOnEvenly(trees, union, now) {
		*j = saveJudge{ranks: j.ranks, settled: j.longest.versions}
		return ""
	}
	j.noteRejection(tallySaves(trees, union, j.ranks, nil), flaw, now)
	return flaw
}

func (j *saveJudge) noteRejection(t *saveTally, flaw string, now time.Time) {
	if j.rejectedSince.IsZero() {
		j.rejectedSince = now
	}
	saves := savesByPattern(t)
	if flaw != j.current.flaw || !maps.Equal(saves, j.current.saves) {
		j.current = rejectedState{saves: saves, flaw: flaw, from: now}
	}
	j.current.versions = t.versionCounts()
	j.current.end = now
	// A state that lasts about as long is the same point of a later save.
	if j.current.from.Equal(j.longest.from) || j.current.duration() > j.longest.duration()*3/2 {
		j.longest = j.current
	}
}

func (j *saveJudge) hasGoneOnEvenly(trees []nodeTree, union []*file, now time.Time) bool {
	if j.longest.duration() < quietTime || now.Sub(j.rejectedSince) < settleAfter {
		return false
	}
	since := tallySaves(trees, union, j.ranks, j.longest.versions)
	for _, saves := range savesByPattern(since) {
		if saves >= 2 {
			return since.findFlaw() == ""
		}
	}
	return false
}

// savesByPattern leaves out files such as a heartbeat, which change while a save hangs.
func savesByPattern(t *saveTally) map[string]int {
	saves := map[string]int{}
	for _, k := range t.kinds {
		if k.parts != nil || isTrainingState(k.pattern) {
			saves[k.pattern] = k.saves
		}
	}
	return saves
}
