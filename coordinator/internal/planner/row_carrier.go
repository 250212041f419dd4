// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"cmp"
	"context"
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/inventory"
	"github.com/volley-batch/volley/internal/data/rows"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxEarlierRows bounds DataSet.earlier_rows, each of which is renumbered at
// every rerun.
const maxEarlierRows = 8

// rowSource is an earlier job whose rows a new job takes.
type rowSource struct {
	job, records uint64
	earlier      []*volleyv1.EarlierRows
	chunks       []state.RowChunk
	// numbers maps the records whose rows count.
	numbers *sharding.Renumbering
}

// rowCarrier makes a new job refer to the rows of earlier ones, so that they
// outlive those jobs. It is used for one submit.
type rowCarrier struct {
	outputs *jobresults.OutputStore
	// records is the size of the new data set.
	records uint64
	list    []*volleyv1.EarlierRows
	// counts has for each element of list the number of its records.
	counts []uint64
	// hasReceipts: the tasks write the table.
	hasReceipts bool
}

// addSource adds the rows of a source. With markAll its records are listed even if
// they have no rows, so that a later job can tell which results were kept from
// another program.
func (c *rowCarrier) addSource(ctx context.Context, s rowSource, markAll bool) error {
	for _, e := range s.earlier {
		if len(e.GetBlobs()) == 0 {
			continue
		}
		numbers, err := jobresults.ReadRenumbering(ctx, c.outputs.Blobs, e, s.records)
		if err != nil {
			return err
		}
		if err := c.addEarlierRows(ctx, e.GetJob(), e.GetBlobs(), numbers.Then(s.numbers)); err != nil {
			return err
		}
	}
	if len(s.chunks) == 0 && !markAll {
		return nil
	}
	blobs, err := c.outputs.RowBlobs(ctx, s.chunks)
	if err != nil {
		return err
	}
	return c.addEarlierRows(ctx, s.job, blobs, s.numbers)
}

func (c *rowCarrier) addEarlierRows(ctx context.Context, job uint64, blobs [][]byte, numbers *sharding.Renumbering) error {
	if numbers.Len() == 0 {
		return nil
	}
	for _, digest := range blobs {
		// Its job may be removed before the new one exists.
		if err := c.outputs.KeepBlob(digest); err != nil {
			return err
		}
	}
	digest, err := c.outputs.WriteBlob(ctx, numbers.Encode)
	if err != nil {
		return err
	}
	c.list, c.counts = append(c.list, &volleyv1.EarlierRows{Job: job, Blobs: blobs, Renumbering: digest}), append(c.counts, numbers.Len())
	return nil
}

// finishEarlierRows returns the list for DataSet.earlier_rows. If it is too long, the last
// elements are merged, from the first one on that has no more records than
// those after it. So a row is copied only when its element at least doubles.
func (c *rowCarrier) finishEarlierRows(ctx context.Context) ([]*volleyv1.EarlierRows, error) {
	if len(c.list) <= maxEarlierRows {
		return c.list, nil
	}
	from, after := maxEarlierRows-1, uint64(0)
	for n, count := range slices.Backward(c.counts) {
		if count <= after {
			from = min(from, n)
		}
		after += count
	}
	merged := c.list[from:]
	c.list, c.counts = c.list[:from:from], c.counts[:from]
	var blobs [][]byte
	var open []byte
	flush := func() error {
		digest, err := c.outputs.PutBlob(ctx, open)
		blobs, open = append(blobs, digest), open[:0]
		return err
	}
	covered := sharding.NewBitmap(c.records)
	for _, e := range merged {
		numbers, err := jobresults.ReadRenumbering(ctx, c.outputs.Blobs, e, c.records)
		if err != nil {
			return nil, err
		}
		for move := range numbers.Moves() {
			covered.Add(move.New())
		}
		if err := c.eachEntry(ctx, e, numbers, func(entry rows.Entry) error {
			if open = rows.Append(open, entry); len(open) >= jobresults.PackSize {
				return flush()
			}
			return nil
		}); err != nil {
			return nil, err
		}
	}
	if len(open) > 0 {
		if err := flush(); err != nil {
			return nil, err
		}
	}
	same := new(sharding.Renumbering)
	for r := range covered.Runs() {
		same.Add(sharding.Move{From: r.First, To: r.First, Count: r.Count})
	}
	err := c.addEarlierRows(ctx, merged[len(merged)-1].GetJob(), blobs, same)
	return c.list, err
}

// eachEntry is jobresults.EachEarlierRow that leaves receipts as runs.
func (c *rowCarrier) eachEntry(ctx context.Context, e *volleyv1.EarlierRows, numbers *sharding.Renumbering, f func(rows.Entry) error) (err error) {
	if !c.hasReceipts {
		return jobresults.EachEarlierRow(ctx, c.outputs.Blobs, e, numbers, f)
	}
	readErr := jobresults.EachReceipt(ctx, c.outputs.Blobs, []*volleyv1.EarlierRows{e}, nil, c.records, func(r inventory.ReceiptRun) {
		if err == nil {
			err = f(rows.Entry{Record: r.FirstRecord, Text: r.AppendTo(nil)})
		}
	})
	return cmp.Or(readErr, err)
}

// reuseRecords stores the layout and the rows that a map takes from earlier
// jobs, and enters them in its spec. r may be nil.
func reuseRecords(ctx context.Context, outputs *jobresults.OutputStore, op *journalv1.Submit, r *recordReuse) (err error) {
	if r == nil {
		return nil
	}
	data := points.DataOf(op.GetSpec())
	op.DoneRecords, op.ReusedRecords = r.seeds, r.done
	op.Size, op.AddedRecords = max(op.GetSize(), r.grownTo), r.added
	data.Refetched = r.refetched
	if r.layout != nil {
		data.Tasks = r.layout.Tasks()
		op.Size = data.GetTasks() + data.GetUnits().GetUnread()
		if data.Layout, err = outputs.WriteBlob(ctx, r.layout.EncodeTo); err != nil {
			return err
		}
	}
	carrier := &rowCarrier{outputs: outputs, records: max(data.GetRecords(), r.grownTo), hasReceipts: op.GetSpec().GetResults().GetWrittenByTasks()}
	for _, source := range r.rows {
		if err := carrier.addSource(ctx, source, op.GetKeptDone() && len(r.seeds) > 0); err != nil {
			return err
		}
	}
	data.EarlierRows, err = carrier.finishEarlierRows(ctx)
	return err
}
