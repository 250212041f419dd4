// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/inventory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// afterAllNames is greater than any text in UTF-8.
const afterAllNames = "\xff"

// RangeMatcher finds the rows of loose objects while they are being listed, in the table as it was opened. The identity of
// an object includes its name, so a range is compared only with the ranges of earlier runs that overlap it.
// It is not safe for concurrent use.
type RangeMatcher struct {
	options   *Options
	table     tableState
	inventory *inventory.Inventory
	// runs are those whose rows count, the newest first.
	runs []*indexedRun
	// units are those that were matched, with so many records.
	units   []*volleyv1.Unit
	records uint64
	// reusedRows counts the published rows that they have taken.
	reusedRows uint64
}

// placedPiece is a piece of identities with the number of its first record, and the bounds of its objects' names.
type placedPiece struct {
	*volleyv1.IdentityPiece
	firstRecord         uint64
	firstName, lastName string
}

func placePieces(units []*volleyv1.Unit, firstRecord uint64) (pieces []placedPiece) {
	for _, u := range units {
		for _, p := range u.GetIdentities() {
			pieces = append(pieces, placedPiece{p, firstRecord, u.GetName(), cmp.Or(u.GetLastName(), afterAllNames)})
			firstRecord += uint64(p.GetRecords())
		}
	}
	return pieces
}

// indexedRun finds the records of a run by name, and their receipts by number.
type indexedRun struct {
	// pieces are in the order of their first names. reach has for each the greatest last name up to there.
	pieces   []placedPiece
	reach    []string
	byDigest map[string]placedPiece
	// receipts are in the order of their records.
	receipts []inventory.ReceiptRun
}

func indexRun(r *run, held *inventory.Inventory, files fileIndex) *indexedRun {
	units := decodeUnits(r.message.GetUnits())
	if len(units) == 0 { // an exact plan, whose names are not known
		units = []*volleyv1.Unit{{Identities: dataOf(r.spec).GetIdentities()}}
	}
	x := &indexedRun{pieces: placePieces(units, 0), byDigest: map[string]placedPiece{}}
	slices.SortFunc(x.pieces, func(a, b placedPiece) int { return strings.Compare(a.firstName, b.firstName) })
	reach := ""
	for _, p := range x.pieces {
		reach = max(reach, p.lastName)
		x.reach = append(x.reach, reach)
		x.byDigest[string(p.GetDigest())] = p
	}
	r.eachHeldReceipt(files, func(receipt inventory.ReceiptRun, isVouched bool) {
		if isVouched {
			x.receipts = slices.AppendSeq(x.receipts, receipt.WithRowsIn(held.Parts[receipt.Part].Rows))
		}
	})
	slices.SortFunc(x.receipts, compareFirstRecords)
	return x
}

func compareFirstRecords(a, b inventory.ReceiptRun) int {
	return cmp.Compare(a.FirstRecord, b.FirstRecord)
}

// findOverlapping returns the positions of the pieces that may have objects of another one.
func (x *indexedRun) findOverlapping(other placedPiece) (found []int) {
	first, _ := slices.BinarySearch(x.reach, other.firstName)
	for i := first; i < len(x.pieces) && x.pieces[i].firstName <= other.lastName; i++ {
		if x.pieces[i].lastName >= other.firstName {
			found = append(found, i)
		}
	}
	return found
}

// appendReceipts appends those of some records, under their new numbers.
func (x *indexedRun) appendReceipts(list []inventory.ReceiptRun, move sharding.Move) []inventory.ReceiptRun {
	old := move.Old()
	first := sort.Search(len(x.receipts), func(i int) bool { return x.receipts[i].RecordRun().End() > old.First })
	for _, r := range x.receipts[first:] {
		from := max(r.FirstRecord, old.First)
		end := min(r.RecordRun().End(), old.End())
		if from >= old.End() {
			break
		}
		if from < end {
			list = append(list, r.Moved(sharding.Move{From: from, To: move.To + from - old.First, Count: end - from}))
		}
	}
	return list
}

// pairRecords finds the records of the run that equal those of some pieces. read returns the identities in one of those.
func (x *indexedRun) pairRecords(ctx context.Context, o *Options, pieces []placedPiece, read func(placedPiece) ([]uint64, error)) (moves []sharding.Move, _ error) {
	numberOf := map[uint64]uint64{} // by identity
	var candidates []int
	for _, p := range pieces {
		if same, ok := x.byDigest[string(p.GetDigest())]; ok {
			moves = append(moves, sharding.Move{From: same.firstRecord, To: p.firstRecord, Count: uint64(p.GetRecords())})
			continue
		}
		overlapping := x.findOverlapping(p)
		if len(overlapping) == 0 {
			continue
		}
		candidates = append(candidates, overlapping...)
		ids, err := read(p)
		if err != nil {
			return nil, err
		}
		for n, id := range ids {
			numberOf[id] = p.firstRecord + uint64(n)
		}
	}
	slices.Sort(candidates)
	candidates = slices.Compact(candidates)
	reader := pieceReader{options: o, isStored: true, mayBeNeeded: func(int) bool { return true }}
	for _, i := range candidates {
		reader.pieces = append(reader.pieces, x.pieces[i].IdentityPiece)
	}
	for n, i := range candidates {
		ids, err := reader.read(ctx, n)
		if err != nil && !isLost(err) { // the records of a lost piece run again
			return nil, err
		}
		for offset, id := range ids {
			if to, ok := numberOf[id]; ok {
				moves = appendMove(moves, x.pieces[i].firstRecord+uint64(offset), to)
			}
		}
	}
	return moves, nil
}

