// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// fileFooter is the part of format.FileMetaData that is written. That type cannot leave out statistics: it would
// tell readers that a copied chunk without any has no nulls.
type fileFooter struct {
	Version      int32                  `thrift:"1,required"`
	Schema       []format.SchemaElement `thrift:"2,required"`
	NumRows      int64                  `thrift:"3,required"`
	RowGroups    []rowGroup             `thrift:"4,required"`
	Metadata     []format.KeyValue      `thrift:"5,optional"`
	CreatedBy    string                 `thrift:"6,optional"`
	ColumnOrders []format.ColumnOrder   `thrift:"7,optional"`
}

type rowGroup struct {
	Columns          []columnChunk `thrift:"1,required"`
	UncompressedSize int64         `thrift:"2,required"`
	NumRows          int64         `thrift:"3,required"`
}

type columnChunk struct {
	FileOffset int64         `thrift:"2,required"`
	Metadata   chunkMetadata `thrift:"3,required"`
}

type chunkMetadata struct {
	Type                 format.Type                    `thrift:"1,required"`
	Encodings            []format.Encoding              `thrift:"2,required"`
	Path                 []string                       `thrift:"3,required"`
	Codec                format.CompressionCodec        `thrift:"4,required"`
	NumValues            int64                          `thrift:"5,required"`
	UncompressedSize     int64                          `thrift:"6,required"`
	CompressedSize       int64                          `thrift:"7,required"`
	DataPageOffset       int64                          `thrift:"9,required"`
	DictionaryPageOffset int64                          `thrift:"11,optional"`
	Statistics           thrift.Null[format.Statistics] `thrift:"12,optional"`
}

// copyChunkMetadata returns metadata whose offsets count from the start of the chunk.
func copyChunkMetadata(from *format.ColumnMetaData) chunkMetadata {
	statistics := from.Statistics
	return chunkMetadata{
		Encodings: from.Encoding, Codec: from.Codec, NumValues: from.NumValues, DataPageOffset: from.DataPageOffset - chunkOffset(from),
		UncompressedSize: from.TotalUncompressedSize, CompressedSize: from.TotalCompressedSize,
		Statistics: thrift.Null[format.Statistics]{V: statistics, Valid: statistics.NullCount > 0 || len(statistics.MinValue) > 0},
	}
}
