// SPDX-License-Identifier: Apache-2.0

package metricfiles

import "bytes"

// lineDecoder cuts a text into lines, and skips those of chunkBytes or more.
type lineDecoder struct {
	// decodeLine gets no empty line. Without hasEnd the line may be cut short.
	decodeLine func(line []byte, hasEnd bool, to *curves)
	isSkipping bool
}

func (d *lineDecoder) decode(data []byte, isLast bool, to *curves) (used int) {
	for used < len(data) {
		line := data[used:]
		end := bytes.IndexAny(line, "\r\n")
		switch {
		case end >= 0:
			line = line[:end]
			used++
		case len(line) >= chunkBytes:
			d.isSkipping, to.isDamaged = true, true
			return len(data)
		case !isLast:
			return used
		}
		used += len(line)
		line = withoutEncodingMarks(line)
		if len(line) > 0 && !d.isSkipping {
			d.decodeLine(line, end >= 0, to)
		}
		d.isSkipping = false
	}
	return used
}

// withoutEncodingMarks drops a byte order mark, and zero bytes: a crash leaves those, and UTF-16 has them in ASCII text.
func withoutEncodingMarks(line []byte) []byte {
	for _, mark := range []string{"\xef\xbb\xbf", "\xff\xfe", "\xfe\xff"} {
		line = bytes.TrimPrefix(line, []byte(mark))
	}
	if bytes.IndexByte(line, 0) >= 0 {
		return bytes.ReplaceAll(line, []byte{0}, nil)
	}
	return line
}