func appendMove(moves []sharding.Move, from, to uint64) []sharding.Move {
	if n := len(moves); n > 0 && moves[n-1].Old().End() == from && moves[n-1].New().End() == to {
		moves[n-1].Count++
		return moves
	}
	return append(moves, sharding.Move{From: from, To: to, Count: 1})
}

// Begin takes UnitPlan.reused_runs, and the units with which the job was submitted.
func (m *RangeMatcher) Begin(ctx context.Context, reusedRuns []int64, planned []*volleyv1.Unit) error {
	files := indexFiles(m.table.reusable)
	for _, r := range m.table.runs {
		if r.spec != nil && slices.Contains(reusedRuns, r.message.GetFacts().GetCreatedAt()) {
			m.runs = append(m.runs, indexRun(r, m.inventory, files))
		}
	}
	_, err := m.takeRows(ctx, planned, nil)
	return err
}

// Match takes the job's next units, and returns their done records with AddUnitsRequest.receipts. contents has pieces of
// theirs by digest. It may lack those that Options.ReadBlob or the table has.
func (m *RangeMatcher) Match(ctx context.Context, units []*volleyv1.Unit, contents map[string][]byte) (done *sharding.Set, receipts []byte, _ error) {
	taken, err := m.takeRows(ctx, units, contents)
	slices.SortFunc(taken, compareFirstRecords)
	done = new(sharding.Set)
	for _, r := range taken {
		done.AddRange(r.FirstRecord, r.Records)
		receipts = inventory.AppendReceipt(receipts, r)
	}
	return done, receipts, err
}

// takeRows is Match without the encoding, in no order.
func (m *RangeMatcher) takeRows(ctx context.Context, units []*volleyv1.Unit, contents map[string][]byte) ([]inventory.ReceiptRun, error) {
	read := func(p placedPiece) ([]uint64, error) {
		if ids, ok := dataset.IdentitiesInPiece(p.IdentityPiece, contents[string(p.GetDigest())]); ok {
			return ids, nil
		}
		return readPiece(ctx, m.options, p.IdentityPiece, false)
	}
	pieces := placePieces(units, m.records)
	wanted := new(sharding.Set)
	for _, u := range units {
		wanted.AddRange(m.records, u.GetRecords())
		m.records += u.GetRecords()
	}
	m.units = append(m.units, units...)
	var taken, unpublished []inventory.ReceiptRun
	take := func(r inventory.ReceiptRun) {
		for _, records := range slices.Collect(wanted.RangesIn(r.RecordRun())) {
			wanted.RemoveRange(records.First, records.Count)
			taken = append(taken, r.OfRecords(records))
		}
	}
	for _, x := range m.runs {
		pieces = slices.DeleteFunc(pieces, func(p placedPiece) bool {
			return len(slices.Collect(wanted.RangesIn(sharding.Run{First: p.firstRecord, Count: uint64(p.GetRecords())}))) == 0
		})
		moves, err := x.pairRecords(ctx, m.options, pieces, read)
		if err != nil {
			return nil, err
		}
		var found []inventory.ReceiptRun
		for _, move := range moves {
			found = x.appendReceipts(found, move)
		}
		for _, r := range found {
			if r.Rows > 0 && !m.inventory.Parts[r.Part].IsPublished {
				unpublished = append(unpublished, r)
				continue
			}
			take(r)
		}
	}
	for _, r := range taken {
		m.reusedRows += r.RowRun().Count
	}
	for _, r := range unpublished { // what the table has comes before what was set aside
		take(r)
	}
	return taken, nil
}

// Finish follows the last Match, once Options.ReadBlob has the pieces that the table lacks. It returns what Open would
// have for all records, and how many rows the job drops. It returns nil if the job reuses every row.
func (m *RangeMatcher) Finish(ctx context.Context) (_ *Opened, droppedRows uint64, _ error) {
	published := m.inventory.PublishedRows()
	if m.reusedRows >= published {
		return nil, 0, nil
	}
	o := *m.options
	o.Spec = dataset.SpecWithUnits(o.Spec, m.units)
	dataOf(o.Spec).Units.HoldsBackRows = false
	opened, err := m.table.compareWithJob(ctx, &o)
	if err != nil {
		return nil, 0, err
	}
	return opened, published - min(m.reusedRows+opened.History.StayingRows, published), nil
}
