// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/inventory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const lostRowsReason = "the rows of %d of them are not in the table's folder"

// WriteSameTable compares the `results` of two jobs, without what their submits have found in the folder.
func WriteSameTable(a, b *volleyv1.JobSpec) bool {
	x, y := a.GetResults(), b.GetResults()
	return x.GetTo() == y.GetTo() && x.GetFormat() == y.GetFormat() && x.GetWrittenByTasks() == y.GetWrittenByTasks()
}

// dropOtherWriter leaves out the jobs that have receipts where the new one needs rows, or the other way round.
func dropOtherWriter(p *plan, now *volleyv1.JobSpec, jobs []*earlierJob) []*earlierJob {
	hasOtherWriter := func(j *earlierJob) bool {
		return j.Spec.GetResults().GetWrittenByTasks() != now.GetResults().GetWrittenByTasks()
	}
	if len(jobs) > 0 && hasOtherWriter(jobs[0]) {
		p.response.Reasons = append(p.response.Reasons, fmt.Sprintf("results.writer changed since job %d", jobs[0].ID))
	}
	return slices.DeleteFunc(jobs, hasOtherWriter)
}

// readInventory returns nil unless the tasks of the job write its table.
func readInventory(spec *volleyv1.JobSpec) (table *inventory.Inventory, err error) {
	if spec.GetResults().GetWrittenByTasks() {
		if table, err = inventory.Decode(spec.GetResults().GetInventory()); err != nil {
			err = request.Invalid("results.inventory: %v", err)
		}
	}
	return table, err
}

// findLostRows returns the records of an earlier job whose rows are neither in the folder nor stored by digest.
func findLostRows(ctx context.Context, c *outputChecker, j *earlierJob) (*sharding.Set, error) {
	lost := new(sharding.Set)
	if c.table == nil || request.FormatID(j.ID) == c.joinedJob {
		return lost, nil
	}
	var earlier []*volleyv1.EarlierRows
	var chunks []state.RowChunk
	mayBeStored := false
	if err := jobresults.ViewEarlierJob(ctx, c.engine, j.ID, func(job *state.Job) {
		earlier, chunks, mayBeStored = job.EarlierRows(), job.RowChunks(), job.HasUnpublishedParts()
	}); err != nil {
		return nil, err
	}
	for {
		var unknown [][]byte
		err := jobresults.EachReceipt(ctx, c.blobs, earlier, chunks, points.DataOf(j.Spec).GetRecords(), func(r jobresults.ReceiptRun) {
			lost.RemoveRange(r.FirstRecord, r.Records) // the last receipt counts
			switch isLost, isKnown := c.isLost[r.Digest]; {
			case c.table.HasRows(r.Part, r.RowRun()):
			case r.Digest == "" || !mayBeStored || isLost:
				addRecordsWithoutRows(lost, r, c.table)
			case !isKnown:
				c.isLost[r.Digest], unknown = false, append(unknown, []byte(r.Digest))
			}
		})
		if errors.Is(err, blob.ErrNotFound) {
			return sharding.NewSet(sharding.Run{Count: points.DataOf(j.Spec).GetRecords()}), nil
		}
		if err != nil || len(unknown) == 0 {
			return lost, err
		}
		c.searchFor(ctx, unknown)
	}
}

// addRecordsWithoutRows adds those records of a receipt of which the folder lacks any row.
func addRecordsWithoutRows(to *sharding.Set, r jobresults.ReceiptRun, table *inventory.Inventory) {
	to.AddRange(r.FirstRecord, r.Records)
	part, ok := table.Parts[r.Part]
	if !ok {
		return
	}
	for rows := range part.Rows.RangesIn(r.RowRun()) {
		first, end := (rows.First-r.FirstRow+r.Rows-1)/r.Rows, (rows.End()-r.FirstRow)/r.Rows
		if first < end {
			to.RemoveRange(r.FirstRecord+first, end-first)
		}
	}
}

// countDroppedRows sets how many rows of the table a plan does not reuse. It uses table up, which may be nil.
func countDroppedRows(ctx context.Context, blobs dataset.Blobs, p *plan, table *inventory.Inventory) error {
	if table == nil || p.response.GetSameWork() {
		return nil
	}
	var sources []rowSource
	if p.records != nil {
		sources = p.records.rows
	}
	for _, s := range sources {
		if err := jobresults.EachReceipt(ctx, blobs, s.earlier, s.chunks, s.records, func(r jobresults.ReceiptRun) {
			if part, ok := table.Parts[r.Part]; ok {
				for move := range s.numbers.MovesIn(r.RecordRun()) {
					rows := r.OfRecords(move.Old()).RowRun()
					part.Rows.RemoveRange(rows.First, rows.Count)
				}
			}
		}); err != nil {
			return err
		}
	}
	p.response.DroppedRows = table.PublishedRows()
	return nil
}

// warnOfRivalJob tells of a live job that the new one does not join, and whose table it will replace.
func warnOfRivalJob(p *plan, now *volleyv1.JobSpec, jobs []*earlierJob) {
	i := slices.IndexFunc(jobs, func(j *earlierJob) bool { return j.Live && WriteSameTable(j.Spec, now) })
	if i >= 0 && now.GetResults().GetWrittenByTasks() && !p.response.GetSameWork() {
		p.response.Hints = append(p.response.Hints, fmt.Sprintf("job %d still writes this table, which this job will replace: `volley cancel %[1]d` ends it", jobs[i].ID))
	}
}
