// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"reflect"
	"slices"
	"sync"

	"github.com/volley-batch/volley/internal/data/parquetpart"
)

// maxInterned bounds the comparisons for one part.
const maxInterned = 16

// schemaSet lets the parts of a table share their few schemas. It is safe for concurrent use.
type schemaSet struct {
	mu   sync.Mutex
	list []*parquetpart.Schema
}

func (s *schemaSet) intern(schema *parquetpart.Schema) *parquetpart.Schema {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Not Schema.Equal: whether a column has only nulls decides the common type too.
	i := slices.IndexFunc(s.list, func(known *parquetpart.Schema) bool { return reflect.DeepEqual(known, schema) })
	if i >= 0 {
		return s.list[i]
	}
	if len(s.list) < maxInterned {
		s.list = append(s.list, schema)
	}
	return schema
}
