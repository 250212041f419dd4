// SPDX-License-Identifier: Apache-2.0

package console

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/data/partrows"
	"github.com/volley-batch/volley/internal/job/query"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// A page filters, averages and sorts up to maxQueriedRows, and updates itself up to maxLiveQueriedRows.
	maxQueriedRows     = 100_000
	maxLiveQueriedRows = 2000
	// maxDownloadedRows is about what a spreadsheet holds.
	maxDownloadedRows = 1_000_000
	// maxQueriedBytes bounds the temporary file of a page or a download.
	maxQueriedBytes = 512 << 20
)

// A queryError says why results cannot be chosen as asked. Pages show it below their form, which keeps what was typed.
type queryError struct{ error }

func (e queryError) Unwrap() error { return &client.Error{Kind: client.Invalid, Msg: e.Error()} }

// splitQueryError returns the text of a queryError, or any other error.
func splitQueryError(err error) (problem string, _ error) {
	if e, ok := errors.AsType[queryError](err); ok {
		return e.Error(), nil
	}
	return "", err
}

// A resultQuery reads all tasks of a job, or all records of a map, as `volley results` does.
type resultQuery struct {
	*jobHeader
	maxRows uint64
	// layout applies to a table that the tasks write.
	layout partrows.Layout
}

func countResults(job *volleyv1.Job) uint64 {
	return cmp.Or(job.GetRecords().GetTotal(), job.GetSize())
}

func (q resultQuery) rowKind() export.RowKind {
	switch m := q.Spec.GetSpace().GetMap(); {
	case q.Job.GetRecords() == nil:
		return export.Tasks
	case dataset.HasShards(m), m.GetShard().GetTargetMs() > 0, q.Spec.GetResults().GetWrittenByTasks():
		return export.Records
	}
	return export.RecordTasks
}

// errTooManyRows takes the ids of the jobs, with spaces between them.
func errTooManyRows(r *request, maxRows uint64, jobs string) error {
	return queryError{errors.New(r.T("The console reads at most %s rows and %s for this. Use volley results %s.",
		render.Count(maxRows), render.Bytes(int64(maxQueriedBytes)), jobs))}
}

// listRows ends with a queryError beyond the limits: at once, if the job's size tells.
func (q resultQuery) listRows(yield func(*volleyv1.Child, error) bool) {
	tooLarge := errTooManyRows(q.request, q.maxRows, q.Job.GetId())
	req := &volleyv1.ListResultsRequest{JobId: q.Job.GetId(), Records: q.Job.GetRecords() != nil, WithScoreStep: true}
	if q.Query("failed") != "" {
		req.States = []volleyv1.JobState{volleyv1.JobState_JOB_STATE_FAILED}
	} else if countResults(q.Job) > q.maxRows {
		yield(nil, tooLarge)
		return
	}
	rows := query.WithScores(q.client.Results(q.Context(), req), q.Job.GetMetric())
	if parts := partrows.TableOf(q.Job.GetId(), q.Spec, q.client.ReadOutput); parts != nil {
		rows = partrows.WithValues(q.Context(), parts, partrows.SplitRecords(rows, true), q.layout)
	}
	count, size := uint64(0), 0
	for row, err := range rows {
		count, size = count+1, size+len(row.GetParams())+len(row.GetOutput())
		if err != nil || count > q.maxRows || size > maxQueriedBytes {
			yield(nil, cmp.Or(err, tooLarge))
			return
		}
		row.ScoreGroup = nil // its mean includes the tasks that a filter leaves out
		if !yield(row, nil) {
			return
		}
	}
}

// loadTable returns the rows that the parameter "where" keeps. metric may be nil. The table must be closed.
func (q resultQuery) loadTable(metric *volleyv1.Metric) (*query.Table, error) {
	table, err := query.Load(q.listRows, q.rowKind(), metric)
	if err != nil {
		return nil, err
	}
	if err := applyFilter(q.request, table); err != nil {
		table.Close()
		return nil, err
	}
	return table, nil
}

// applyFilter keeps the rows of which the parameter "where" is true. It returns a queryError if there is none.
func applyFilter(r *request, table *query.Table) error {
	if r.Query("where") == "" {
		return nil
	}
	hint, err := table.Where(r.Query("where"))
	if err != nil {
		hint = strings.Replace(err.Error(), "--where", r.T("Filter"), 1)
	}
	if hint == "" {
		return nil
	}
	return queryError{errors.New(hint)}
}

// rankedAcross returns a metric, which may be nil, whose `per` lacks the parameters that the user has chosen to average over.
func rankedAcross(metric *volleyv1.Metric, over []string) *volleyv1.Metric {
	if len(metric.GetPer()) == 0 {
		return metric
	}
	metric = proto.CloneOf(metric)
	metric.Per = slices.DeleteFunc(metric.Per, func(name string) bool { return slices.Contains(over, name) })
	return metric
}

// averageOver makes one row of the tasks that differ only in some parameters. by has the other parameters.
func averageOver(r *request, tasks *query.Table, over []string) (means *query.Table, by []*query.Column, err error) {
	names := columnNames(tasks.Params())
	for _, name := range over {
		if !slices.Contains(names, name) {
			return nil, nil, queryError{errors.New(r.T("%q is not one of: %s.", name, render.FirstNames(names)))}
		}
	}
	var keys []string
	for _, c := range tasks.Params() {
		if !slices.Contains(over, c.Name()) {
			by, keys = append(by, c), append(keys, "param."+c.Name())
		}
	}
	if means, err = query.GroupBy(tasks, keys); err != nil {
		return nil, nil, queryError{err}
	}
	return means, by, nil
}

func columnNames(columns []*query.Column) (names []string) {
	for _, c := range columns {
		names = append(names, c.Name())
	}
	return names
}

// writeResultsCSV answers with the rows that "where" keeps, or with their means over the parameters in "over".
func writeResultsCSV(w http.ResponseWriter, r *request) error {
	header, err := readJobHeader(r, "")
	if err != nil {
		return err
	}
	q, over := resultQuery{header, maxDownloadedRows, partrows.FieldsAsParams}, r.URL.Query()["over"]
	name := fmt.Sprintf("%s-%s", q.Job.GetName(), q.Job.GetId())
	setFileHeaders(w, name+".csv")
	if r.Query("where") == "" && len(over) == 0 {
		return writeCSV(w, q.listRows, export.Options{Rows: q.rowKind()})
	}
	table, err := q.loadTable(rankedAcross(q.Job.GetMetric(), over))
	if err != nil {
		return err
	}
	defer table.Close()
	if len(over) == 0 {
		return writeCSV(w, table.Results(), export.Options{Rows: q.rowKind()})
	}
	means, _, err := averageOver(r, table, over)
	if err != nil {
		return err
	}
	defer means.Close()
	setFileHeaders(w, name+"-means.csv")
	return writeCSV(w, means.Results(), export.Options{DataOnly: true})
}

// writeCSV begins with a byte order mark, without which Excel does not read UTF-8. It writes nothing if the rows cannot be read.
func writeCSV(w io.Writer, rows partrows.Listing, options export.Options) error {
	out := bufio.NewWriter(w)
	fmt.Fprint(out, "\ufeff")
	if _, err := export.Write(out, export.CSV, rows, options); err != nil {
		return err
	}
	return out.Flush()
}
