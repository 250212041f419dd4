// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"slices"
	"testing"

	"github.com/volley-batch/volley/internal/data/inventory"
	"github.com/volley-batch/volley/internal/data/rows"
)

func TestShuffledRecordsShareReceiptsAndKeepTheirRows(t *testing.T) {
	t.Parallel()
	want := []inventory.ReceiptRun{
		{FirstRecord: 8, Receipt: rows.Receipt{Records: 1}},
		{FirstRecord: 5, Receipt: rows.Receipt{Part: 7, FirstRow: 0, Rows: 2, Records: 2}},
		{FirstRecord: 0, Receipt: rows.Receipt{Part: 7, FirstRow: 4, Rows: 2, Records: 1}},
		{FirstRecord: 3, Receipt: rows.Receipt{Part: 7, FirstRow: 6, Rows: 2, Records: 1}},
		{FirstRecord: 1, Receipt: rows.Receipt{Part: 9, FirstRow: 8, Rows: 2, Records: 1}},
	}
	var taken takenRows
	for _, r := range want {
		taken.addReceipt(r)
	}
	source := taken.toRowSource()
	var got []inventory.ReceiptRun
	stored := 0
	err := inventory.EachReceipt(source.chunks[0].Held, func(r inventory.ReceiptRun) {
		stored++
		for move := range source.numbers.MovesIn(r.RecordRun()) {
			got = append(got, r.Moved(move))
		}
	})
	if err != nil || stored != 3 || !slices.Equal(got, want) {
		t.Errorf("%d receipts say %v, %v; want 3 that say %v", stored, got, err, want)
	}
}
