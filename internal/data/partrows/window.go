// SPDX-License-Identifier: Apache-2.0

package partrows

import (
	"cmp"
	"context"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/volley-batch/volley/internal/data/parquetpart"
	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// A window has so many rows. The first is small, so that the first rows come soon.
const (
	firstWindow = 1 << 10
	maxWindow   = 1 << 16
)

// rowReader returns the row at a position of a file. The row is valid until the next call.
type rowReader func(position uint64) ([]byte, error)

// window reads the rows of successive entries of a listing.
type window struct {
	table     *Table
	newReader func(*parquetpart.Part) (rowReader, error)
	// visit gets the entries in order. row is empty for one that has none.
	visit   func(entry *volleyv1.Child, row []byte) error
	entries []*volleyv1.Child
	buffer  []byte
}

func (w *window) visitAll(ctx context.Context, listing Listing) error {
	size := firstWindow
	for entry, err := range listing {
		if err != nil {
			return err
		}
		w.entries = append(w.entries, entry)
		if len(w.entries) < size {
			continue
		}
		if err := w.visitEntries(ctx); err != nil {
			return err
		}
		w.entries, size = w.entries[:0], min(8*size, maxWindow)
	}
	return w.visitEntries(ctx)
}

func (w *window) visitEntries(ctx context.Context) error {
	found := rows.NewSorter(rows.SorterMemory)
	defer found.Close()
	wantedByPart := map[uint64][]int{}
	for i, entry := range w.entries {
		if part := entry.GetPartRows().GetPart(); hasRow(entry) {
			wantedByPart[part] = append(wantedByPart[part], i)
		} else if err := w.keepRow(found, i, nil); err != nil {
			return err
		}
	}
	for _, wanted := range wantedByPart {
		slices.SortFunc(wanted, func(a, b int) int { return cmp.Compare(w.rowNumberOf(a), w.rowNumberOf(b)) })
		if err := w.table.usePart(ctx, w.entries[wanted[0]].GetPartRows(), func(p *parquetpart.Part) (err error) {
			wanted, err = w.readPart(ctx, p, wanted, found)
			return err
		}); err != nil {
			return err
		}
	}
	for e, err := range found.Sorted() {
		if err == nil {
			w.buffer, err = s2.Decode(w.buffer, e.Text)
		}
		if err == nil {
			err = w.visit(w.entries[e.Record], w.buffer)
		}
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		w.entries[e.Record] = nil // it may hold the row now
	}
	return nil
}

func (w *window) rowNumberOf(entry int) uint64 { return w.entries[entry].GetPartRows().GetFirstRow() }

// readPart adds the rows of some entries to found, and returns those that are left after an error.
func (w *window) readPart(ctx context.Context, p *parquetpart.Part, wanted []int, found *rows.Sorter) (left []int, _ error) {
	readRow, err := w.newReader(p)
	if err != nil {
		return wanted, err
	}
	position := uint64(0)
	for run := range p.OriginalRows().Ranges() {
		for ; len(wanted) > 0 && w.rowNumberOf(wanted[0]) >= run.First && w.rowNumberOf(wanted[0]) < run.End(); wanted = wanted[1:] {
			row, err := readRow(position + w.rowNumberOf(wanted[0]) - run.First)
			if err == nil {
				err = w.keepRow(found, wanted[0], row)
			}
			if err := cmp.Or(err, ctx.Err()); err != nil {
				return wanted, err
			}
		}
		position += run.Count
	}
	if len(wanted) > 0 {
		return wanted, errRowDropped
	}
	return nil, nil
}

// keepRow compresses the row: a mask is a thousand times larger here than in its part.
func (w *window) keepRow(found *rows.Sorter, entry int, row []byte) error {
	w.buffer = s2.Encode(w.buffer, row)
	return found.Add(rows.Entry{Record: uint64(entry), Text: w.buffer})
}
