// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// indexField returns the field of a record for Map.index_column.
func indexField(name string, record uint64) table.Field {
	return table.Field{Name: name, Kind: table.Number, Value: strconv.AppendUint(nil, record, 10)}
}

// WhyNoIndexColumn says for users why a map cannot have its Map.index_column; empty: it can, or has none.
func WhyNoIndexColumn(m *volleyv1.Map) string {
	switch {
	case m.GetIndexColumn() == "":
		return ""
	case m.GetGrow() != nil:
		return "cannot be used with map.grow: records are numbered as they are found, differently in each run"
	case m.GetKeepRemoved():
		return "cannot be used with map.keepRemoved: a removed file has no position"
	}
	return ""
}

// checkIndexColumn returns an error if Map.index_column is one of the data's own columns.
func checkIndexColumn(name string, columns []string) error {
	if name == "" || !slices.Contains(columns, name) {
		return nil
	}
	return &sharding.Error{Path: "map.indexColumn", Msg: fmt.Sprintf("the data has a column %.200q already; choose another name", name), Offset: -1}
}

// addIndexToIdentities makes the position of each record, and the name of its column, part of its identity.
func addIndexToIdentities(name string) func(record, id uint64) uint64 {
	text := appendText([]byte{hashedIndex}, name)
	text = slices.Grow(text, 16)
	return func(record, id uint64) uint64 {
		return xxhash.Sum64(binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(text, id), record))
	}
}
