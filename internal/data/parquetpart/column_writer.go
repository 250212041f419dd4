// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"bytes"
	"errors"
	"io"
	"math/bits"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// pageBytes is the size of cells from which a page is written.
const pageBytes = 1 << 20

// columnWriter makes the chunks of a leaf column in memory.
type columnWriter struct {
	leaf  leafColumn
	codec format.CompressionCodec

	pending    cells
	dictionary dictionary
	// pages has the data pages of the current chunk, and chunk and nulls their counts.
	pages []byte
	chunk chunkMetadata
	nulls int64

	// These are buffers.
	body, encoded []byte
	indexes       []int32
}

// keepCategories begins the dictionary of a chunk with that of its source, from which pandas takes the categories
// and their order.
func (c *columnWriter) keepCategories(entries [][]byte) {
	if c.leaf.arrow.dictionaryIndex[0] == 0 || len(c.dictionary.indexes) > 0 {
		return
	}
	for _, value := range entries {
		if _, ok := c.dictionary.indexes[string(value)]; !ok {
			c.dictionary.addEntry(value)
		}
	}
}

func (c *columnWriter) pendingBytes() int { return len(c.pending.definition) + len(c.pending.values) }

func (c *columnWriter) flushPage() error {
	levels := len(c.pending.definition)
	if levels == 0 {
		return nil
	}
	c.body = c.body[:0]
	if err := errors.Join(c.encodeLevels(c.pending.repetition, c.leaf.repetition), c.encodeLevels(c.pending.definition, c.leaf.definition)); err != nil {
		return err
	}
	kind, err := c.encodeValues(c.pending.values)
	if err != nil {
		return err
	}
	nulls := int64(levels - bytes.Count(c.pending.definition, []byte{c.leaf.definition}))
	c.chunk.NumValues, c.nulls, c.chunk.Encodings = c.chunk.NumValues+int64(levels), c.nulls+nulls, append(c.chunk.Encodings, kind)
	c.pending.reset()
	c.pages, err = c.appendPage(c.pages, c.body, &format.PageHeader{Type: format.DataPage, DataPageHeader: thrift.New(format.DataPageHeader{
		NumValues: int32(levels), Encoding: kind, DefinitionLevelEncoding: format.RLE, RepetitionLevelEncoding: format.RLE,
		Statistics: format.Statistics{NullCount: nulls},
	})})
	return err
}

func (c *columnWriter) encodeLevels(levels []byte, highest byte) (err error) {
	if highest > 0 {
		c.encoded, err = (&rle.Encoding{BitWidth: bits.Len8(highest)}).EncodeLevels(c.encoded, levels)
		c.body = appendByteArray(c.body, c.encoded)
	}
	return err
}

func (c *columnWriter) encodeValues(values []byte) (kind format.Encoding, err error) {
	physical, width := c.leaf.element.Type.V, c.leaf.valueWidth()
	if physical == format.Boolean || len(values) == 0 {
		packed := make([]byte, (len(values)+7)/8)
		for i, value := range values {
			packed[i/8] |= value << (i % 8)
		}
		c.body = append(c.body, packed...)
		return format.Plain, nil
	}
	c.indexes = c.dictionary.appendIndexes(c.indexes[:0], values, width)
	if c.dictionary.isFull {
		c.body = append(c.body, values...)
		return format.Plain, nil
	}
	indexBits := max(1, bits.Len(uint(len(c.dictionary.indexes)-1)))
	c.encoded, err = (&rle.Encoding{BitWidth: indexBits}).EncodeInt32(c.encoded, c.indexes)
	c.body = append(append(c.body, byte(indexBits)), c.encoded...)
	return format.RLEDictionary, err
}

func (c *columnWriter) appendPage(dst, body []byte, header *format.PageHeader) (_ []byte, err error) {
	c.encoded, err = parquet.LookupCompressionCodec(c.codec).Encode(c.encoded[:0], body)
	if err != nil {
		return nil, err
	}
	header.UncompressedPageSize, header.CompressedPageSize = int32(len(body)), int32(len(c.encoded))
	head, err := thrift.Marshal(new(thrift.CompactProtocol), header)
	c.chunk.UncompressedSize += int64(len(head) + len(body))
	return append(append(dst, head...), c.encoded...), err
}

// finishChunk returns the chunk, whose offsets count from its start. Its pages are valid until the next row.
func (c *columnWriter) finishChunk() (chunk chunkMetadata, pages io.Reader, err error) {
	var dictionaryPage []byte
	err = c.flushPage()
	if err == nil && slices.Contains(c.chunk.Encodings, format.RLEDictionary) {
		dictionaryPage, err = c.appendPage(nil, c.dictionary.page, &format.PageHeader{
			Type: format.DictionaryPage, DictionaryPageHeader: thrift.New(format.DictionaryPageHeader{NumValues: int32(len(c.dictionary.indexes))}),
		})
	}
	chunk, pages = c.chunk, io.MultiReader(bytes.NewReader(dictionaryPage), bytes.NewReader(c.pages))
	chunk.Encodings = slices.Compact(slices.Sorted(slices.Values(append(chunk.Encodings, format.Plain, format.RLE))))
	chunk.Codec, chunk.Statistics = c.codec, thrift.New(format.Statistics{NullCount: c.nulls})
	chunk.DataPageOffset, chunk.CompressedSize = int64(len(dictionaryPage)), int64(len(dictionaryPage)+len(c.pages))
	c.pages, c.chunk, c.nulls, c.dictionary = c.pages[:0], chunkMetadata{}, 0, dictionary{}
	return chunk, pages, err
}
