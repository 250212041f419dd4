// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/data/parquetpart"
)

// wholeFile describes a file in which Volley cannot find the rows of a record: a part of a Writer, or a part that a user
// has changed, and may have sorted or filtered. Such a file is only ever moved as it is.
type wholeFile struct {
	// name is the one that it has or had in the table.
	name string
	// rows is 0 if it cannot be read, or if other files have its rows. No restore then brings it back.
	rows uint64
	// isKept: Volley's record does not show that it has made these bytes, so it never deletes them.
	isKept bool
}

func (w *wholeFile) isWriterPart() bool { return !publishedName.MatchString(w.name) }

// changedPartName is for a file that was changed while it was set aside. It has a word in place of the checksum.
func changedPartName(id uint64) string {
	return fmt.Sprintf("part-%010d-%020d-MODIFIED.parquet", 0, id)
}

// originalPartName is for a file that is kept although its rows were copied to others.
func originalPartName(f *partFile) string {
	return fmt.Sprintf("part-%010d-%020d-ORIGINAL.parquet", f.firstRecord, f.id)
}

func listWhole(files []*partFile) []*partFile {
	return slices.DeleteFunc(slices.Clone(files), func(f *partFile) bool { return f.whole == nil })
}

func listNames(whole []*partFile) (names []string) {
	for _, f := range whole {
		names = append(names, f.whole.name)
	}
	return names
}

func countRowsOf(files []*partFile) (rows uint64) {
	for _, f := range files {
		rows += f.countRows()
	}
	return rows
}

// wholeFileFacts decide whether a whole file stays in the table.
type wholeFileFacts struct {
	hasRows, isForeign bool
	// isInTheWay: a restored file has its name, or types that do not fit.
	isInTheWay bool
	// wasBesideRestored: the table had it together with the rows that are restored.
	wasBesideRestored bool
	// hasKnownRecords: the runs name the records of all rows that it stands for. hasReplacedRecord: one gets new rows.
	hasKnownRecords, hasReplacedRecord bool
}

func (f wholeFileFacts) staysInTable() bool {
	switch {
	case !f.hasRows: // readers would fail on it
		return false
	case f.isForeign:
		return true
	case f.isInTheWay:
		return false
	case !f.hasKnownRecords: // any new row might double one of its own
		return f.wasBesideRestored
	}
	return !f.hasReplacedRecord
}

// replacement says which rows of the table a job or a restore replaces. The zero value replaces all.
type replacement struct {
	// With adds, only the records with these keys are replaced.
	adds bool
	keys []*keySet

	// For a restore: its Drop.ID, the whole files that come back, and the schema of all that does, which may be nil.
	drop      int64
	returning []*partFile
	schema    *parquetpart.Schema
}

// wholeFilePlan sorts the whole files of a table. A submit announces it, and a writer carries it out.
type wholeFilePlan struct {
	staying, leaving, foreign []*partFile
	// stayingNames has those of the staying and the foreign files.
	stayingNames map[string]bool
}

// planWholeFiles takes a listing whose manifest is up to date.
func (r replacement) planWholeFiles(ctx context.Context, l *listing, runs []*run) (plan wholeFilePlan, _ error) {
	files := slices.Concat(listWhole(l.files), l.writerParts)
	if len(files) == 0 {
		return plan, nil
	}
	plan.stayingNames = map[string]bool{}
	named := collectNamedRows(runs)
	var untouched stayingRows
	if r.adds {
		var err error
		if untouched, err = findStayingRows(ctx, runs, indexFiles(l.manifest.listOriginals(files)), l.manifest.Outdated.clone(), r.keys...); err != nil {
			return plan, err
		}
	}
	for _, f := range files {
		entry := l.manifest.Parts[f.whole.name]
		facts := wholeFileFacts{
			hasRows: f.whole.rows > 0, isForeign: entry.IsForeign, isInTheWay: r.isInTheWay(f),
			wasBesideRestored: r.drop != 0 && slices.Contains(l.manifest.WholeBefore[r.drop], f.whole.name),
			hasKnownRecords:   named.covers(entry.Rows), hasReplacedRecord: !untouched.all.covers(entry.Rows),
		}
		plan.stayingNames[f.whole.name] = facts.staysInTable()
		switch {
		case !facts.staysInTable():
			plan.leaving = append(plan.leaving, f)
		case facts.isForeign:
			plan.foreign = append(plan.foreign, f)
		default:
			plan.staying = append(plan.staying, f)
		}
	}
	return plan, nil
}

func (r replacement) isInTheWay(f *partFile) bool {
	if f.schema != nil {
		if _, err := parquetpart.CommonSchema(r.schema, f.schema); err != nil {
			return true
		}
	}
	return slices.ContainsFunc(r.returning, func(back *partFile) bool { return back.whole.name == f.whole.name })
}

// asParts returns, for findCommonSchema, the files whose schemas are known.
func asParts(files []*partFile) (parts []*tablePart) {
	for _, f := range files {
		if f.schema != nil {
			parts = append(parts, &tablePart{chosen: f})
		}
	}
	return parts
}
