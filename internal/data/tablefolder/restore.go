// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/data/inventory"
	"github.com/volley-batch/volley/internal/data/parquetpart"
	"github.com/volley-batch/volley/sharding"
)

// restoreJob is the number under which Restore stages files. No job has it.
const restoreJob = 0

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
	drops, err := ListDrops(ctx, to)
	if err != nil {
		return Restored{}, err
	}
	if id == 0 && len(drops) > 0 {
		id = drops[len(drops)-1].ID
	}
	if !slices.ContainsFunc(drops, func(d Drop) bool { return d.ID == id }) {
		return Restored{}, fmt.Errorf("%s: %w", to, ErrNoDrop)
	}
	p := NewPublisher(PublisherOptions{
		Options:         Options{To: to, CheckLease: func(context.Context) error { return nil }, actsForOwner: true},
		Job:             restoreJob,
		SubmittedAt:     max(time.Now().UnixMilli(), drops[len(drops)-1].ID+1),
		MayStillPublish: func(context.Context, uint64) (bool, error) { return true, nil },
	})
	l, err := p.scanFolder(ctx)
	if err != nil {
		return Restored{}, err
	}
	l.aside = slices.DeleteFunc(l.aside, func(f *partFile) bool { return f.aside.drop != id })
	if err := l.readAsideFooters(ctx, &p.schemas); err != nil {
		return Restored{}, err
	}
	returning := findReturningRows(l)
	staying, err := prepareRuns(ctx, &p.options.Options, l, returning)
	if err != nil {
		return Restored{}, err
	}
	if err := p.dropMisfits(ctx, l, staying); err != nil {
		return Restored{}, err
	}
	p.keepRows(staying)
	p.keepRows(returning)
	restored := Restored{Rows: returning.countRows(), Replaced: collectRows(l.listInTable()).countRows() - staying.countRows(), DropID: p.note.SubmittedAt}
	return restored, p.Finish(ctx)
}

// findReturningRows returns the rows of l.aside that the table lacks. After a kill a row may be in several files.
func findReturningRows(l *listing) rowSets {
	returning := rowSets{}
	present := collectRows(l.listInTable())
	for _, f := range l.aside {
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
	var returning []*tablePart
	for _, f := range l.aside {
		if f.rows != nil {
			returning = append(returning, &tablePart{chosen: f})
		}
	}
	schema, err := p.findCommonSchema(ctx, returning)
	if err != nil {
		return err
	}
	for _, f := range l.listInTable() {
		if f.rows == nil {
			continue
		}
		if _, err := parquetpart.CommonSchema(schema, f.schema); err == nil {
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

// prepareRuns tells the runs of the returning rows their new parts, and returns the rows of the table that stay.
func prepareRuns(ctx context.Context, o *Options, l *listing, returning rowSets) (rowSets, error) {
	runs, err := readRuns(ctx, o.To)
	if err != nil {
		return nil, err
	}
	aside := indexFiles(l.aside)
	known := rowSets{}
	var replacing []*keySet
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
			return nil, err
		}
	}
	staying := rowSets{}
	if known.countRows() == returning.countRows() {
		found, err := findStayingRows(ctx, runs, indexFiles(l.listInTable()), rowSets{}, replacing...)
		if err != nil {
			return nil, err
		}
		staying = found.all
	}
	for _, f := range l.listInTable() { // what a run has taken back already
		if len(aside[f.id]) > 0 && f.rows != nil {
			staying.ofPart(f.id).Union(f.rows)
		}
	}
	return staying, nil
}
