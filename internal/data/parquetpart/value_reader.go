// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"
	"github.com/parquet-go/parquet-go/format"
)

// valueReader reads the values of the pages of a column chunk, as cells have them.
type valueReader struct {
	physical   format.Type
	width      int // field.valueWidth
	dictionary [][]byte
	// A page has plain values, or indexes into the dictionary.
	plain   []byte
	indexes *runReader[uint32]
	buffer  []uint32
}

func (v *valueReader) setDictionary(page []byte, entries int) {
	v.dictionary = make([][]byte, min(entries, len(page)))
	for i := range v.dictionary {
		v.dictionary[i], page = cutValues(page, 1, v.width)
	}
}

func (v *valueReader) beginPage(page []byte, kind format.Encoding) (err error) {
	v.plain, v.indexes = page, nil
	switch {
	case len(page) == 0:
	case v.physical == format.Boolean:
		v.setDictionary([]byte{0, 1}, 2)
		v.indexes = &runReader[uint32]{width: 1, packed: page, left: 8 * len(page)}
		if kind == format.RLE {
			v.indexes = &runReader[uint32]{width: 1, encoded: page[4:]}
		}
	case kind == format.RLEDictionary, kind == format.PlainDictionary: //nolint:staticcheck // other writers still use it
		v.indexes = &runReader[uint32]{width: int(page[0]), encoded: page[1:]}
	case kind != format.Plain:
		v.plain, err = decodeToPlain(page, parquet.LookupEncoding(kind), libraryTypeOf(v.physical, v.width))
	}
	return err
}

func libraryTypeOf(physical format.Type, width int) parquet.Type {
	return [...]parquet.Type{
		parquet.BooleanType, parquet.Int32Type, parquet.Int64Type, parquet.Int96Type, parquet.FloatType, parquet.DoubleType,
		parquet.ByteArrayType, parquet.FixedLenByteArrayType(width),
	}[physical]
}

func decodeToPlain(page []byte, from encoding.Encoding, t parquet.Type) ([]byte, error) {
	values, err := t.Decode(t.NewValues(nil, nil), page, from)
	if err != nil {
		return nil, err
	}
	return t.Encode(nil, values, &parquet.Plain)
}

func (v *valueReader) appendValues(dst []byte, n int) (_ []byte, err error) {
	if v.indexes == nil {
		values, rest := cutValues(v.plain, n, v.width)
		v.plain = rest
		return append(dst, values...), nil
	}
	v.buffer, err = v.indexes.readNumbers(v.buffer, n)
	for _, index := range v.buffer {
		if value := v.dictionary[index]; len(value) == 4 { // the pixels of masks, without a call for each
			dst = append(dst, value[0], value[1], value[2], value[3])
		} else {
			dst = append(dst, value...)
		}
	}
	return dst, err
}
