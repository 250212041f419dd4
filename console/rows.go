// SPDX-License-Identifier: Apache-2.0

package console

import (
	"slices"

	"github.com/volley-batch/volley/internal/data/partrows"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	recordsPerPage = 50
	maxRecordFiles = 4
	// maxLiveRecords is the largest map whose page updates itself: the coordinator passes over all rows for a page.
	maxLiveRecords = 100_000
)

type rowsPage struct {
	*jobHeader
	Rows           []recordRow
	Fields, Values fieldNames
	// First, Previous and Next are the records with which pages begin. Next is 0 on the last.
	First, Previous, Next          uint64
	HasImages, HasFiles, HasErrors bool
	// TableError says why a table that tasks write cannot be read. RowsOfRecord is not 0 if a record has more than that.
	TableError   string
	RowsOfRecord uint64
}

type recordRow struct {
	*volleyv1.Child
	Fields, Values []resultField
	Outputs        []fileLink
	Image          *fileLink
	// Error is the summary of the record's error.
	Error string
	// Task is an address, or empty.
	Task string
	// IsFurtherRow: the row before is of the same record.
	IsFurtherRow bool
}

func readRows(r *request) (*page, error) {
	header, err := readJobHeader(r, "rows")
	if err != nil {
		return nil, err
	}
	first, err := parseIndex(r, r.Query("from"))
	if err != nil {
		return nil, err
	}
	p := &rowsPage{jobHeader: header, First: first, Previous: first - min(first, recordsPerPage)}
	req := &volleyv1.ListResultsRequest{JobId: p.Job.GetId(), Records: p.Job.GetRecords() != nil, FirstIndex: first, Limit: recordsPerPage + 1}
	if r.Query("failed") != "" {
		req.States = []volleyv1.JobState{volleyv1.JobState_JOB_STATE_FAILED}
	}
	records, hasMore, err := readResults(r, req, recordsPerPage)
	if hasMore && len(records) > 0 {
		p.Next = records[len(records)-1].GetIndex() + 1
	}
	if t := partrows.TableOf(p.Job.GetId(), p.Spec, r.client.ReadOutput); t != nil {
		addPartRows(r.Context(), p, t, records)
		// An update would read the parts again.
		return &page{Template: "rows.html", Title: p.Job.GetName(), Data: p, Static: true}, err
	}
	for _, c := range records {
		p.addRow(c)
	}
	return &page{Template: "rows.html", Title: p.Job.GetName(), Data: p, Static: p.Job.GetRecords().GetTotal() > maxLiveRecords}, err
}

func (p *rowsPage) addRow(c *volleyv1.Child) {
	row := recordRow{Child: c, Fields: parseFields(c.GetParams()), Values: parseFields(c.GetOutput()), Outputs: linkOutputs(p.Job, firstRows(c.GetFiles(), maxRecordFiles))}
	row.Error = why.RecordSummary(c.GetStatusReason())
	row.IsFurtherRow = len(p.Rows) > 0 && p.Rows[len(p.Rows)-1].GetIndex() == c.GetIndex()
	if c.RecordTask != nil {
		row.Task = taskAddress(p.Job, c.GetRecordTask())
	} else if len(c.GetAttempts()) > 0 { // the record is a task
		row.Task = taskAddress(p.Job, c.GetIndex())
	}
	// A table may have a column "path" too, but what that names is not a record.
	if p.Spec.GetSpace().GetMap().GetFormat() == volleyv1.MapFormat_MAP_FORMAT_FILES {
		row.Image = linkRecordImage(p.Job, c)
		row.Fields = slices.DeleteFunc(row.Fields, func(f resultField) bool { return f.Name != "file" })
	}
	p.Rows, p.Fields, p.Values = append(p.Rows, row), p.Fields.withNamesOf(row.Fields, maxFieldColumns), p.Values.withNamesOf(row.Values, maxFieldColumns)
	p.HasImages, p.HasFiles, p.HasErrors = p.HasImages || row.Image != nil, p.HasFiles || row.Outputs != nil, p.HasErrors || c.RecordTask != nil
}
