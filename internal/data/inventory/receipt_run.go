// SPDX-License-Identifier: Apache-2.0

package inventory

import (
	"bytes"
	"iter"

	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/sharding"
)

// ReceiptRun is the receipt of the records from FirstRecord on.
type ReceiptRun struct {
	FirstRecord uint64
	rows.Receipt
}

// RecordRun returns the numbers of its records.
func (r ReceiptRun) RecordRun() sharding.Run {
	return sharding.Run{First: r.FirstRecord, Count: r.Records}
}

// RowRun returns the numbers of their rows in the part.
func (r ReceiptRun) RowRun() sharding.Run {
	return sharding.Run{First: r.FirstRow, Count: r.Records * r.Rows}
}

// OfRecords returns the receipt of some of its records.
func (r ReceiptRun) OfRecords(records sharding.Run) ReceiptRun {
	return ReceiptRun{records.First, r.Slice(records.First-r.FirstRecord, records.Count)}
}

// Moved returns the receipt of some of its records under their new numbers.
func (r ReceiptRun) Moved(move sharding.Move) ReceiptRun {
	return ReceiptRun{move.To, r.OfRecords(move.Old()).Receipt}
}

// Among yields the receipts of those of its records that are in a set.
func (r ReceiptRun) Among(records *sharding.Bitmap) iter.Seq[ReceiptRun] {
	return func(yield func(ReceiptRun) bool) {
		for run := range records.RunsIn(r.RecordRun()) {
			if !yield(r.OfRecords(run)) {
				return
			}
		}
	}
}

// WithRowsIn yields the receipts of those of its records that have all their rows in a set, which may be nil.
func (r ReceiptRun) WithRowsIn(held *sharding.Set) iter.Seq[ReceiptRun] {
	return func(yield func(ReceiptRun) bool) {
		if r.Rows == 0 {
			yield(r)
			return
		}
		if held == nil {
			return
		}
		for run := range held.RangesIn(r.RowRun()) {
			first := (run.First - r.FirstRow + r.Rows - 1) / r.Rows
			end := (run.End() - r.FirstRow) / r.Rows
			if first < end && !yield(r.OfRecords(sharding.Run{First: r.FirstRecord + first, Count: end - first})) {
				return
			}
		}
	}
}

// AppendReceipt appends a receipt to a sequence of entries.
func AppendReceipt(dst []byte, r ReceiptRun) []byte {
	var text [64]byte // spares an allocation
	return rows.Append(dst, rows.Entry{Record: r.FirstRecord, Text: r.AppendTo(text[:0])})
}

// EachReceipt calls f with the receipts in a sequence of entries.
func EachReceipt(entries []byte, f func(ReceiptRun)) error {
	for e, err := range rows.ReadRuns(bytes.NewReader(entries)) {
		if err != nil {
			return err
		}
		if receipt, ok := e.Receipt(); ok {
			f(ReceiptRun{e.Record, receipt})
		}
	}
	return nil
}
