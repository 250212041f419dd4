// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sort"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/sharding"
)

// indexVersion is the first byte of an encoded index.
const indexVersion = 1

// index is the content of the blob DataSet.index: the files, and for tables where records begin.
type index struct {
	// bucketURL, followed by a file's name, is its URL. Empty: the files are local.
	bucketURL string
	files     fileList
	// tables has an element for each file, or none if the files are the records.
	tables   []tableFile
	dialects []table.Dialect
	marks    []mark // by record
	// partitions are the last columns of the data set, unless some objects have them as keys.
	partitions partitionList
}

// tableFile says where the records of a file are. Files without records are not in the index.
type tableFile struct {
	first, records uint64
	dialect        int // in index.dialects
	// The file is in DataSet.copies[copy-1], from offset on. 0: it is read in place.
	copy   int
	offset int64
}

// mark is a place where reading can start. The first record of a file needs none.
type mark struct {
	record   uint64
	position uint64 // table.Reader.Mark
	line     int64  // of the record
}

// records is the number of records.
func (x *index) records() uint64 {
	if n := len(x.tables); n > 0 {
		return x.tables[n-1].first + x.tables[n-1].records
	}
	return uint64(x.files.n)
}

// fileOf returns the number of the table that has a record.
func (x *index) fileOf(record uint64) int {
	return sort.Search(len(x.tables), func(f int) bool { return x.tables[f].first > record }) - 1
}

// markBefore returns the last mark of a file at or before a record.
func (x *index) markBefore(file int, record uint64) (mark, bool) {
	i := sort.Search(len(x.marks), func(i int) bool { return x.marks[i].record > record }) - 1
	if i < 0 || x.marks[i].record < x.tables[file].first {
		return mark{}, false
	}
	return x.marks[i], true
}

// encode returns the parts of the binary form: a version byte, then varints and texts. The URL of the
// bucket; the number of files and their entries; the dialects; the tables; the marks as differences; the
// partitions, if there are any.
func (x *index) encode() [][]byte {
	head := binary.AppendUvarint(appendText([]byte{indexVersion}, x.bucketURL), uint64(x.files.n))
	b := binary.AppendUvarint(nil, uint64(len(x.dialects)))
	for _, d := range x.dialects {
		b = appendText(b, d.Append(nil))
	}
	b = binary.AppendUvarint(b, uint64(len(x.tables)))
	for _, t := range x.tables {
		for _, v := range [...]uint64{t.records, uint64(t.dialect), uint64(t.copy), uint64(t.offset)} {
			b = binary.AppendUvarint(b, v)
		}
	}
	b = binary.AppendUvarint(b, uint64(len(x.marks)))
	var last mark
	for _, m := range x.marks {
		b = binary.AppendUvarint(b, m.record-last.record)
		b = binary.AppendVarint(binary.AppendVarint(b, int64(m.position-last.position)), m.line-last.line)
		last = m
	}
	for _, p := range x.partitions {
		b = binary.AppendUvarint(appendText(b, p.key), uint64(p.kind))
	}
	return [][]byte{head, x.files.data, b}
}

var errIndex = errors.New("the index of the data set is damaged")

// parseIndex is the inverse of encode, for a data set with that many copies. The index keeps b.
func parseIndex(b []byte, copies int) (*index, error) {
	if len(b) == 0 {
		return nil, errIndex
	}
	if b[0] != indexVersion {
		return nil, fmt.Errorf("the index of the data set has version %d; this program reads %d", b[0], indexVersion)
	}
	d := &decoder{rest: b[1:]}
	x := &index{bucketURL: string(d.bytes())}
	x.files.parse(d, d.count())
	for n := d.count(); n > 0; n-- {
		dialect, err := table.ParseDialect(d.bytes())
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errIndex, err)
		}
		x.dialects = append(x.dialects, dialect)
	}
	records := uint64(0)
	for n := d.count(); n > 0; n-- {
		t := tableFile{first: records, records: d.upTo(sharding.MaxRecords - records)}
		t.dialect, t.copy, t.offset = int(d.upTo(maxBlobInMemory)), int(d.upTo(uint64(copies))), int64(d.upTo(1<<62))
		if t.records == 0 || t.dialect >= len(x.dialects) {
			return nil, errIndex
		}
		x.tables = append(x.tables, t)
		records += t.records
	}
	var m mark
	for n := d.upTo(maxMarks); n > 0 && !d.failed; n-- {
		m = mark{m.record + d.upTo(records-m.record), m.position + uint64(d.int()), m.line + d.int()}
		x.marks = append(x.marks, m)
	}
	for len(d.rest) > 0 && len(x.tables) > 0 && len(x.partitions) < maxPartitions {
		p := partition{key: string(d.bytes()), kind: table.Kind(d.upTo(uint64(table.Number)))}
		if x.partitions = append(x.partitions, p); p.key == "" {
			return nil, errIndex
		}
	}
	if d.failed || len(d.rest) > 0 || x.files.n == 0 || len(x.tables) > 0 && len(x.tables) != x.files.n {
		return nil, errIndex
	}
	return x, nil
}
