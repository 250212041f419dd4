// SPDX-License-Identifier: Apache-2.0

package metricfiles

import (
	"bytes"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// The byte order marks of UTF-16.
const littleEndianMark, bigEndianMark = "\xff\xfe", "\xfe\xff"

// lineDecoder cuts a text into lines, and skips those of chunkBytes or more.
type lineDecoder struct {
	// decodeLine gets no empty line. Without hasEnd the line may be cut short.
	decodeLine func(line []byte, hasEnd bool, to *curves)
	isSkipping bool
	// start is the first two bytes of the file.
	start string
}

func (d *lineDecoder) decode(data []byte, isLast bool, to *curves) (used int) {
	if d.start == "" {
		if len(data) < len(bigEndianMark) {
			return 0
		}
		d.start = string(data[:len(bigEndianMark)])
	}
	for used < len(data) {
		line := data[used:]
		end, width := d.findLineEnd(line)
		switch {
		case end >= 0:
			line = line[:end]
			used += width
		case len(line) >= chunkBytes:
			d.isSkipping, to.isDamaged = true, true
			return len(data)
		case !isLast:
			return used
		}
		used += len(line)
		line = d.toUTF8(line)
		if len(line) > 0 && !d.isSkipping {
			d.decodeLine(line, end >= 0, to)
		}
		d.isSkipping = false
	}
	return used
}

func (d *lineDecoder) isUTF16() bool { return d.start == littleEndianMark || d.start == bigEndianMark }

// findLineEnd returns the offset of the first line break, or -1, and its width in bytes.
func (d *lineDecoder) findLineEnd(data []byte) (at, width int) {
	if !d.isUTF16() {
		return bytes.IndexAny(data, "\r\n"), 1
	}
	for i := 0; i+1 < len(data); i += 2 {
		low, high := data[i], data[i+1]
		if d.start == bigEndianMark {
			low, high = high, low
		}
		if high == 0 && (low == '\r' || low == '\n') {
			return i, 2
		}
	}
	return -1, 0
}

// toUTF8 takes a line that is not Unicode for Windows-1252. The decoders replace what is invalid, and do not fail.
func (d *lineDecoder) toUTF8(line []byte) []byte {
	if d.isUTF16() {
		line, _ = unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewDecoder().Bytes(append([]byte(d.start), line...))
	}
	line = withoutEncodingMarks(line)
	if !utf8.Valid(line) {
		line, _ = charmap.Windows1252.NewDecoder().Bytes(line)
	}
	return line
}

// withoutEncodingMarks drops a byte order mark, and zero bytes: a crash leaves those, and UTF-16 has them in ASCII text.
func withoutEncodingMarks(line []byte) []byte {
	for _, mark := range []string{"\xef\xbb\xbf", littleEndianMark, bigEndianMark} {
		line = bytes.TrimPrefix(line, []byte(mark))
	}
	if bytes.IndexByte(line, 0) >= 0 {
		return bytes.ReplaceAll(line, []byte{0}, nil)
	}
	return line
}
