// SPDX-License-Identifier: Apache-2.0

package bestpoints

import (
	"encoding/binary"
	"maps"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// rowSet collects points as rows of some of their parameters, each row once and in the order of their adding.
type rowSet struct {
	names []string // as written
	rows  [][]sharding.Value
	keys  map[string]bool
}

func newRowSet(names []string) *rowSet { return &rowSet{names: names, keys: map[string]bool{}} }

// rowOf returns the values of a point in the columns of the set, and a key that is equal for equal rows.
func (s *rowSet) rowOf(point sharding.Point) (row []sharding.Value, key string) {
	values := maps.Collect(point.AllWritten())
	var b []byte
	for _, name := range s.names {
		v := values[name]
		row = append(row, v)
		b = append(binary.AppendUvarint(append(b, byte(v.Kind())), uint64(len(v.String()))), v.String()...)
	}
	return row, string(b)
}

// add reports whether the row of the point is new.
func (s *rowSet) add(point sharding.Point) bool {
	row, key := s.rowOf(point)
	if s.keys[key] {
		return false
	}
	s.keys[key] = true
	s.rows = append(s.rows, row)
	return true
}

func (s *rowSet) cells() (cells []*volleyv1.Value) {
	for _, row := range s.rows {
		for _, v := range row {
			cells = append(cells, v.Proto())
		}
	}
	return cells
}
