// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"context"
	"fmt"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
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

// EachReceipt calls f with the receipts of a map that has so many records, in the order of arrival. Of several for one
// record the last counts.
func EachReceipt(ctx context.Context, blobs dataset.Blobs, earlier []*volleyv1.EarlierRows, chunks []state.RowChunk, records uint64, f func(ReceiptRun)) error {
	for _, e := range earlier {
		numbers, err := ReadRenumbering(ctx, blobs, e, records)
		if err != nil {
			return err
		}
		stored := make([]state.RowChunk, len(e.GetBlobs()))
		for n, digest := range e.GetBlobs() {
			stored[n].Digest = string(digest)
		}
		if err := new(RowCursor).eachNewReceipt(ctx, blobs, stored, func(r ReceiptRun) {
			for move := range numbers.MovesIn(r.RecordRun()) {
				f(ReceiptRun{move.To, r.OfRecords(move.Old()).Receipt})
			}
		}); err != nil {
			return fmt.Errorf("rows of job %d: %w", e.GetJob(), err)
		}
	}
	return new(RowCursor).eachNewReceipt(ctx, blobs, chunks, skipUnknownRecords(records, f))
}

// skipUnknownRecords guards f against a worker's receipts for records that the map does not have.
func skipUnknownRecords(records uint64, f func(ReceiptRun)) func(ReceiptRun) {
	return func(r ReceiptRun) {
		if r.RecordRun().End() <= records {
			f(r)
		}
	}
}
