// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/caret"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Diagnostic is an error at one position in a file.
type Diagnostic struct {
	// File is the name as the caller gave it, or the file that the job file
	// names (a table of points, an input).
	File string
	// Line and Column count from 1, Column in characters. Line 0: the
	// diagnostic is about the file as a whole. Column 0: about a row of a table,
	// without Length and Source.
	Line, Column int
	// Length is the number of characters marked from Column on, at least 1 when
	// Column is set.
	Length int
	// Path is the key, such as `sweep.params.lr.log[1]`. Empty for syntax
	// errors.
	Path string
	// Message says what is wrong with which value.
	Message string
	// Hint says what to do. May be empty.
	Hint string
	// Source is the text of the line without its newline, if Column is set.
	Source string
}

func newDiagnostic(at *volleyv1.FilePosition, path, msg, hint string) Diagnostic {
	return Diagnostic{
		File: at.GetFile(), Line: int(at.GetLine()), Column: int(at.GetColumn()), Length: int(at.GetLength()),
		Path: path, Message: msg, Hint: hint, Source: at.GetSource(),
	}
}

func (d Diagnostic) location() *volleyv1.FilePosition {
	return &volleyv1.FilePosition{File: d.File, Line: uint32(d.Line), Column: uint32(d.Column), Length: uint32(d.Length), Source: d.Source}
}

// String is the first line of the diagnostic, in the form that editors and
// CI systems recognise: `file:line:column: message`.
func (d Diagnostic) String() string { return d.marked().String() }

// Format returns the whole diagnostic: message, source line, caret and hint.
// colour adds ANSI sequences.
func (d Diagnostic) Format(colour bool) string {
	return d.marked().Format(render.Style{Color: colour})
}

func (d Diagnostic) marked() caret.Message {
	return caret.Message{File: d.File, Line: d.Line, Column: d.Column, Length: d.Length, Source: d.Source, Text: d.Message, Hint: d.Hint}
}

// Error is why a job file was refused. It has at least one diagnostic.
type Error struct {
	// Diagnostics in the order of the file.
	Diagnostics []Diagnostic
}

// maxShown bounds what Error prints: the twentieth error of a file rarely
// helps, and a table of a million wrong rows must not fill a terminal.
const maxShown = 20

// maxExplained is after how many errors no more time is spent on finding likely words, or places within a script.
const maxExplained = 2 * maxShown

// Error returns all diagnostics as plain text.
func (e *Error) Error() string { return e.Format(false) }

// Format returns all diagnostics, optionally coloured.
func (e *Error) Format(colour bool) string {
	var b strings.Builder
	for i, d := range e.Diagnostics {
		if i == maxShown {
			fmt.Fprintf(&b, "\n… and %d more", len(e.Diagnostics)-maxShown)
			break
		}
		if i > 0 {
			b.WriteString("\n")
		}
		b.WriteString(d.Format(colour))
	}
	return b.String()
}

// sortDiagnostics puts ds in the order of the file, those about the file as a
// whole first, and drops repetitions of one message at one place (an alias
// shows the same mistake once per use).
func sortDiagnostics(ds []Diagnostic) []Diagnostic {
	slices.SortStableFunc(ds, func(a, b Diagnostic) int {
		if a.File != b.File {
			return 0
		}
		if a.Line != b.Line {
			return a.Line - b.Line
		}
		return a.Column - b.Column
	})
	return slices.CompactFunc(ds, func(a, b Diagnostic) bool {
		return a.File == b.File && a.Line == b.Line && a.Column == b.Column && a.Message == b.Message
	})
}

// report collects the errors and warnings of one job file.
type report struct {
	errors   []Diagnostic
	warnings []*volleyv1.Finding
	// late decides which braces are errors.
	late *lateNames
	// unheeded is Loaded.UnheededDirectives.
	unheeded []string
}

func (r *report) add(d Diagnostic) { r.errors = append(r.errors, d) }

func (r *report) warn(at *volleyv1.FilePosition, f *volleyv1.Finding) {
	r.warnings = append(r.warnings, withLocation(at, f))
}

// errorf adds an error at n, the value of the key path.
func (r *report) errorf(n *node, path, hint, format string, args ...any) {
	r.add(n.diag(path, fmt.Sprintf(format, args...), hint))
}

func (r *report) failed() bool { return len(r.errors) > 0 }

func (r *report) error() *Error { return &Error{sortDiagnostics(r.errors)} }
