// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// likelyDelimiters are those that are detected, the likeliest first.
const likelyDelimiters = ",\t;| "

// ParseDelimiter reads [Options.Delimiter]. "" gives 0.
func ParseDelimiter(text string) (byte, error) {
	switch strings.ToLower(text) {
	case "":
		return noDelimiter, nil
	case "tab", `\t`, "\t":
		return '\t', nil
	case "comma":
		return ',', nil
	case "semicolon":
		return ';', nil
	case "pipe":
		return '|', nil
	case "space":
		return ' ', nil
	}
	if c := text[0]; len(text) == 1 && c > 0 && c < 0x80 && c != '"' && c != '\r' && c != '\n' {
		return c, nil
	}
	return 0, fmt.Errorf("the delimiter %s is not one ASCII character other than a quote, nor tab, comma, semicolon, pipe or space", clip(text))
}

// chooseSample returns the beginning of a file as its delimiter divides it. That is detected unless it is known.
func chooseSample(file string, o Options, known byte, take func(delimiter byte) sample) (_ sample, err error) {
	if known = cmp.Or(known, o.guessed); known != noDelimiter {
		if o.guess != nil {
			o.guess.settled = true
		}
		return take(known), nil
	}
	if !o.Head.NoHeader {
		return detectDelimiter(take), nil
	}
	guess := cmp.Or(o.guess, &DelimiterGuess{})
	if guess.addSamples(file, len(o.Head.Names), take); o.guess != nil {
		return sample{}, nil
	}
	if o, err = guess.Apply(o); err != nil || o.guessed != noDelimiter {
		return take(o.guessed), err
	}
	s := detectDelimiter(take)
	if len(o.Head.Names) == 1 && (s.header.cells == 1 || slices.ContainsFunc(s.rows, func(r sampleRow) bool { return r.cells == 1 })) {
		return take(noDelimiter), nil // some values of the one column have a comma
	}
	return s, nil
}

// detectDelimiter returns the sample that the rows fit best. If they fit none,
// it is the one whose error will help most.
func detectDelimiter(take func(delimiter byte) sample) sample {
	var best sample
	var single []sample // in which the header is one cell
	for _, c := range []byte(likelyDelimiters) {
		s := take(c)
		switch {
		case s.header.cells < 2:
			single = append(single, s)
		case c == ' ' && !bytes.Contains(s.header.text, []byte(`" "`)): // only as R's write.table has it
		case c == '|' && 2*s.countMisfits() > len(s.rows):
		case best.header.cells == 0 || isBetterDelimiter(s, best):
			best = s
		}
	}
	if best.header.cells > 0 {
		return best
	}
	for _, s := range single {
		if s.hidesTable() {
			return s
		}
	}
	return take(noDelimiter)
}

// isBetterDelimiter compares the sample of a less likely delimiter with the best so far.
func isBetterDelimiter(s, best sample) bool {
	if a, b := s.countMisfits(), best.countMisfits(); a != b {
		return a < b
	}
	// Both fit, as in "Article;Price, EUR" above "A1;12,50".
	switch {
	case best.syntax.delimiter != ',':
		return false
	case s.syntax.delimiter == '\t':
		return true
	case bytes.Contains(s.header.text, []byte{s.syntax.delimiter, ' '}):
		return false
	}
	return best.delimiterIsPunctuation() || s.syntax.delimiter == ';' && s.header.cells > best.header.cells
}
