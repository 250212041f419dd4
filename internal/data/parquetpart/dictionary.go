// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"encoding/binary"
)

// A column chunk with more different values than this goes on without its dictionary.
const (
	maxDictionaryEntries = 4096
	maxDictionaryBytes   = 256 << 10
)

// dictionary numbers the different values of a column chunk.
type dictionary struct {
	// page has the values in the order of their indexes.
	page    []byte
	indexes map[string]int32
	// ofPixels has 1 more than the index of each 32-bit value below 256, or 0. It spares masks and images the map.
	ofPixels [256]int32
	isFull   bool
}

// appendIndexes appends the index of each value, unless the dictionary fills up.
func (d *dictionary) appendIndexes(dst []int32, values []byte, width int) []int32 {
	for len(values) > 0 && !d.isFull {
		if width == 4 && binary.LittleEndian.Uint32(values) < 256 {
			known := &d.ofPixels[values[0]]
			if *known == 0 {
				*known = 1 + d.findOrAdd(values[:4])
			}
			dst, values = append(dst, *known-1), values[4:]
			continue
		}
		value, rest := cutValues(values, 1, width)
		dst, values = append(dst, d.findOrAdd(value)), rest
	}
	return dst
}

func (d *dictionary) findOrAdd(value []byte) int32 {
	if index, ok := d.indexes[string(value)]; ok {
		return index
	}
	index := int32(len(d.indexes))
	d.isFull = index >= maxDictionaryEntries || len(d.page)+len(value) > maxDictionaryBytes
	if !d.isFull {
		d.addEntry(value)
	}
	return index
}

func (d *dictionary) addEntry(value []byte) {
	if d.indexes == nil {
		d.indexes = map[string]int32{}
	}
	index := int32(len(d.indexes))
	d.indexes[string(value)], d.page = index, append(d.page, value...)
}
