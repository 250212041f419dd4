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
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	lostRowsReason     = "the rows of %d of them are not in the table's folder"
	lostFilesReason    = "the rows or the files of %d of them are gone, or were replaced"
	unknownRowsWarning = "the table does not say which records %s came from, as with volley 0.4.0 once its job is gone, or with one result " +
		"for a whole shard: they cannot be reused, and are set aside"
)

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
		err := jobresults.EachReceipt(ctx, c.blobs, earlier, chunks, points.DataOf(j.Spec).GetRecords(), func(r inventory.ReceiptRun) {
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
func addRecordsWithoutRows(to *sharding.Set, r inventory.ReceiptRun, table *inventory.Inventory) {
	to.AddRange(r.FirstRecord, r.Records)
	for held := range r.WithRowsIn(table.Parts[r.Part].Rows) {
		to.RemoveRange(held.FirstRecord, held.Records)
	}
}

// countDroppedRows sets how many rows of the table a plan neither reuses nor leaves. It uses the inventory up.
func countDroppedRows(ctx context.Context, blobs dataset.Blobs, p *plan, now *comparison) error {
	table := now.outputs.table
	if table == nil || p.response.GetSameWork() {
		return nil
	}
	if p.records != nil {
		if err := removeTakenRows(ctx, blobs, p.records.rows, table); err != nil {
			return err
		}
	}
	history := now.Spec.GetResults().GetHistory()
	p.response.DroppedRows = table.PublishedRows() - min(history.GetStayingRows(), table.PublishedRows())
	if rows := history.GetStayingRows(); rows > 0 {
		p.response.Reasons = append(p.response.Reasons, fmt.Sprintf("the table keeps its %s of other records", render.Plural(rows, "row")))
	}
	if rows := min(history.GetUnknownRows(), p.response.GetDroppedRows()); rows > 0 {
		p.response.Warnings = append(p.response.Warnings, finding.RowsOfUnknownRecords.New("", fmt.Sprintf(unknownRowsWarning, render.Plural(rows, "row")), "count", fmt.Sprint(rows)))
	}
	return nil
}

// removeTakenRows removes the rows that a new job takes from an inventory.
func removeTakenRows(ctx context.Context, blobs dataset.Blobs, sources []rowSource, table *inventory.Inventory) error {
	for _, s := range sources {
		if err := jobresults.EachReceipt(ctx, blobs, s.earlier, s.chunks, s.records, func(r inventory.ReceiptRun) {
			if part, ok := table.Parts[r.Part]; ok {
				for move := range s.numbers.MovesIn(r.RecordRun()) {
					taken := r.Moved(move).RowRun()
					part.Rows.RemoveRange(taken.First, taken.Count)
				}
			}
		}); err != nil {
			return err
		}
	}
	return nil
}

// warnOfRivalJob tells of a live job that the new one does not join, and whose table it will replace.
func warnOfRivalJob(p *plan, now *volleyv1.JobSpec, jobs []*earlierJob) {
	i := slices.IndexFunc(jobs, func(j *earlierJob) bool { return j.Live && WriteSameTable(j.Spec, now) })
	if i < 0 || !now.GetResults().GetWrittenByTasks() || p.response.GetSameWork() {
		return
	}
	job := request.FormatID(jobs[i].ID)
	table := now.GetResults().GetTo()
	f := finding.TableStillWritten.New(table, "job "+job+" still writes this table, which this job will replace", "job", job)
	if now.GetResults().GetAdds() {
		text := "job " + job + " still writes this table, and fails if this job finishes a record first; the rows that it has by then stay"
		f = finding.TableStillWritten.NewWithRemedy(table, text, "", "job", job)
	}
	p.response.Warnings = append(p.response.Warnings, f)
}
