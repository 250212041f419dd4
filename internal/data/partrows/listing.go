// SPDX-License-Identifier: Apache-2.0

package partrows

import (
	"iter"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Listing has records of a map, or their single rows.
type Listing = iter.Seq2[*volleyv1.Child, error]

// SplitRecords repeats each record for each of its rows. A record that is done and has none is left out, unless keepsEmpty is set.
func SplitRecords(records Listing, keepsEmpty bool) Listing {
	return func(yield func(*volleyv1.Child, error) bool) {
		for c, err := range records {
			at := c.GetPartRows()
			if at == nil || at.GetRows() == 1 || at.GetRows() == 0 && keepsEmpty {
				if !yield(c, err) {
					return
				}
				continue
			}
			for i := range at.GetRows() {
				row := proto.CloneOf(c)
				row.PartRows.FirstRow, row.PartRows.Rows = at.GetFirstRow()+i, 1
				if !yield(row, nil) {
					return
				}
			}
		}
	}
}

func hasRow(c *volleyv1.Child) bool { return c.GetPartRows().GetRows() > 0 }
