// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"bytes"
	"strings"
)

// lineBuffer has the current line of a log, without its end; at most maxLine+1 bytes.
type lineBuffer []byte

// splitLines adds the next part of a stream, and calls atEnd for each end of a line, which must take it. A progress bar
// ends its lines without a newline.
func (l *lineBuffer) splitLines(b []byte, atEnd func(isNewline bool)) {
	for len(b) > 0 {
		end := bytes.IndexAny(b, "\r\n\b")
		if end < 0 {
			l.extendLine(b)
			return
		}
		l.extendLine(b[:end])
		atEnd(b[end] == '\n')
		b = b[end+1:]
	}
}

func (l *lineBuffer) extendLine(b []byte) { *l = append(*l, b[:min(len(b), maxLine+1-len(*l))]...) }

// takeLine returns the line without colours, and begins the next. ok is false if it is too long.
func (l *lineBuffer) takeLine() (line string, ok bool) {
	line = string(*l)
	*l = (*l)[:0]
	if len(line) > maxLine {
		return "", false
	}
	if strings.Contains(line, "\x1b") {
		line = terminalCodes.ReplaceAllString(line, "")
	}
	return line, true
}
