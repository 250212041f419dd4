// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/table"
)

// maxKeyBytes bounds the names of all columns together, which are part of the job's spec.
const maxKeyBytes = 1 << 20

// keySet collects the keys of JSON records, in the order in which they first occur. Most records have the
// keys of the one before, which costs one comparison for each.
type keySet struct {
	names []string
	known map[string]bool
	bytes int
	// open says that there are too many to list: the keys are data.
	open bool

	last []string
	own  map[string]bool // scratch
}

// add adds the keys of a record. It is an error if the record has a key twice, or too many.
func (k *keySet) add(fields []table.Field) error {
	if slices.EqualFunc(fields, k.last, func(f table.Field, name string) bool { return f.Name == name }) {
		return nil
	}
	if len(fields) > table.MaxColumns {
		return fmt.Errorf("%d keys; at most %d", len(fields), table.MaxColumns)
	}
	if k.own == nil {
		k.own, k.known = map[string]bool{}, map[string]bool{}
	}
	clear(k.own)
	k.last = k.last[:0]
	for _, f := range fields {
		name := strings.Clone(f.Name) // it may share the record's memory
		if k.own[name] {
			return fmt.Errorf("two keys have the same name %.200q", name)
		}
		k.own[name], k.last = true, append(k.last, name)
		if k.open || k.known[name] {
			continue
		}
		k.known[name], k.names, k.bytes = true, append(k.names, name), k.bytes+len(name)
		if len(k.names) > table.MaxColumns || k.bytes > maxKeyBytes {
			k.open, k.names, k.known = true, nil, nil
		}
	}
	return nil
}
