// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math/bits"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

const (
	// readBuffer is in bytes. Each read may be a request to an object store.
	readBuffer = 2 << 20
	// levelBatch is how many levels are decoded at a time.
	levelBatch = 8 << 10
)

// columnReader reads the rows of a column chunk in order.
type columnReader struct {
	leaf  leafColumn
	chunk *format.ColumnMetaData
	in    *bufio.Reader
	// stored and unpacked are the current page, before and after it is decompressed.
	stored, unpacked []byte

	// These count the levels that are not decoded yet.
	leftInChunk, leftInPage  int
	repetitions, definitions runReader[byte]
	// levels has no values. Those before nextLevel are consumed.
	levels    cells
	nextLevel int
	values    valueReader
}

func (c *columnReader) beginChunk(p *Part, leaf leafColumn, chunk *format.ColumnMetaData) {
	*c = columnReader{
		leaf: leaf, chunk: chunk, leftInChunk: int(chunk.NumValues), values: valueReader{physical: leaf.element.Type.V, width: leaf.valueWidth()},
		in: bufio.NewReaderSize(p.chunkBytes(chunk), int(min(chunk.TotalCompressedSize, readBuffer))), stored: c.stored, unpacked: c.unpacked,
	}
}

// readRow replaces the content of row.
func (c *columnReader) readRow(row *cells) (err error) {
	row.reset()
	for isWhole := false; !isWhole; {
		if c.nextLevel == len(c.levels.definition) {
			if c.leftInChunk <= 0 && len(row.definition) > 0 {
				return nil
			}
			if err := c.decodeLevels(); err != nil {
				return err
			}
		}
		from, to := c.nextLevel, len(c.levels.definition)
		searchFrom := from
		if len(row.definition) == 0 {
			searchFrom++
		}
		if nextRow := bytes.IndexByte(c.levels.repetition[searchFrom:], 0); nextRow >= 0 {
			to, isWhole = searchFrom+nextRow, true
		}
		c.nextLevel = to
		row.repetition = append(row.repetition, c.levels.repetition[from:to]...)
		row.definition = append(row.definition, c.levels.definition[from:to]...)
		row.values, err = c.values.appendValues(row.values, bytes.Count(c.levels.definition[from:to], []byte{c.leaf.definition}))
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *columnReader) decodeLevels() error {
	for c.leftInPage <= 0 {
		if err := c.readPage(); err != nil {
			return err
		}
	}
	n := min(c.leftInPage, levelBatch)
	c.leftInPage, c.leftInChunk, c.nextLevel = c.leftInPage-n, c.leftInChunk-n, 0
	var errs [2]error
	c.levels.repetition, errs[0] = c.repetitions.readNumbers(c.levels.repetition, n)
	c.levels.definition, errs[1] = c.definitions.readNumbers(c.levels.definition, n)
	return cmp.Or(errs[:]...)
}

func (c *columnReader) readPage() error {
	var header format.PageHeader
	if err := thrift.NewDecoder(new(thrift.CompactProtocol).NewReader(c.in)).Decode(&header); err != nil {
		return fmt.Errorf("read the header of a page: %w", err)
	}
	if int64(header.CompressedPageSize) > c.chunk.TotalCompressedSize {
		return errDamaged
	}
	c.stored = slices.Grow(c.stored[:0], int(header.CompressedPageSize))[:header.CompressedPageSize]
	if _, err := io.ReadFull(c.in, c.stored); err != nil {
		return fmt.Errorf("read a page: %w", err)
	}
	c.repetitions, c.definitions = runReader[byte]{width: bits.Len8(c.leaf.repetition)}, runReader[byte]{width: bits.Len8(c.leaf.definition)}
	v1, v2, body := &header.DataPageHeader.V, &header.DataPageHeaderV2.V, c.stored
	c.repetitions.encoded, body = cutValues(body, int(v2.RepetitionLevelsByteLength), 1)
	c.definitions.encoded, body = cutValues(body, int(v2.DefinitionLevelsByteLength), 1)
	if len(body) > 0 && c.chunk.Codec != format.Uncompressed && (v2.IsCompressed.V || !v2.IsCompressed.Valid) {
		unpacked, err := parquet.LookupCompressionCodec(c.chunk.Codec).Decode(slices.Grow(c.unpacked[:0], int(header.UncompressedPageSize)), body)
		if err != nil {
			return fmt.Errorf("decompress a page: %w", err)
		}
		body, c.unpacked = unpacked, unpacked
	}
	switch header.Type {
	case format.DictionaryPage:
		c.values.setDictionary(bytes.Clone(body), int(header.DictionaryPageHeader.V.NumValues))
	case format.DataPageV2:
		c.leftInPage = int(v2.NumValues)
		return c.values.beginPage(body, v2.Encoding)
	case format.DataPage:
		if c.leaf.definition > 0 && v1.DefinitionLevelEncoding != format.RLE {
			return fmt.Errorf("levels in the encoding %s cannot be read", v1.DefinitionLevelEncoding)
		}
		for _, levels := range []*runReader[byte]{&c.repetitions, &c.definitions} {
			if levels.width > 0 {
				withLength, rest := cutValues(body, 1, 0)
				levels.encoded, body = withLength[4:], rest
			}
		}
		c.leftInPage = int(v1.NumValues)
		return c.values.beginPage(body, v1.Encoding)
	}
	return nil
}
