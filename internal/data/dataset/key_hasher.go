// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/volley-batch/volley/internal/data/table"
)

// keyHash stands for the values that a record has in some columns. The order of the columns does not count.
// Tables keep the sums, so changing how they are computed makes adding runs repeat the rows of all users.
type keyHash struct {
	sum uint64
	// values is how many of the columns are not null.
	values int
}

// keyHasher computes keyHashes. A value counts as text, so that 7 is one key in all formats and types.
// It belongs to one goroutine.
type keyHasher struct {
	columns []string
	// partitions are the fields that the directories of the current file give its records.
	partitions []table.Field
	// Scratch.
	fields []table.Field
	text   []byte
}

// hashRecord takes a record as table.Reader.Next returns it.
func (h *keyHasher) hashRecord(d *table.Dialect, record []byte) (_ keyHash, err error) {
	h.fields, err = d.Fields(h.fields[:0], record)
	if err != nil {
		return keyHash{}, err
	}
	return h.hashFields(h.fields), nil
}

// hashFields may append to fields.
func (h *keyHasher) hashFields(fields []table.Field) (key keyHash) {
	for _, f := range appendMissing(fields, h.partitions) {
		key = h.addField(key, f)
	}
	return key
}

func (h *keyHasher) addField(key keyHash, f table.Field) keyHash {
	if !slices.Contains(h.columns, f.Name) {
		return key
	}
	value := keyText(f)
	if len(value) == 0 {
		return key
	}
	h.text = append(appendText(h.text[:0], f.Name), value...)
	return keyHash{key.sum + xxhash.Sum64(h.text), key.values + 1}
}
