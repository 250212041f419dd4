// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"slices"

	"github.com/volley-batch/volley/internal/data/rows"
)

// rowMerger makes the output of records from what was reported for them. It
// reuses its buffers, and is not safe for concurrent use.
type rowMerger struct {
	members []rows.Member
	buf     []byte
}

// merge returns one JSON object with the members of a record's row and of its
// task's result, either of which may be empty. It leaves out those of the
// result that the row has too.
func (m *rowMerger) merge(row, result string) string {
	if row == "" && result == "" {
		return ""
	}
	m.members, _ = rows.AppendMembers(m.members[:0], row)
	ofRow := len(m.members)
	m.members, _ = rows.AppendMembers(m.members, result)
	m.buf = append(m.buf[:0], '{')
	for n, member := range m.members {
		key := rows.Unquote(member.Key)
		sameKey := func(o rows.Member) bool { return rows.Unquote(o.Key) == key }
		if n >= ofRow && slices.ContainsFunc(m.members[:ofRow], sameKey) {
			continue
		}
		if len(m.buf) > 1 {
			m.buf = append(m.buf, ',')
		}
		m.buf = append(append(append(m.buf, member.Key...), ':'), member.Value...)
	}
	m.buf = append(m.buf, '}')
	return string(m.buf)
}
