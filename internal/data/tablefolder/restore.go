// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/data/inventory"
	"github.com/volley-batch/volley/internal/data/parquetpart"
	"github.com/volley-batch/volley/sharding"
)

// ErrNoDrop says that a table has no such rows set aside.
var ErrNoDrop = errors.New("no such rows are set aside")

// Restored counts the rows that have come back, and those that have made room for them and are set aside in turn.
type Restored struct {
	Rows, Replaced uint64
	// DropID is that of the latter.
	DropID int64
}

// Restore adds the rows of a Drop to the table, as an adding run would: they replace the rows of records with the same
// keys, and those whose types do not fit theirs. If the records of some are not known, they replace all rows.
// With an id of 0 it takes the newest drop.
//
// It needs no coordinator, and stops any job that still writes the table. After a kill, call it again with the same id.
func Restore(ctx context.Context, to string, id int64) (Restored, error) {
	aside, err := listAside(ctx, to)
	if err != nil {
		return Restored{}, err
	}
	drops := slices.DeleteFunc(groupByDrop(aside), func(d Drop) bool { return d.Rows == 0 })
	if id == 0 && len(drops) > 0 {
		id = drops[len(drops)-1].ID
	}
	if !slices.ContainsFunc(drops, func(d Drop) bool { return d.ID == id }) {
		return Restored{}, fmt.Errorf("%s: %w", to, ErrNoDrop)
	}
	p := newOwnersPublisher(to, aside)
	l, err := p.scanFolder(ctx)
	if err != nil {
		return Restored{}, err
	}
	l.aside = slices.DeleteFunc(l.aside, func(f *partFile) bool { return f.aside.drop != id || f.countRows() == 0 })
	if len(l.aside) == 0 {
		return Restored{}, fmt.Errorf("the files in %s with the ID %d cannot be read", asideFolder, id)
	}
	runs, err := readRuns(ctx, &p.options.Options)
	if err != nil {
		return Restored{}, err
	}
	p.heldBack = findHeldBackParts(runs)
	inTable := slices.DeleteFunc(l.listInTable(), p.heldBack.has)
	returning := findReturningRows(l.aside, slices.Concat(inTable, l.manifest.listOriginals(l.aside)))
	if err := p.planReplacement(ctx, l, runs, returning); err != nil {
		return Restored{}, err
	}
	staying, err := findUnreplacedRows(ctx, p.replaced, runs, l.aside, inTable)
	if err != nil {
		return Restored{}, err
	}
	if err := p.dropMisfits(ctx, l, staying); err != nil {
		return Restored{}, err
	}
	whole, err := p.replaced.planWholeFiles(ctx, l, runs)
	if err != nil {
		return Restored{}, err
	}
	p.keepRows(staying)
	p.keepRows(returning)
	restored := Restored{
		Rows: returning.countRows() + countRowsOf(p.replaced.returning), DropID: p.note.SubmittedAt,
		Replaced: collectRows(inTable).countRows() - staying.countRows() + countRowsOf(whole.leaving),
	}
	return restored, p.Finish(ctx)
}

// planReplacement finds out what the files of l.aside replace.
func (p *Publisher) planReplacement(ctx context.Context, l *listing, runs []*run, returning rowSets) (err error) {
	o := &p.options.Options
	r := replacement{drop: l.aside[0].aside.drop}
	r.keys, r.adds, err = prepareRuns(ctx, o, runs, l.aside, returning)
	if err != nil {
		return err
	}
	named := collectNamedRows(runs)
	for _, f := range slices.Backward(listWhole(l.aside)) {
		if r.isInTheWay(f) { // a move in S3 was killed and repeated
			continue
		}
		r.returning = append(r.returning, f)
		r.adds = r.adds && named.covers(l.manifest.Parts[f.whole.name].Rows)
	}
	if err := inParallel(ctx, r.returning, func(f *partFile) error {
		if f.isWriterPart() { // no part of a task stays beside it
			return nil
		}
		return f.readFooter(ctx, &p.schemas)
	}); err != nil {
		return err
	}
	r.keys = append(r.keys, listKeysOf(o, runs, indexFiles(l.manifest.listOriginals(r.returning)))...)
	r.schema, err = p.findCommonSchema(ctx, asParts(l.aside))
	if _, isConflict := errors.AsType[*parquetpart.ConflictError](err); isConflict { // a user's files come back as they were
		for _, f := range listWhole(l.aside) {
			f.schema = nil
		}
		r.schema, err = p.findCommonSchema(ctx, asParts(l.aside))
	}
	p.replaced = r
	return err
}

