// SPDX-License-Identifier: Apache-2.0

package api

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/rows"
)

// rowMerger makes the output of records from what was reported for them. It
// reuses its buffers, and is not safe for concurrent use.
type rowMerger struct {
	fields, members []rows.Member
	buf             []byte
}

// merge returns one JSON object with the members of a record's row and of its
// task's result, either of which may be empty. It leaves out those that repeat
// a field of the record, and those of the result that the row has too.
func (m *rowMerger) merge(fields, row, result string) string {
	if row == "" && result == "" {
		return ""
	}
	m.fields, _ = rows.AppendMembers(m.fields[:0], fields)
	m.members, _ = rows.AppendMembers(m.members[:0], row)
	ofRow := len(m.members)
	m.members, _ = rows.AppendMembers(m.members, result)
	m.buf = append(m.buf[:0], '{')
	for n, member := range m.members {
		key := rows.Text(member.Key)
		sameKey := func(o rows.Member) bool { return rows.Text(o.Key) == key }
		if at := slices.IndexFunc(m.fields, sameKey); at >= 0 && sameValue(m.fields[at].Value, member.Value) {
			continue
		}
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

// sameValue reports whether a program that got one JSON value may have written
// it back as the other. Cells of CSV are text, so "7" and 7 are the same.
func sameValue(field, reported string) bool {
	a, b := rows.Text(field), rows.Text(reported)
	switch {
	case a == b:
		return true
	case field[0] == '"' && reported[0] == '"':
		return false
	case field[0] == '{' || field[0] == '[':
		var x, y bytes.Buffer
		return json.Compact(&x, []byte(field)) == nil && json.Compact(&y, []byte(reported)) == nil && bytes.Equal(x.Bytes(), y.Bytes())
	case !strings.ContainsAny(a+b, ".eE"):
		return false // as floats, large integers that differ would be equal
	}
	x, errX := strconv.ParseFloat(a, 64)
	y, errY := strconv.ParseFloat(b, 64)
	return errX == nil && errY == nil && x == y
}
