// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxUnplacedRecords bounds the records of runs with an exact plan, as trials are. Their names are not known, so each
// part of a listing is compared with all of them.
const maxUnplacedRecords = 1 << 16

// jobStart says when a job over loose objects begins.
type jobStart int

const (
	// startAtOnce is for a job that can neither reuse nor drop a row.
	startAtOnce jobStart = iota
	// startSoon gives it UnitPlan.holds_back_rows, unless the listing is short.
	startSoon
	startAfterListing
)

// startCase is what decides a jobStart.
type startCase struct {
	hasUnknownRows, hasRelatedRuns bool
	// needsAllRecords is that of UnitOptions.
	needsAllRecords     bool
	replacesOtherSource bool
	unplacedRecords     uint64
	hasIrregularRows    func() bool
}

func newStartCase(now *volleyv1.Map, adds bool, o UnitOptions) startCase {
	c := startCase{hasUnknownRows: o.Table.HasUnknownRows, needsAllRecords: o.NeedsAllRecords, hasIrregularRows: o.Table.HasIrregularRows}
	related := slices.DeleteFunc(slices.Clone(o.Table.Runs), func(run NotedRun) bool { return adds && AreUnrelated(now, run.Map, adds) })
	c.hasRelatedRuns = len(related) > 0
	c.replacesOtherSource = c.hasRelatedRuns && !adds && related[0].Map.GetOver() != now.GetOver()
	for _, run := range related {
		if len(run.Units) == 0 {
			c.unplacedRecords += run.Map.GetData().GetRecords()
		}
	}
	return c
}

// startRules are in the order of their precedence.
var startRules = []struct {
	name string
	when func(startCase) bool
	then jobStart
}{
	{"table-without-runs", func(c startCase) bool { return c.hasUnknownRows }, startAfterListing},
	{"no-row-is-concerned", func(c startCase) bool { return !c.hasRelatedRuns }, startAtOnce},
	{"user-needs-all-records", func(c startCase) bool { return c.needsAllRecords }, startAfterListing},
	// The job may be refused for a forgotten `add`, and should not have worked by then.
	{"other-source-is-replaced", func(c startCase) bool { return c.replacesOtherSource }, startAfterListing},
	{"large-exact-plan", func(c startCase) bool { return c.unplacedRecords > maxUnplacedRecords }, startAfterListing},
	{"changed-by-hand", func(c startCase) bool { return c.hasIrregularRows() }, startAfterListing},
}

func chooseStart(c startCase) jobStart {
	for _, rule := range startRules {
		if rule.when(c) {
			return rule.then
		}
	}
	return startSoon
}
