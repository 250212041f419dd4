// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"
)

// mediaProbes is how many values of each page are tested with isMedia.
const mediaProbes = 8

// flatValues has the values of a page that are not null, all with one width. A byte array is its hash and its length.
type flatValues struct {
	data       []byte
	width      int
	areHashes  bool
	ownStorage []byte
}

// set takes the values of a page without a dictionary. It reports whether some are media.
func (f *flatValues) set(page parquet.Page) (hasMedia bool) {
	values := page.Data()
	data, offsets := values.Data()
	b := f.ownStorage[:0]
	f.areHashes = values.Kind() == encoding.ByteArray
	switch values.Kind() {
	case encoding.ByteArray:
		for i := 1; i < len(offsets); i++ {
			value := data[offsets[i-1]:offsets[i]]
			b = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint64(b, xxhash.Sum64(value)), uint32(len(value)))
			hasMedia = hasMedia || i <= mediaProbes && isMedia(value)
		}
		f.data, f.width = b, 12
	case encoding.Boolean:
		for i := range 8 * len(data) {
			b = append(b, data[i/8]>>(i%8)&1)
		}
		f.data, f.width = b, 1
	case encoding.FixedLenByteArray:
		f.data, f.width = values.FixedLenByteArray()
	case encoding.Int32, encoding.Float:
		f.data, f.width = data, 4
	case encoding.Int64, encoding.Double:
		f.data, f.width = data, 8
	case encoding.Int96:
		f.data, f.width = data, 12
	default: // only nulls
		f.data, f.width = nil, 0
	}
	f.ownStorage = b
	return hasMedia
}

// gather takes the values of a dictionary that a page names.
func (f *flatValues) gather(dictionary *flatValues, indexes []int32) {
	w := dictionary.width
	b := slices.Grow(f.ownStorage[:0], w*len(indexes))[:w*len(indexes)]
	for i, index := range indexes {
		if w == 4 { // a call of copy would take most of the time for lists of floats
			*(*[4]byte)(b[4*i:]) = [4]byte(dictionary.data[4*int(index):])
		} else {
			copy(b[w*i:][:w], dictionary.data[w*int(index):])
		}
	}
	*f = flatValues{data: b, width: w, areHashes: dictionary.areHashes, ownStorage: b}
}

// take consumes n values, and returns them and the number of bytes that they stand for.
func (f *flatValues) take(n int) (data []byte, size int64) {
	data, f.data = f.data[:n*f.width], f.data[n*f.width:]
	if !f.areHashes {
		return data, int64(len(data))
	}
	for at := 8; at < len(data); at += f.width {
		size += int64(binary.LittleEndian.Uint32(data[at:]))
	}
	return data, size
}

// leafHasher hashes the rows of a leaf column, from whole pages and not value by value.
type leafHasher struct {
	column   *parquetColumn
	hasMedia bool

	dictionary, values flatValues
	dictionaryOf       parquet.Dictionary
	// What is left of the page: the number of values and nulls, and their levels if the column has such.
	left                   int
	repetition, definition []byte
}

// fill makes left positive, or returns errShortColumn.
func (h *leafHasher) fill() error {
	for c := h.column; h.left == 0; {
		if err := c.nextPage(); err != nil {
			return err
		}
		if nulls, ok := c.reader.(*nullValues); ok {
			h.left, h.repetition, h.definition = len(nulls.definition), nulls.repetition, nulls.definition
			continue
		}
		h.left, h.repetition, h.definition = int(c.page.NumValues()), c.page.RepetitionLevels(), c.page.DefinitionLevels()
		dictionary := c.page.Dictionary()
		if dictionary == nil {
			h.hasMedia = h.values.set(c.page) || h.hasMedia
			continue
		}
		if dictionary != h.dictionaryOf {
			h.hasMedia, h.dictionaryOf = h.dictionary.set(dictionary.Page()) || h.hasMedia, dictionary
		}
		indexes := c.page.Data()
		h.values.gather(&h.dictionary, indexes.Int32())
	}
	return nil
}

// addTo adds the column's next rows to their records.
func (h *leafHasher) addTo(records []HashedRecord) error {
	for i := range records {
		if h.left == 0 {
			if err := h.fill(); err != nil {
				return err
			}
		}
		if h.column.repetition == 0 {
			h.addValue(&records[i])
		} else if err := h.addList(&records[i]); err != nil {
			return err
		}
	}
	return nil
}

func (h *leafHasher) addValue(r *HashedRecord) {
	h.left--
	if h.column.definition > 0 {
		level := h.definition[0]
		h.definition = h.definition[1:]
		if int(level) < h.column.definition {
			r.Hash = mixHashes(r.Hash, uint64(level))
			return
		}
	}
	value, size := h.values.take(1)
	r.Hash, r.Size = mixHashes(r.Hash, xxhash.Sum64(value)), r.Size+size
}

// addList adds all values of a row, which may go on in further pages.
func (h *leafHasher) addList(r *HashedRecord) error {
	var repetition, definition, values xxhash.Digest // their Write never fails
	repetition.Reset()
	definition.Reset()
	values.Reset()
	for goesOn := true; goesOn; goesOn = h.left > 0 && h.repetition[0] != 0 {
		n := 1 + bytes.IndexByte(h.repetition[1:h.left], 0)
		if n == 0 {
			n = h.left
		}
		data, size := h.values.take(bytes.Count(h.definition[:n], []byte{byte(h.column.definition)}))
		_, _ = repetition.Write(h.repetition[:n])
		_, _ = definition.Write(h.definition[:n])
		_, _ = values.Write(data)
		r.Size += size
		h.left, h.repetition, h.definition = h.left-n, h.repetition[n:], h.definition[n:]
		if err := h.fill(); err != nil && !errors.Is(err, errShortColumn) {
			return err
		}
	}
	r.Hash = mixHashes(mixHashes(mixHashes(r.Hash, repetition.Sum64()), definition.Sum64()), values.Sum64())
	return nil
}
