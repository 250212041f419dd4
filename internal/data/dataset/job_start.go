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
	wasReplaced := adds // the rows of the older runs are gone, or stay
	for _, run := range related {
		c.replacesOtherSource = c.replacesOtherSource || (!wasReplaced && run.Map.GetOver() != now.GetOver())
		wasReplaced = wasReplaced || !run.Adds
		if len(run.Units) == 0 {
			c.unplacedRecords += run.Map.GetData().GetRecords()
		}
	}
	return c
}

func chooseStart(c startCase) jobStart {
	switch {
	case c.hasUnknownRows:
		return startAfterListing
	case !c.hasRelatedRuns:
		return startAtOnce
	case c.replacesOtherSource: // it may be refused for a forgotten `add`, and should not have worked by then
		return startAfterListing
	case c.needsAllRecords, c.unplacedRecords > maxUnplacedRecords, c.hasIrregularRows():
		return startAfterListing
	default:
		return startSoon
	}
}
