// SPDX-License-Identifier: Apache-2.0

package console

import (
	"context"

	"github.com/volley-batch/volley/internal/data/partrows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxRowsOfRecord is how many rows of one record a page shows.
const maxRowsOfRecord = 10

// addPartRows adds the rows that records have in a table which tasks write. If that cannot be read, the page
// has only the records, and says why.
func addPartRows(ctx context.Context, p *rowsPage, t *partrows.Table, records []*volleyv1.Child) {
	listing := func(yield func(*volleyv1.Child, error) bool) {
		for _, c := range records {
			if c.GetPartRows().GetRows() > maxRowsOfRecord {
				c.PartRows.Rows, p.RowsOfRecord = maxRowsOfRecord, maxRowsOfRecord
			}
			if !yield(c, nil) {
				return
			}
		}
	}
	for row, err := range partrows.WithValues(ctx, t, partrows.SplitRecords(listing, true), partrows.OutputOnly) {
		if err != nil {
			p.Rows, p.RowsOfRecord, p.TableError = nil, 0, err.Error()
			for _, c := range records {
				p.addRow(c)
			}
			return
		}
		p.addRow(row)
	}
}
