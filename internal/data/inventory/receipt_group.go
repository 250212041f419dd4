// SPDX-License-Identifier: Apache-2.0

package inventory

import (
	"iter"
	"sort"

	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/sharding"
)

// ReceiptGroup is the receipt of records whose rows follow each other, while their numbers need not. So a question about
// rows costs no more after the source was shuffled.
type ReceiptGroup struct {
	rows.Receipt
	// numbers maps ascending positions to the numbers of records. Those of the group begin at firstPosition.
	numbers       []sharding.Move
	firstPosition uint64
}

// byPosition returns the receipt with positions in place of the records' numbers.
func (g ReceiptGroup) byPosition() ReceiptRun { return ReceiptRun{g.firstPosition, g.Receipt} }

// RowRun returns the numbers of its rows in the part.
func (g ReceiptGroup) RowRun() sharding.Run { return g.byPosition().RowRun() }

// WithRowsIn is ReceiptRun.WithRowsIn for a group.
func (g ReceiptGroup) WithRowsIn(held *sharding.Set) iter.Seq[ReceiptGroup] {
	return func(yield func(ReceiptGroup) bool) {
		for r := range g.byPosition().WithRowsIn(held) {
			if !yield(ReceiptGroup{r.Receipt, g.numbers, r.FirstRecord}) {
				return
			}
		}
	}
}

// Runs yields a receipt for each run of successive records, in the order of their rows.
func (g ReceiptGroup) Runs() iter.Seq[ReceiptRun] {
	return func(yield func(ReceiptRun) bool) {
		end := g.firstPosition + g.Records
		i := sort.Search(len(g.numbers), func(i int) bool { return g.numbers[i].Old().End() > g.firstPosition })
		for position := g.firstPosition; position < end; i++ {
			move := g.numbers[i]
			count := min(move.Old().End(), end) - position
			if !yield(ReceiptRun{move.To + position - move.From, g.Slice(position-g.firstPosition, count)}) {
				return
			}
			position += count
		}
	}
}
