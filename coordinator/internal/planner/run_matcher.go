// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"context"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/inventory"
	"github.com/volley-batch/volley/sharding"
)

// runMatcher takes from the runs of a table the records that no earlier job has given. It is used for one plan.
type runMatcher struct {
	*recordMatcher
	// free has the rows of the folder that no record has taken, and wanted the records that may take some.
	free   *inventory.Inventory
	wanted *sharding.Bitmap

	// taken are the records, with their receipts. takenBack counts those whose rows were set aside.
	taken     *sharding.Bitmap
	receipts  []byte
	takenBack uint64
}

// matchTableRuns completes m, which has matched the earlier jobs.
func matchTableRuns(ctx context.Context, m *recordMatcher, out *plan) error {
	if len(m.now.runs) == 0 || m.todo.Len() == 0 {
		return nil
	}
	records := points.DataOf(m.now.Spec).GetRecords()
	r := &runMatcher{recordMatcher: m, free: m.now.outputs.table.Clone(), wanted: m.todo.Clone(), taken: sharding.NewBitmap(records)}
	r.wanted.Subtract(m.failedLast)
	r.wanted.Subtract(m.overwritten)
	if err := removeTakenRows(ctx, m.blobs, m.listRowSources(), r.free); err != nil {
		return err
	}
	stale := make([]*sharding.Set, len(m.now.runs))
	for _, isPublished := range []bool{true, false} { // what the table has comes before what was set aside
		for i, run := range m.now.runs {
			var err error
			stale[i], err = r.matchRun(ctx, run, isPublished, out)
			if err != nil {
				return request.Invalid("results.history: %v", err)
			}
		}
	}
	r.addSource()
	for i, run := range m.now.runs {
		r.explainRun(run, stale[i], out)
	}
	if r.takenBack > 0 {
		m.reasons = append(m.reasons, fmt.Sprintf("the rows of %s are taken back from those that were set aside", countRecords(r.takenBack)))
	}
	return nil
}

// matchRun takes the records whose rows count and are published, or are not. It returns those whose rows do not count.
func (r *runMatcher) matchRun(ctx context.Context, run *tableRun, isPublished bool, out *plan) (*sharding.Set, error) {
	records := points.DataOf(r.now.Spec).GetRecords()
	worth := runRules.Decide(runCase{r.now, run}).Then
	stale := new(sharding.Set)
	before := len(r.receipts)
	match := func(lists [][]byte, counts bool) error {
		chunks := make([]state.RowChunk, len(lists))
		for n, entries := range lists {
			chunks[n].Held = entries
		}
		return jobresults.EachReceipt(ctx, r.blobs, nil, chunks, records, func(receipt inventory.ReceiptRun) {
			switch {
			case !counts:
				stale.AddRange(receipt.FirstRecord, receipt.Records)
			case receipt.Rows == 0 || r.free.Parts[receipt.Part].IsPublished == isPublished:
				r.takeFreeRows(receipt)
			}
		})
	}
	if err := match(run.GetReceipts(), worth != noRowsCount); err != nil {
		return nil, err
	}
	if err := match(run.GetKeptReceipts(), worth == allRowsCount); err != nil {
		return nil, err
	}
	if len(r.receipts) > before && !run.comparesPackages {
		addOnce(&out.response.Hints, "warning: the table's rows count, but they were made with another installation of Python, whose packages cannot be compared")
	}
	return stale, nil
}

func (r *runMatcher) takeFreeRows(receipt inventory.ReceiptRun) {
	receipt.Digest = ""
	part := r.free.Parts[receipt.Part]
	for _, held := range slices.Collect(receipt.WithRowsIn(part.Rows)) {
		for _, taken := range slices.Collect(held.Among(r.wanted)) {
			r.wanted.Remove(taken.RecordRun())
			r.taken.Add(taken.RecordRun())
			r.receipts = inventory.AppendReceipt(r.receipts, taken)
			if taken.Rows == 0 {
				continue
			}
			part.Rows.RemoveRange(taken.FirstRow, taken.RowRun().Count)
			if !part.IsPublished {
				r.takenBack += taken.Records
			}
		}
	}
}

// addSource makes the taken records those of a job that has the client's layout, and no task that has succeeded.
func (r *runMatcher) addSource() {
	if r.taken.Len() == 0 {
		return
	}
	s := &recordSource{
		layout: r.now.Set.Layout(), states: &jobresults.RecordStates{Done: r.taken, Chunks: []state.RowChunk{{Held: r.receipts}}},
		succeeded: new(sharding.Set), done: new(sharding.Renumbering), undone: new(sharding.Renumbering),
	}
	for run := range r.taken.Runs() {
		s.done.Add(sharding.Move{From: run.First, To: run.First, Count: run.Count})
	}
	r.now.takesFromTable = true
	r.sources = append(r.sources, s)
	r.done.Union(r.taken)
	r.todo.Subtract(r.taken)
}

// explainRun says why those stale records of a run have to run again that no newer run has explained.
func (r *runMatcher) explainRun(run *tableRun, stale *sharding.Set, out *plan) {
	hasChanged := false
	for records := range stale.Ranges() {
		for _, again := range slices.Collect(r.wanted.RunsIn(records)) {
			r.changed.Add(again)
			r.wanted.Remove(again)
			hasChanged = true
		}
	}
	if !hasChanged || !run.isStandIn {
		return
	}
	reasons := differences(r.now.Spec, run.job, true)
	for _, tasks := range run.job.verdict.Stale {
		reasons = append(reasons, tasks.Reason)
	}
	if len(reasons) == 0 {
		reasons = []string{fmt.Sprintf("rows that job %d has kept came from an earlier program or other inputs", run.job.ID)}
	}
	for _, reason := range reasons {
		addOnce(&out.response.Reasons, run.nameIn(reason))
	}
}

func addOnce(texts *[]string, text string) {
	if !slices.Contains(*texts, text) {
		*texts = append(*texts, text)
	}
}
