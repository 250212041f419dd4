// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/data/partrows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// partResults are the results of a map whose tasks write its table.
type partResults struct {
	table   *partrows.Table
	options resultsOptions
	// keepsTypes: the rows go from Parquet to Parquet.
	keepsTypes bool
}

// newPartResults returns nil if the coordinator has the rows.
func newPartResults(s *session, d *volleyv1.JobDetail, kind export.RowKind, format export.Format, o resultsOptions) *partResults {
	t := partrows.TableOf(d.Job.Id, d.Spec, s.ReadOutput)
	if t == nil || kind == export.Tasks || o.history {
		return nil
	}
	isCompressed := slices.Contains([]string{".gz", ".zst"}, strings.ToLower(filepath.Ext(o.file)))
	keepsColumns := len(o.by) == 0 && len(o.columns) == 0 && !o.hasSeveralJobs
	return &partResults{table: t, options: o, keepsTypes: format == export.Parquet && keepsColumns && !isCompressed}
}

// listRows answers a request with an entry for each row, in the order of the records. The entries have no values yet.
func (p *partResults) listRows(ctx context.Context, s *session, asked *volleyv1.ListResultsRequest) partrows.Listing {
	req := &volleyv1.ListResultsRequest{JobId: asked.JobId, Records: true, States: asked.States, OnlyOutputs: !p.options.records}
	if req.States == nil && (p.options.dataOnly || p.options.sort == "metric") {
		req.States = []volleyv1.JobState{volleyv1.JobState_JOB_STATE_SUCCEEDED}
	}
	return firstN(partrows.SplitRecords(s.Results(ctx, req), p.options.records), int(asked.Limit), nil)
}

// readRows is listRows with values, unless neither a query nor the output needs them.
func (p *partResults) readRows(ctx context.Context, s *session, req *volleyv1.ListResultsRequest, isQueried bool) partrows.Listing {
	if p.keepsTypes && !isQueried {
		return p.listRows(ctx, s, req)
	}
	return partrows.WithValues(ctx, p.table, p.listRows(ctx, s, req), partrows.FieldsAsParams)
}
