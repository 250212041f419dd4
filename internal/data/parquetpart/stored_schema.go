// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"fmt"
	"slices"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// storedSchema has all of a footer that a Schema is made from.
type storedSchema struct {
	Elements []format.SchemaElement `thrift:"1,required"`
	Metadata []format.KeyValue      `thrift:"2,optional"`
	// Values has a byte for each leaf, which is 1 unless the statistics say that it is always null.
	Values []byte `thrift:"3,optional"`
}

func storedSchemaOf(footer *format.FileMetaData) *storedSchema {
	isAboutRows := func(pair format.KeyValue) bool { return pair.Key == originalRowsKey || pair.Key == membersKey }
	s := &storedSchema{Elements: footer.Schema, Metadata: slices.DeleteFunc(slices.Clone(footer.KeyValueMetadata), isAboutRows)}
	for _, g := range footer.RowGroups {
		if s.Values == nil {
			s.Values = make([]byte, len(g.Columns))
		}
		for i := range s.Values {
			if chunk := &g.Columns[i].MetaData; chunk.Statistics.NullCount != chunk.NumValues {
				s.Values[i] = 1
			}
		}
	}
	return s
}

func (s *storedSchema) hasValues(leaf int) bool { return s.Values != nil && s.Values[leaf] == 1 }

// DecodeSchema is the inverse of Part.EncodeSchema.
func DecodeSchema(encoded []byte) (_ *Schema, err error) {
	defer recoverDamage(&err)
	var stored storedSchema
	if err := thrift.Unmarshal(new(thrift.CompactProtocol), encoded, &stored); err != nil {
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	}
	return newSchema(&stored)
}
