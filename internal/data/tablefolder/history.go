// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"slices"

	"github.com/volley-batch/volley/internal/data/inventory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// History is what the runs of a folder mean for a new job. See TableHistory for the first three fields.
type History struct {
	Runs                     []*volleyv1.TableRun
	StayingRows, UnknownRows uint64
	// Of the staying rows, so many were made by another program, and so many written with another Map.key_columns.
	OfOtherProgram, WithOtherKey uint64
	// OfOtherRecords would stay if the job added.
	OfOtherRecords uint64
	// HasRowsOfOtherSource says that some of those are of a run over another source, most of whose records the job lacks.
	HasRowsOfOtherSource bool
	// HasResurfacedRows says that readers find rows twice, or rows that a run has dropped.
	HasResurfacedRows bool
	// These name its causes that a user should know of: a copy of dropped rows, and a changed part whose rows were merged.
	// What an interrupted run has left in a merged file is neither.
	HasCopiedRows, HasDoubledRows bool

	// hasSameProgram: some run has had the program of the new job.
	hasSameProgram bool
}

// readHistory compares the records of o.Spec with those of the runs. The footers of l were read.
func readHistory(ctx context.Context, o *Options, l *listing, runs []*run, reusableFiles []*partFile) (*History, error) {
	h := &History{}
	runs = slices.DeleteFunc(slices.Clone(runs), func(r *run) bool { return r.spec == nil })
	reusable := indexFiles(reusableFiles)
	published := indexFiles(l.listPublished())
	known := rowSets{}
	hasUnmatchedRecords := false
	var ofOtherSources []*run
	for _, r := range runs {
		h.hasSameProgram = h.hasSameProgram || o.HasProgramOf(r.spec)
		numbers, err := matchRecords(ctx, o, r, dataOf(o.Spec))
		if isLost(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if o.HasOtherSource != nil && o.HasOtherSource(r.spec) && 2*numbers.Len() < dataOf(r.spec).GetRecords() {
			ofOtherSources = append(ofOtherSources, r)
		}
		isAllMatched := numbers.Len() == dataOf(r.spec).GetRecords()
		r.eachHeldGroup(published, func(group inventory.ReceiptGroup, _ bool) {
			known.add(group.Receipt)
			hasUnmatchedRecords = hasUnmatchedRecords || (group.Rows > 0 && !isAllMatched)
		})
		var matched receiptLists
		r.eachHeldReceipt(reusable, func(receipt inventory.ReceiptRun, isVouched bool) {
			for move := range numbers.MovesIn(receipt.RecordRun()) {
				matched.add(receipt.Moved(move), isVouched)
			}
		})
		if mayMatchLater := holdsBackRows(o.Spec) && !isUnrelated(o.Spec, r); mayMatchLater || !matched.isEmpty() {
			h.Runs = append(h.Runs, matched.toMessage(r.message))
		}
	}
	h.UnknownRows = collectRows(l.listPublished()).countRows() - known.countRows()
	resurfaced := l.listResurfaced()
	h.HasResurfacedRows = resurfaced.countRows() > 0
	h.HasCopiedRows = l.listCopiedRows().countRows() > 0
	h.HasDoubledRows = l.listDoubledInChanged().countRows() > 0
	adds := o.Spec.GetResults().GetAdds()
	if holdsBackRows(o.Spec) || (!adds && !hasUnmatchedRecords) {
		return h, nil
	}
	keys := &keySet{options: o, spec: o.Spec}
	staying, err := findStayingRows(ctx, runs, published, resurfaced, keys)
	h.OfOtherRecords = staying.all.countRows()
	h.HasRowsOfOtherSource = slices.ContainsFunc(ofOtherSources, func(r *run) bool { return staying.byRun[r] > 0 })
	if !adds {
		return h, err
	}
	for r, count := range staying.byRun {
		h.StayingRows += count
		if !o.HasProgramOf(r.spec) {
			h.OfOtherProgram += count
		}
		if !keys.sharesKeysWith(r) {
			h.WithOtherKey += count
		}
	}
	return h, err
}

// collectRows returns the rows of files whose footers were read.
func collectRows(files []*partFile) rowSets {
	all := rowSets{}
	for _, f := range files {
		if f.rows != nil {
			all.ofPart(f.id).Union(f.rows)
		}
	}
	return all
}

// collectRowsByOrigin is collectRows with the ids that the rows had in the table.
func collectRowsByOrigin(files []*partFile) rowSets {
	all := rowSets{}
	for _, f := range files {
		if f.rows != nil {
			all.ofPart(f.originalID()).Union(f.rows)
		}
	}
	return all
}

// ReadRunFacts returns what the runs of a table were seen to use, the newest first.
func ReadRunFacts(ctx context.Context, to string, cache *RunCache) (facts []*volleyv1.RunFacts, hasNodeCheck bool, _ error) {
	runs, err := readRuns(ctx, &Options{To: to, RunCache: cache})
	for _, r := range runs {
		facts = append(facts, r.message.GetFacts())
		hasNodeCheck = hasNodeCheck || r.spec.GetProvenance().GetNodeCheck() != nil
	}
	return facts, hasNodeCheck, err
}
