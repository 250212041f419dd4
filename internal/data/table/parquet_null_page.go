// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bufio"
	"io"
	"math/bits"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// nullPages reads the pages of a column chunk that have levels and no byte of values, as Java's writer leaves
// pages of version 2 that are all null. parquet-go (v0.34) tries to decompress that nothing, and fails.
type nullPages struct {
	src Source
	// offset is that in the file of the header after so many data pages.
	offset int64
	passed int
}

func newNullPages(src Source, chunk *format.ColumnMetaData) nullPages {
	if at := chunk.DictionaryPageOffset; at > 0 && at < chunk.DataPageOffset {
		return nullPages{src: src, offset: at}
	}
	return nullPages{src: src, offset: chunk.DataPageOffset}
}

// read returns the values of data page n, from 0, or nil if it is no such page. n must grow from call to call.
func (p *nullPages) read(n, maxRepetition, maxDefinition int) parquet.ValueReader {
	for {
		section := io.NewSectionReader(p.src, p.offset, p.src.Size-p.offset)
		in := bufio.NewReader(section)
		var h format.PageHeader
		if thrift.NewDecoder(new(thrift.CompactProtocol).NewReader(in)).Decode(&h) != nil || h.CompressedPageSize < 0 {
			return nil
		}
		read, _ := section.Seek(0, io.SeekCurrent) // it only reports the position
		p.offset += read - int64(in.Buffered()) + int64(h.CompressedPageSize)
		if h.Type != format.DataPage && h.Type != format.DataPageV2 {
			continue
		}
		if p.passed++; p.passed <= n {
			continue
		}
		v2 := &h.DataPageHeaderV2.V
		if !h.DataPageHeaderV2.Valid || v2.NumNulls != v2.NumValues || v2.RepetitionLevelsByteLength+v2.DefinitionLevelsByteLength != h.CompressedPageSize {
			return nil
		}
		repetition := readLevels(in, v2.RepetitionLevelsByteLength, maxRepetition)
		definition := readLevels(in, v2.DefinitionLevelsByteLength, maxDefinition)
		count := int(v2.NumValues)
		if count < 0 || len(definition) < count || maxRepetition > 0 && len(repetition) < count {
			return nil
		}
		return &nullValues{repetition: repetition, definition: definition[:count]}
	}
}

// readLevels decodes so many bytes of levels; nil if it cannot.
func readLevels(in io.Reader, size int32, maxLevel int) []byte {
	encoded, err := io.ReadAll(io.LimitReader(in, int64(size)))
	if err != nil || maxLevel == 0 {
		return nil
	}
	levels, err := (&rle.Encoding{BitWidth: bits.Len(uint(maxLevel))}).DecodeLevels(nil, encoded)
	if err != nil {
		return nil
	}
	return levels
}

// nullValues has the levels of the nulls that are left. repetition is nil outside of lists.
type nullValues struct{ repetition, definition []byte }

func (v *nullValues) ReadValues(values []parquet.Value) (int, error) {
	n := min(len(values), len(v.definition))
	for i := range n {
		repetition := 0
		if v.repetition != nil {
			repetition, v.repetition = int(v.repetition[0]), v.repetition[1:]
		}
		values[i] = parquet.NullValue().Level(repetition, int(v.definition[i]), 0)
	}
	if v.definition = v.definition[n:]; len(v.definition) == 0 {
		return n, io.EOF
	}
	return n, nil
}
