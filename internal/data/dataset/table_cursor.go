// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/volley-batch/volley/internal/data/table"
)

// tableCursor reads the records of a Set's tables by number, with one file open at a time. Successive
// records are read sequentially; any other costs reading on from the mark before it.
type tableCursor struct {
	ctx  context.Context // of the Reader
	set  *Set
	view table.View

	// The open file. r is nil if there is none.
	r         *table.Reader
	closeFile func() error
	file      tableFile
	label     string
	dialect   table.Dialect
	// partitions are the fields that its directories give each record, and members the same as JSON, with a
	// comma before each.
	partitions []table.Field
	members    []byte
	// types is nil until Reader.FieldTypes asks.
	types *string

	next uint64 // the record that r reads next
	last []byte // record next-1, or nil
}

func (c *tableCursor) close() error {
	if c.r == nil {
		return nil
	}
	err := errors.Join(c.r.Close(), c.closeFile())
	c.r, c.last = nil, nil
	return err
}

// moveToUnit makes set that of the unit of whole which has a record.
func (c *tableCursor) moveToUnit(whole *Set, record uint64) error {
	unit, err := whole.units.openUnitOf(c.ctx, whole, record, c.set)
	if err == nil && unit != c.set {
		_ = c.close() // opened for reading
		c.set = unit
	}
	return err
}

// read returns a record, which must exist, as table.Reader.Next does.
func (c *tableCursor) read(record uint64) ([]byte, error) {
	if c.last != nil && record+1 == c.next {
		return c.last, nil
	}
	var err error
	if c.r == nil || record != c.next || record == c.file.first+c.file.records {
		err = c.seek(record)
	}
	for err == nil && c.next <= record {
		err = c.advance()
	}
	if err != nil {
		_ = c.close() // opened for reading; the next call starts anew
		return nil, fileError(c.label, err)
	}
	return c.last, nil
}

func (c *tableCursor) advance() (err error) {
	if c.next%1024 == 0 && c.ctx.Err() != nil {
		return context.Cause(c.ctx)
	}
	if c.last, err = c.r.Next(); errors.Is(err, io.EOF) {
		return fmt.Errorf("the file ends after %d records, and had %d when it was listed for this job", c.next-c.file.first, c.file.records)
	}
	c.next++
	return err
}

// seek goes to a record, or to a place before it in its file.
func (c *tableCursor) seek(record uint64) error {
	x := c.set.index
	file := x.fileOf(record)
	m, marked := x.markBefore(file, record)
	if t := x.tables[file]; x.dialects[t.dialect].Format == table.Parquet {
		m, marked = mark{record: record, position: record - t.first}, true
	}
	if c.r == nil || c.file.first != x.tables[file].first || c.next > record && !marked {
		if err := c.open(file); err != nil {
			return err
		}
	}
	if !marked || m.record <= c.next && c.next <= record {
		return nil
	}
	if err := c.r.Seek(m.position); err != nil {
		return err
	}
	c.next = m.record
	err := c.advance()
	c.r.SetLine(m.line)
	return err
}

func (c *tableCursor) open(file int) error {
	_ = c.close() // opened for reading
	s := c.set
	f := s.index.files.at(file)
	c.file, c.label = s.index.tables[file], s.at.label(f)
	c.dialect, c.next = s.index.dialects[c.file.dialect], c.file.first
	c.partitions = s.index.partitions.fieldsOf(f.name, c.dialect.Format)
	c.members = appendMembers(c.members[:0], c.partitions)
	src, closeFile, err := s.openTable(c.ctx, file)
	if err != nil {
		return err
	}
	c.closeFile = closeFile
	r, err := table.Reopen(src, c.dialect)
	if err != nil {
		_ = c.closeFile() // opened for reading
		return err
	}
	r.SetView(c.view)
	c.r, c.types = r, nil
	return nil
}
