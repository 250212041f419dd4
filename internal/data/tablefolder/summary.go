// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"errors"
	"fmt"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ErrNoTable says that a folder has no parts that tasks have written.
var ErrNoTable = errors.New("no table of map_batches or of `writer: tasks` is there")

// Summary says where the rows of a table have come from.
type Summary struct {
	// Rows are all that readers find, and UnknownRows those that are of no run.
	Rows, UnknownRows uint64
	// ChangedRows are in parts that a user has changed, and count for no run.
	ChangedRows uint64
	// Runs are those with rows, the newest first.
	Runs  []RunSummary
	Drops []Drop
}

// RunSummary is a job that has written a table. A row counts for the newest run that has made or reused it.
type RunSummary struct {
	SubmittedAt time.Time
	// Spec is that of TableRun.
	Spec *volleyv1.JobSpec
	Rows uint64
}

// Summarize reads a table whose parts the tasks write. It needs no coordinator, and writes nothing.
func Summarize(ctx context.Context, to string) (*Summary, error) {
	l, err := scanTable(ctx, to, nil, new(schemaSet))
	if err != nil {
		return nil, err
	}
	if len(l.files)+len(l.aside) == 0 {
		return nil, fmt.Errorf("%s: %w", to, ErrNoTable)
	}
	if err := l.readAsideFooters(ctx, nil, new(schemaSet)); err != nil {
		return nil, err
	}
	for _, f := range l.writerParts {
		r, _ := folder(to).readReceipt(ctx, f.name()) // without one, the part itself is read
		if err := countWriterRows(ctx, f, r); ignoreMissing(err) != nil {
			return nil, err
		}
	}
	runs, err := readRuns(ctx, &Options{To: to, RunCache: new(RunCache)})
	if err != nil {
		return nil, err
	}
	known, err := findStayingRows(ctx, runs, indexFiles(l.listPublished()), rowSets{})
	if err != nil {
		return nil, err
	}
	s := &Summary{Rows: collectRows(l.listPublished()).countRows() + countRowsOf(l.writerParts), Drops: groupByDrop(l.aside)}
	s.UnknownRows = s.Rows - known.all.countRows()
	s.ChangedRows = countRowsOf(listWhole(l.files))
	s.Rows += s.ChangedRows
	for _, r := range runs {
		if rows := known.byRun[r]; rows > 0 {
			s.Runs = append(s.Runs, RunSummary{time.UnixMilli(r.id.submittedAt), r.spec, rows})
		}
	}
	return s, nil
}
