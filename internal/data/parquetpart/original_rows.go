// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"encoding/base64"
	"fmt"
	"slices"

	"github.com/parquet-go/parquet-go/format"

	"github.com/volley-batch/volley/sharding"
)

const (
	// originalRowsKey has Part.OriginalRows of a rewritten file, in base64.
	originalRowsKey = "volley:rows"
	createdBy       = "volley"
)

// findOwnNote believes a key only in files of this package: other programs carry metadata from their input to their output.
func findOwnNote(footer *format.FileMetaData, key string) (value string, ok bool) {
	at := slices.IndexFunc(footer.KeyValueMetadata, func(pair format.KeyValue) bool { return pair.Key == key })
	if at < 0 || footer.CreatedBy != createdBy {
		return "", false
	}
	return footer.KeyValueMetadata[at].Value, true
}

func decodeOriginalRows(footer *format.FileMetaData) (*sharding.Set, error) {
	note, ok := findOwnNote(footer, originalRowsKey)
	if !ok || note == mergedMark {
		return sharding.NewSet(sharding.Run{Count: uint64(footer.NumRows)}), nil
	}
	rows := &sharding.Set{}
	encoded, err := base64.StdEncoding.DecodeString(note)
	if err != nil || rows.UnmarshalBinary(encoded) != nil || rows.Len() != uint64(footer.NumRows) {
		return nil, fmt.Errorf("%w: %s does not fit its rows", errDamaged, originalRowsKey)
	}
	return rows, nil
}

// encodeOriginalRows notes the members of original at the positions in keep.
func encodeOriginalRows(original, keep *sharding.Set) (format.KeyValue, error) {
	var rows sharding.Set
	position := uint64(0)
	for run := range original.Ranges() {
		for kept := range keep.RangesIn(sharding.Run{First: position, Count: run.Count}) {
			rows.AddRange(run.First+kept.First-position, kept.Count)
		}
		position += run.Count
	}
	encoded, err := rows.MarshalBinary()
	return format.KeyValue{Key: originalRowsKey, Value: base64.StdEncoding.EncodeToString(encoded)}, err
}
