// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"bytes"
	"strings"
)

// hereDocument is `<<delimiter`.
type hereDocument struct {
	delimiter string
	quoted    bool // any part of the delimiter is quoted: the body is not expanded
	dash      bool // <<-: tabs at the start of lines are removed
	depth     int  // open constructs around it
	used      bool // holds a placeholder
	// from and to limit the body.
	from, to templatePos
}

// How far a delimiter has been read.
const (
	noDelimiter      = iota
	shiftOrDelimiter // << in ((…))
	afterOperator    // <<
	beforeDelimiter
	inDelimiter
	inSingleDelimiter
	inDoubleDelimiter
	escapedDelimiter
)

type hereState struct {
	reading int
	next    hereDocument // whose delimiter is being read
	text    []byte       // of that delimiter

	// pending are the documents that start after the current line; the body of
	// open[0] is being read. Invariant: one of the two is empty.
	pending, open []hereDocument

	line   []byte // of the body, as the shell joins it
	lineAt templatePos
	filled bool // the line contains a value
	// joined says that the line was continued with a backslash. tail is the
	// offset of its last physical line, and tailFilled says that this contains
	// a value.
	joined     bool
	tail       int
	tailFilled bool

	done []hereDocument
}

// bash parses $(…), prints it and parses it again, which can break
// here-documents in it.
const hereSubst = "$(…) that holds a here-document, or after it; use a file"

const hereAmbiguous = "or after a here-document that shells read differently"

func (h *hereState) startLine(at templatePos) {
	h.line, h.lineAt, h.filled = h.line[:0], at, false
	h.joined, h.tail, h.tailFilled = false, 0, false
}

func (h *hereState) closeDocument() {
	if d := h.open[0]; d.used && d.quoted {
		h.done = append(h.done, d)
	}
	h.open = h.open[1:]
}

// isEndLine reports whether a line of the body is its end.
func (d *hereDocument) isEndLine(line []byte) bool {
	return string(d.stripTabs(line)) == d.delimiter
}

func (d *hereDocument) stripTabs(line []byte) []byte {
	if d.dash {
		return bytes.TrimLeft(line, "\t")
	}
	return line
}

// recordValue records a value in a body and reports whether the line needs a guard: if the
// text before the value could still become the delimiter or, in a quoted document, if the
// value begins the line.
func (h *hereState) recordValue(top byte) (guard bool) {
	if len(h.open) == 0 {
		return false
	}
	d := &h.open[0]
	d.used = true
	before := string(d.stripTabs(h.line))
	switch {
	case top == inHereText:
		guard = before == ""
	case !h.filled:
		guard = strings.HasPrefix(d.delimiter, before)
	}
	// Some shells compare a continuation line with the delimiter on its own.
	guard = guard || h.joined && top == inHere
	h.filled, h.tailFilled = true, true
	return guard
}

// triggersDashBug reports whether dash would drop a byte of the line: a non-ASCII byte right
// after a prefix that the line shares with the delimiter.
func (d *hereDocument) triggersDashBug(line []byte) bool {
	line = d.stripTabs(line)
	n := 0
	for n < len(line) && n < len(d.delimiter) && line[n] == d.delimiter[n] {
		n++
	}
	return n > 0 && n < len(line) && line[n] >= 0x80
}
