// SPDX-License-Identifier: Apache-2.0

package warm

import "bytes"

// errorColumn tells a row that only passes on its record's field "error", as in a table of log messages, from one
// that says that the record failed. The zero value is ready to use.
type errorColumn struct {
	values map[uint64][]byte // of the records that were handed out and are not answered, by their offsets
	scan   scanner
}

// noteRecords is noteRecord for at least one successive item of text.
func (c *errorColumn) noteRecords(items []item, text []byte) {
	if !bytes.Contains(text[items[0].start:items[len(items)-1].end], []byte(`"error"`)) {
		return
	}
	for _, it := range items {
		c.noteRecord(it.offset, text[it.start+1:it.end])
	}
}

// noteRecord keeps the field of a record, if it has one. To read the record again later could take a pass over a
// compressed table.
func (c *errorColumn) noteRecord(offset uint64, record []byte) {
	if !bytes.Contains(record, []byte(`"error"`)) {
		return
	}
	if value := c.scan.member(record, "error"); value != nil {
		if c.values == nil {
			c.values = map[uint64][]byte{}
		}
		c.values[offset] = bytes.Clone(value)
	}
}

// isPassedOn reports whether the failure of an answer is the field of its record.
func (c *errorColumn) isPassedOn(offset uint64, a *answer) bool {
	value, ok := c.values[offset]
	return ok && a.row != nil && sameValue(a.failure, value)
}

// forget drops the field of a record that is answered.
func (c *errorColumn) forget(offset uint64) {
	if len(c.values) > 0 { // saves a call for each record
		delete(c.values, offset)
	}
}
