// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
)

// DelimiterGuess finds the one delimiter of the files of a table without a header. A file alone may fit
// several, as c;u,v does. The zero value has seen no file.
type DelimiterGuess struct {
	file     string    // the first that has a row
	readings []reading // that all files so far fit best
	settled  bool      // more files change nothing
}

// reading is what speaks for and against one delimiter.
type reading struct {
	delimiter   byte
	columns     int
	misfits     int  // rows with another number of cells
	cutsQuotes  bool // it leaves a quote inside of a cell, as ; does in 1,"a;b"
	punctuation bool // it stands only between digits or before a space
}

// doubt orders readings that the rows fit equally well. A tab is rarely text.
func (r reading) doubt() int {
	switch {
	case r.cutsQuotes:
		return 3
	case r.delimiter == '\t':
		return 0
	case r.punctuation:
		return 2
	}
	return 1
}

// Add looks at the beginning of another file, and reports whether the guess needs no more.
func (g *DelimiterGuess) Add(src Source, o Options) (settled bool) {
	o.guess = g
	r, err := Open(src, o)
	if err != nil {
		return true // reading the file will name the error
	}
	_ = r.Close() // opened for reading
	return g.settled
}

// Apply returns the options with which each file is to be opened. It is an error if two delimiters fit equally well.
func (g *DelimiterGuess) Apply(o Options) (Options, error) {
	slices.SortStableFunc(g.readings, func(a, b reading) int { return cmp.Compare(a.doubt(), b.doubt()) })
	switch r := g.readings; {
	case len(r) > 1 && r[0].doubt() == r[1].doubt():
		return o, &Error{
			Name: g.file, Msg: fmt.Sprintf("the rows can be divided at %q or at %q, and no header decides", r[0].delimiter, r[1].delimiter),
			Hint: fmt.Sprintf("write `delimiter: \"%c\"` or `delimiter: \"%c\"`", r[0].delimiter, r[1].delimiter),
		}
	case len(r) > 0:
		o.guessed = r[0].delimiter
	}
	return o, nil
}

// addSamples keeps the readings that a file fits best. names is the number of columns; 0: unknown.
func (g *DelimiterGuess) addSamples(file string, names int, take func(delimiter byte) sample) {
	if s := take(noDelimiter); s.header.cells == 0 && len(s.rows) == 0 {
		return // the file is empty
	}
	if g.file == "" {
		g.file = file
		for _, c := range []byte(likelyDelimiters) {
			s := take(c)
			columns := cmp.Or(names, s.header.cells)
			if s.header.cells > 1 && 2*s.countOtherWidths(columns) <= len(s.rows) && (c != ' ' || bytes.Contains(s.header.text, []byte(`" "`))) {
				g.readings = append(g.readings, reading{delimiter: c, columns: columns, punctuation: true})
			}
		}
	}
	for i := range g.readings {
		r := &g.readings[i]
		s := take(r.delimiter)
		r.misfits += s.countOtherWidths(r.columns)
		r.cutsQuotes = r.cutsQuotes || s.cutsQuotes()
		r.punctuation = r.punctuation && s.delimiterIsPunctuation()
	}
	if len(g.readings) > 0 {
		fewest := slices.MinFunc(g.readings, func(a, b reading) int { return cmp.Compare(a.misfits, b.misfits) }).misfits
		g.readings = slices.DeleteFunc(g.readings, func(r reading) bool { return r.misfits > fewest })
		g.settled = fewest > 0 // reading will stop at that row
	}
	if g.settled = g.settled || len(g.readings) < 2; g.settled {
		g.readings = g.readings[:min(1, len(g.readings))]
	}
}
