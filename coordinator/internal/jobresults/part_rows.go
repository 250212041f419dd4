// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxListedField is in bytes. A map whose tasks write its table is listed without its larger fields.
const maxListedField = 1 << 10

// setRow gives a record that is done its row, or the place of its rows.
func setRow(c *volleyv1.Child, reported []byte) {
	if !rows.IsReceipt(reported) {
		state.SetResult(c, reported)
		return
	}
	if r, ok := rows.ParseReceipt(reported); ok {
		c.PartRows = &volleyv1.PartRows{Part: r.Part, FirstRow: r.FirstRow, Rows: r.Rows, Digest: []byte(r.Digest)}
	}
}

func withoutLargeFields(object string) string {
	fields, _ := rows.AppendMembers(nil, object) // a record is an object
	return rows.JoinMembers(fields, func(m rows.Member) bool { return len(m.Value) <= maxListedField })
}