// listKeysOf returns the keys of the records that have rows in some files.
func listKeysOf(o *Options, runs []*run, files fileIndex) (keys []*keySet) {
	for _, r := range runs {
		records := sharding.NewBitmap(dataOf(r.spec).GetRecords())
		hasRecords := false
		r.eachHeldReceipt(files, func(held inventory.ReceiptRun, _ bool) {
			if held.Rows > 0 {
				records.Add(held.RecordRun())
				hasRecords = true
			}
		})
		if hasRecords {
			keys = append(keys, &keySet{options: o, spec: r.spec, only: records})
		}
	}
	return keys
}

// findReturningRows returns the rows set aside that the table lacks. After a kill a row may be in several files.
func findReturningRows(aside, inTable []*partFile) rowSets {
	returning := rowSets{}
	present := collectRows(inTable)
	for _, f := range aside {
		if f.rows == nil {
			continue
		}
		missing := f.rows.Clone()
		missing.Subtract(present.ofPart(f.aside.origin))
		missing.Subtract(present.ofPart(f.id))
		present.ofPart(f.aside.origin).Union(f.rows)
		returning[f.id] = missing
	}
	return returning
}

// dropMisfits takes out of staying the parts whose types do not fit those of l.aside.
func (p *Publisher) dropMisfits(ctx context.Context, l *listing, staying rowSets) error {
	returning := asParts(l.aside)
	for _, f := range l.listInTable() {
		if f.rows == nil {
			continue
		}
		if _, err := parquetpart.CommonSchema(p.replaced.schema, f.schema); err == nil {
			continue
		}
		_, err := p.findCommonSchema(ctx, append(slices.Clip(returning), &tablePart{chosen: f})) // the column may be blank
		if _, isConflict := errors.AsType[*parquetpart.ConflictError](err); isConflict {
			delete(staying, f.id)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// prepareRuns tells the runs of the returning rows their new parts, and returns the keys of their records.
func prepareRuns(ctx context.Context, o *Options, runs []*run, files []*partFile, returning rowSets) (replacing []*keySet, areAllKnown bool, _ error) {
	aside := indexFiles(files)
	known := rowSets{}
	for _, r := range runs {
		var lists receiptLists
		records := sharding.NewBitmap(dataOf(r.spec).GetRecords())
		r.eachHeldReceipt(aside, func(held inventory.ReceiptRun, isVouched bool) {
			if held.Rows == 0 {
				return
			}
			for receipt := range held.WithRowsIn(returning[held.Part]) {
				lists.add(receipt, isVouched)
				known.add(receipt.Receipt)
				records.Add(receipt.RecordRun())
			}
		})
		if lists.isEmpty() {
			continue
		}
		replacing = append(replacing, &keySet{options: o, spec: r.spec, only: records})
		if err := appendRunFile(ctx, o.To, r, lists.toMessage(nil)); err != nil {
			return nil, false, err
		}
	}
	return replacing, known.countRows() == returning.countRows(), nil
}

// findUnreplacedRows returns the rows of tasks' parts that stay in the table when some files are restored.
func findUnreplacedRows(ctx context.Context, r replacement, runs []*run, restored, inTable []*partFile) (rowSets, error) {
	aside := indexFiles(restored)
	staying := rowSets{}
	if r.adds {
		found, err := findStayingRows(ctx, runs, indexFiles(inTable), rowSets{}, r.keys...)
		if err != nil {
			return nil, err
		}
		staying = found.all
	}
	for _, f := range inTable { // what a run has taken back already
		if len(aside[f.id]) > 0 && f.rows != nil {
			staying.ofPart(f.id).Union(f.rows)
		}
	}
	return staying, nil
}
