// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/inventory"
	"github.com/volley-batch/volley/sharding"
)

// takenRows has the receipts that a new job takes from a table's folder. They count their records in the order of the
// rows, and a renumbering gives those of the job. So a shuffled source makes no more receipts than a sorted one.
type takenRows struct {
	entries []byte
	// last is the receipt that may still grow, and is not among the entries.
	last    inventory.ReceiptRun
	numbers sharding.Renumbering
}

// addReceipt takes the receipt of records that have none yet.
func (t *takenRows) addReceipt(r inventory.ReceiptRun) {
	position := t.numbers.Len()
	t.numbers.Add(sharding.Move{From: position, To: r.FirstRecord, Count: r.Records})
	if joined, ok := t.last.Join(r.Receipt); ok {
		t.last.Receipt = joined
		return
	}
	if position > 0 {
		t.entries = inventory.AppendReceipt(t.entries, t.last)
	}
	t.last = inventory.ReceiptRun{FirstRecord: position, Receipt: r.Receipt}
}

// toRowSource is called when all receipts were added, and there is at least one.
func (t *takenRows) toRowSource() *rowSource {
	chunk := state.RowChunk{Held: inventory.AppendReceipt(t.entries, t.last)}
	return &rowSource{records: t.numbers.Len(), chunks: []state.RowChunk{chunk}, numbers: &t.numbers}
}
