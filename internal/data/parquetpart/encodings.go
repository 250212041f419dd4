// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"slices"

	"github.com/parquet-go/parquet-go/format"
)

// commonEncodings are those that all common readers take. Spark 4.1, for instance, refuses BYTE_STREAM_SPLIT.
var commonEncodings = []format.Encoding{
	format.Plain, format.RLEDictionary, format.RLE, format.DeltaBinaryPacked,
	format.PlainDictionary, format.BitPacked, //nolint:staticcheck // older writers use them
}

func isRareEncoding(e format.Encoding) bool { return !slices.Contains(commonEncodings, e) }

func groupHasRareEncodings(group format.RowGroup) bool {
	return slices.ContainsFunc(group.Columns, func(chunk format.ColumnChunk) bool {
		return slices.ContainsFunc(chunk.MetaData.Encoding, isRareEncoding)
	})
}
