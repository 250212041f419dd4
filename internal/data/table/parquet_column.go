// SPDX-License-Identifier: Apache-2.0

package table

import (
	"errors"
	"io"

	"github.com/parquet-go/parquet-go"
)

var errShortColumn = errors.New("a column ends before its row group")

// parquetColumn is a position in the values of a leaf column of one row group.
type parquetColumn struct {
	// The highest levels of its values. With repetition, a row may have several.
	repetition, definition int
	// number is its position among all leaves of the file.
	number int

	pages parquet.Pages
	// pagesRead counts the data pages since reset, for nullPages.
	pagesRead int
	nullPages nullPages
	page      parquet.Page
	reader    parquet.ValueReader // of page; nil at its end
	values    []parquet.Value     // read and not consumed; they point into page
	buffer    [64]parquet.Value
}

// reset starts over with other pages, or none.
func (c *parquetColumn) reset(pages parquet.Pages) {
	c.release()
	if c.pages != nil {
		_ = c.pages.Close() // frees a buffer
	}
	c.pages, c.pagesRead = pages, 0
}

func (c *parquetColumn) release() {
	if c.page != nil {
		parquet.Release(c.page)
	}
	c.page, c.reader, c.values = nil, nil, nil
}

func (c *parquetColumn) nextPage() error {
	c.release()
	page, err := c.pages.ReadPage()
	c.pagesRead++
	if err != nil {
		if c.reader = c.nullPages.read(c.pagesRead-1, c.repetition, c.definition); c.reader != nil {
			return nil
		}
		if errors.Is(err, io.EOF) {
			return errShortColumn
		}
		return err
	}
	c.page, c.reader = page, page.Values()
	return nil
}

// peek returns the next value, which is valid until the peek after a drop.
func (c *parquetColumn) peek() (*parquet.Value, error) {
	for len(c.values) == 0 {
		if c.reader == nil {
			if err := c.nextPage(); err != nil {
				return nil, err
			}
		}
		n, err := c.reader.ReadValues(c.buffer[:])
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		if c.values = c.buffer[:n]; err != nil || n == 0 {
			c.reader = nil
		}
	}
	return &c.values[0], nil
}

// drop consumes the value that peek has returned.
func (c *parquetColumn) drop() { c.values = c.values[1:] }

// skipRows moves on to the beginning of a later row.
func (c *parquetColumn) skipRows(rows int64) error {
	for {
		if c.repetition == 0 && len(c.values) == 0 && c.reader == nil {
			if err := c.nextPage(); err != nil {
				return err
			}
			if c.page != nil && c.page.NumValues() <= rows {
				rows, c.reader = rows-c.page.NumValues(), nil
				continue
			}
		}
		v, err := c.peek()
		if err != nil {
			return err
		}
		if v.RepetitionLevel() == 0 {
			if rows == 0 {
				return nil
			}
			rows--
		}
		c.drop()
	}
}
