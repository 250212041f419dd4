// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unicode"
	"unicode/utf8"
)

// lineEndBytes end a line. A progress bar ends its lines without a newline.
const lineEndBytes = "\r\n\b"

var (
	lineEnds       = newByteSet(lineEndBytes)
	codeParameters = newByteSet(digitBytes + ";?")
	codeCommands   = newByteSet(letterBytes + "ABCDEFGHIJKLMNOPQRSTUVWXYZ")
)

// lineBuffer has the current line of a log, without its end; at most maxLine+1 bytes.
type lineBuffer []byte

// splitBlocks adds the next part of a stream, and calls scan with the lines that it completes, many at a time. They have
// their ends and no colours, and one that is too long is empty. scan must not keep them.
func (l *lineBuffer) splitBlocks(b []byte, scan func(lines []byte)) {
	for piece := range slices.Chunk(b, maxLine) { // so that only the first line of a piece can be too long
		first := bytes.IndexAny(piece, lineEndBytes)
		if first < 0 {
			l.extendLine(piece)
			continue
		}
		l.extendLine(piece[:first])
		if len(*l) > maxLine {
			*l = (*l)[:0]
		}
		last := bytes.LastIndexAny(piece, lineEndBytes)
		*l = append(*l, piece[first:last+1]...)
		scan(removeColours(*l))
		*l = append((*l)[:0], piece[last+1:]...)
	}
}

func (l *lineBuffer) extendLine(b []byte) { *l = append(*l, b[:min(len(b), maxLine+1-len(*l))]...) }

// mayHaveLineEnd reports whether a word has one of the control characters among which lineEndBytes are.
func mayHaveLineEnd(w uint64) bool { return markRange(w, '\b', '\r') != 0 }

// findLineEnd returns the length of the first line.
func findLineEnd(lines []byte) (end int) {
	for end+wordSize <= len(lines) && !mayHaveLineEnd(loadWord(lines[end:])) {
		end += wordSize
	}
	for end < len(lines) && !lineEnds[lines[end]] {
		end++
	}
	return end
}

// findLineStart returns the offset of the last line.
func findLineStart(lines []byte) (start int) {
	start = len(lines)
	for start >= wordSize && !mayHaveLineEnd(loadWord(lines[start-wordSize:])) {
		start -= wordSize
	}
	for start > 0 && !lineEnds[lines[start-1]] {
		start--
	}
	return start
}

// removeColours removes the codes for a terminal, such as ESC[1;32m, in place.
func removeColours(b []byte) []byte {
	const escape = 0x1b
	kept := b[:0]
	for {
		at := bytes.IndexByte(b, escape)
		if at < 0 {
			return append(kept, b...)
		}
		kept = append(kept, b[:at]...)
		length := measureTerminalCode(b[at+1:])
		if length == 0 {
			kept = append(kept, escape)
		}
		b = b[at+1+length:]
	}
}

// measureTerminalCode returns the length of the code that follows an escape; 0: it is none.
func measureTerminalCode(b []byte) int {
	if len(b) == 0 || b[0] != '[' {
		return 0
	}
	end := 1
	for end < len(b) && codeParameters[b[end]] {
		end++
	}
	if end == len(b) || !codeCommands[b[end]] {
		return 0
	}
	return end + 1
}

// appendLower appends text in lower case, and with "-" for a minus sign.
func appendLower(to, text []byte) []byte {
	for len(text) > 0 {
		for len(text) >= wordSize && loadWord(text)&highBits == 0 {
			w := loadWord(text)
			to = binary.LittleEndian.AppendUint64(to, w|markRange(w, 'A', 'Z')>>2)
			text = text[wordSize:]
		}
		for len(text) > 0 && text[0] < utf8.RuneSelf {
			to = append(to, text[0]|byte(markRange(uint64(text[0]), 'A', 'Z')>>2))
			text = text[1:]
		}
		if bar := measureBar(text); bar > 0 {
			to = append(to, text[:bar]...)
			text = text[bar:]
		} else if r, size := utf8.DecodeRune(text); size > 0 {
			if r == '−' {
				r = '-'
			}
			to = utf8.AppendRune(to, unicode.ToLower(r))
			text = text[size:]
		}
	}
	return to
}

// measureBar returns the bytes of the lines and blocks of a progress bar (U+2500 to U+25FF) with which a text begins.
func measureBar(text []byte) (length int) {
	const bar = 0x8094e2 // U+2500 in UTF-8, with the first byte lowest
	const mask = 0xc0fcff
	for length+4 <= len(text) && binary.LittleEndian.Uint32(text[length:])&mask == bar {
		length += 3
	}
	return length
}
