// SPDX-License-Identifier: Apache-2.0

package dataset

import "github.com/volley-batch/volley/internal/data/table"

// maxComparedRecords bounds the memory of a search for equal values, to about 70 MiB. Later records are only
// compared with these.
const maxComparedRecords = 1 << 21

// keyWriter makes DataSet.keys from the values of some columns.
type keyWriter struct {
	pieces pieceWriter
	hasher keyHasher
	// indexColumn is Map.index_column if it is one of the columns.
	indexColumn string
	records     uint32

	// firstWith has the first record with each key. nil: nobody is warned of keys.
	firstWith map[uint64]uint32
	// repeats counts the records that have the key of an earlier one, and nulls those with a null in their key.
	repeats, nulls int
	// The first record of each of these kinds, and the earlier one.
	firstRepeat, repeated, firstNull uint32
}

// add adds the next record. One whose key has no value is named by its content, so that it replaces no other.
func (w *keyWriter) add(key keyHash, identity uint64, size uint32) error {
	record := w.records
	w.records++
	if w.indexColumn != "" {
		key = w.hasher.addField(key, indexField(w.indexColumn, uint64(record)))
	}
	if key.values < len(w.hasher.columns) {
		w.noteNull(record)
	}
	if key.values == 0 {
		return w.pieces.add(identity, size)
	}
	if w.firstWith != nil {
		w.noteKey(key.sum, record)
	}
	return w.pieces.add(key.sum, size)
}

// addFields is add for a record that is at hand.
func (w *keyWriter) addFields(fields []table.Field, identity uint64, size uint32) error {
	return w.add(w.hasher.hashFields(fields), identity, size)
}

func (w *keyWriter) noteNull(record uint32) {
	if w.nulls == 0 {
		w.firstNull = record
	}
	w.nulls++
}

func (w *keyWriter) noteKey(key uint64, record uint32) {
	earlier, isRepeat := w.firstWith[key]
	switch {
	case isRepeat && w.repeats == 0:
		w.firstRepeat = record
		w.repeated = earlier
		w.repeats++
	case isRepeat:
		w.repeats++
	case len(w.firstWith) < maxComparedRecords:
		w.firstWith[key] = record
	}
}
