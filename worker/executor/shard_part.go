// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"errors"
	"io/fs"

	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/records"
)

// shardPartName is the file VOLLEY_PART in the folder of a process's parts.
const shardPartName = "part.parquet"

// shardPart takes the Parquet files that the processes of a mapTask write, if the program is not warm. Its methods do
// nothing on nil, which is for a job that reports rows.
type shardPart struct {
	m *mapTask
	// Of the last process that has succeeded: its part with all rows, and those of each record; nil: the part does not
	// say whose they are, so it is one result for all of them.
	receipt rows.Receipt
	ofEach  []records.PartRows
	// isStoreAtFault: a part could not be staged, so no record is to blame.
	isStoreAtFault bool
}

// stage stages the part of a process that has ended with r, or changes r to say why not.
func (p *shardPart) stage(c *execution, r *Result, isAdopted bool) {
	if p == nil || !r.succeeded() || r.Lost || r.Abandoned || requestsRequeue(c.task, c.dir, r) {
		return
	}
	s, t := p.m.slot, p.m.task
	ctx, cancel := context.WithCancel(s.p.outputsCtx)
	defer cancel()
	t.setOnStop(func(string) { cancel() }, nil)
	defer t.setOnStop(nil, nil)
	var all uint64
	var ofEach []records.PartRows
	receipt, err := newPartStager(s, c, t.job).stageChecked(ctx, c.partsDir()+"/"+shardPartName, func(file records.PartFile) (err error) {
		all = file.Rows()
		ofEach = []records.PartRows{{Count: all}}
		if p.m.tracker.Len() > 1 {
			ofEach, err = file.MatchRows(c.runs, s.namingReader().Point)
		}
		return err
	})
	p.isStoreAtFault = errors.Is(err, errNotStaged)
	switch isMissing := errors.Is(err, fs.ErrNotExist) && !p.isStoreAtFault; {
	case err == nil:
		receipt.Rows = all
		p.receipt, p.ofEach = receipt, ofEach
	case ctx.Err() != nil, isMissing && isAdopted: // the earlier agent may have taken it
		r.Outcome, r.Lost = volleyv1.Outcome_OUTCOME_KILLED, !t.IsStopped()
	case isMissing:
		r.Outcome, r.Reason = volleyv1.Outcome_OUTCOME_FAILED, "the program did not write its rows to the Parquet file $VOLLEY_PART"
	default:
		r.Outcome, r.Reason = volleyv1.Outcome_OUTCOME_FAILED, err.Error()
	}
}

// answerRecords follows stage when the process's errors are recorded, and completes what the search learns of it.
func (p *shardPart) answerRecords(offsets []sharding.Run, r *Result, out *records.Outcome) {
	switch {
	case p == nil:
	case p.isStoreAtFault:
		out.Ending = records.Interrupted
	case out.Ending == records.Failed && r.Outcome == volleyv1.Outcome_OUTCOME_FAILED && r.ExitCode == 0:
		out.Message = r.Reason
	case out.Ending != records.Succeeded:
	case p.ofEach == nil:
		out.HasResult = true
		if len(r.Output) == 0 {
			r.Output = []byte(printedResult)
		}
	default:
		p.m.tracker.DoneWithRows(offsets, p.receipt, p.ofEach)
		p.m.rows.Rows = records.Count(offsets)
		p.m.slot.prep.reportsRows.Store(true)
	}
}

// keepWhole is the KeepResult of the search. The first record gets all rows, and the task's result keeps the others with it.
func (p *shardPart) keepWhole(offsets []sharding.Run) {
	if p == nil || p.ofEach != nil {
		return
	}
	ofEach := make([]records.PartRows, records.Count(offsets))
	ofEach[0].Count = p.receipt.Rows
	p.m.tracker.DoneWithRows(offsets, p.receipt, ofEach)
}
