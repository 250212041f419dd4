// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"context"
	"fmt"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/inventory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// EachReceipt calls f with the receipts of a map that has so many records, in the order of arrival. Of several for one
// record the last counts.
func EachReceipt(ctx context.Context, blobs dataset.Blobs, earlier []*volleyv1.EarlierRows, chunks []state.RowChunk, records uint64, f func(inventory.ReceiptRun)) error {
	for _, e := range earlier {
		numbers, err := ReadRenumbering(ctx, blobs, e, records)
		if err != nil {
			return err
		}
		stored := make([]state.RowChunk, len(e.GetBlobs()))
		for n, digest := range e.GetBlobs() {
			stored[n].Digest = string(digest)
		}
		if err := new(RowCursor).eachNewReceipt(ctx, blobs, stored, func(r inventory.ReceiptRun) {
			for move := range numbers.MovesIn(r.RecordRun()) {
				f(r.Moved(move))
			}
		}); err != nil {
			return fmt.Errorf("rows of job %d: %w", e.GetJob(), err)
		}
	}
	return new(RowCursor).eachNewReceipt(ctx, blobs, chunks, skipUnknownRecords(records, f))
}

// skipUnknownRecords guards f against a worker's receipts for records that the map does not have.
func skipUnknownRecords(records uint64, f func(inventory.ReceiptRun)) func(inventory.ReceiptRun) {
	return func(r inventory.ReceiptRun) {
		if r.RecordRun().End() <= records {
			f(r)
		}
	}
}
