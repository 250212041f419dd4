// SPDX-License-Identifier: Apache-2.0

package pystack

// findLineOffset returns how many lines after the first of its function an instruction is. Up to Python 3.9 the
// instruction is counted in bytes, and later in units of two. CPython's Objects/lnotab_notes.txt and
// InternalDocs/code_objects.md describe the three formats.
func findLineOffset(minor uint64, table []byte, instruction int) (lines int) {
	const noLine = -128
	switch {
	case minor <= 9:
		for ; len(table) >= 2 && int(table[0]) <= instruction; table = table[2:] {
			instruction -= int(table[0])
			lines += int(int8(table[1]))
		}
	case minor == 10:
		for ; len(table) >= 2 && instruction >= 0; table = table[2:] {
			instruction -= int(table[0]) / 2
			if step := int(int8(table[1])); step != noLine {
				lines += step
			}
		}
	default:
		for ; len(table) > 0 && instruction >= 0; table = table[1:] {
			if beginsEntry := table[0]&0x80 != 0; beginsEntry {
				instruction -= int(table[0]&7) + 1
				lines += decodeLineStep(table)
			}
		}
	}
	return lines
}

// decodeLineStep returns by how much an entry of a location table changes the line.
func decodeLineStep(entry []byte) int {
	switch form := int(entry[0] >> 3 & 15); form {
	case 11, 12:
		return form - 10
	case 13, 14:
		value := 0
		for i, b := range entry[1:min(len(entry), 7)] {
			value |= int(b&63) << (6 * i)
			if b&64 == 0 {
				break
			}
		}
		if value&1 != 0 {
			return -(value >> 1)
		}
		return value >> 1
	}
	return 0
}
