// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxGuesses bounds the combinations of flags, lists and absent values that are tried for one point.
const maxGuesses = 64

// TrialMatcher knows a trial by what it ran. For a point of an earlier job it finds the parameters with which a sweep
// would run the same: a constant may have become a parameter or the reverse, and a parameter may have a new name.
//
// Values are only guessed from the earlier command. A match needs equal commands and variables once both are filled in,
// and equal values for all parameters that tasks can learn otherwise. It is not safe for concurrent use.
type TrialMatcher struct {
	space        *Space
	now, earlier *trialCommand
	shared       *sharedSettings
	// valuesByText has by parameter those that the sweep lists.
	valuesByText []map[string]Value
	// oddValues has by parameter those that are not written into a command as one text.
	oddValues [][]Value
}

// NewTrialMatcher takes a sweep and an earlier job, each with its space. That of a job without parameters is nil.
func NewTrialMatcher(now *volleyv1.JobSpec, space *Space, earlier *volleyv1.JobSpec, earlierSpace *Space) (*TrialMatcher, error) {
	m := &TrialMatcher{space: space}
	var earlierNames *paramNameTable
	if earlierSpace != nil {
		earlierNames = earlierSpace.names
	}
	var err error
	m.now, err = newTrialCommand(now, space.names)
	if err != nil {
		return nil, err
	}
	m.earlier, err = newTrialCommand(earlier, earlierNames)
	if err != nil {
		return nil, err
	}
	m.now.ownValues = findOwnValues(now, earlier)
	m.earlier.ownValues = findOwnValues(earlier, now)
	m.shared = newSharedSettings(m.now, m.earlier)
	for p := range space.names.list {
		byText, odd := indexValues(space, p)
		m.valuesByText = append(m.valuesByText, byText)
		m.oddValues = append(m.oddValues, odd)
	}
	return m, nil
}

// indexValues returns TrialMatcher.valuesByText and oddValues for one parameter.
func indexValues(s *Space, p int) (byText map[string]Value, odd []Value) {
	byText = map[string]Value{}
	add := func(v Value) {
		if v.Present() {
			byText[v.String()] = v
		}
		if _, isTaken := byText[configText(v)]; v.Present() && !isTaken {
			byText[configText(v)] = v
		}
		isOdd := !v.Present() || v.kind == KindBool || v.isJSON
		if isOdd && len(odd) < maxGuesses && !slices.Contains(odd, v) {
			odd = append(odd, v)
		}
	}
	if s.table != nil && p < s.columns {
		for cell := p; cell < len(s.table); cell += s.columns {
			add(s.table[cell])
		}
	} else {
		for _, v := range s.axes[p].values {
			add(v)
		}
	}
	if s.whens[p] != nil {
		add(Value{})
	}
	return byText, odd
}

// Match returns the parameters with which the sweep would run what a point of the earlier job ran. They may lie
// outside of its space.
func (m *TrialMatcher) Match(earlier Point) (_ Point, ok bool) {
	ran, err := m.earlier.fill(earlier, m.shared)
	if err != nil {
		return Point{}, false
	}
	point := Point{m.space.names, make([]Value, len(m.space.names.list))}
	var unknown []int
	for p := range point.values {
		name := m.space.names.written(p)
		isSpelledOut := m.now.isSpelledOut[m.space.names.list[p]]
		switch v, isKnown := earlier.Get(name); {
		case isKnown && isSpelledOut && !v.isJSON:
			point.values[p] = m.valueOfText(p, v.String())
		case isKnown:
			point.values[p] = v
		case isSpelledOut:
			unknown = append(unknown, p)
		}
	}
	guesses := maxGuesses
	if !m.guess(point, unknown, nil, ran, &guesses) || !m.hasSameNamedValues(earlier, point) {
		return Point{}, false
	}
	return point, true
}

// guess sets the unknown parameters of a point so that it runs ran, if it can. Those in toRead are taken from that text.
func (m *TrialMatcher) guess(point Point, unknown, toRead []int, ran string, guessesLeft *int) bool {
	if len(unknown) == 0 {
		*guessesLeft--
		if len(toRead) > 0 && !m.readValues(point, toRead, ran) {
			return false
		}
		runs, err := m.now.fill(point, m.shared)
		return err == nil && runs == ran
	}
	p := unknown[0]
	for _, v := range m.oddValues[p] {
		point.values[p] = v
		if *guessesLeft > 0 && m.guess(point, unknown[1:], toRead, ran, guessesLeft) {
			return true
		}
	}
	return m.guess(point, unknown[1:], append(slices.Clip(toRead), p), ran, guessesLeft)
}

// mark surrounds the number of a parameter in place of its value. It needs no quotes anywhere.
const mark = "VolleyTrialValue"

// readValues fills the command with marks for some parameters, and gives each the text that ran has in its place.
func (m *TrialMatcher) readValues(point Point, params []int, ran string) bool {
	for _, p := range params {
		point.values[p] = StringValue(mark + strconv.Itoa(p) + mark)
	}
	pattern, err := m.now.fill(point, m.shared)
	if err != nil {
		return false
	}
	pieces := strings.Split(pattern, mark) // text, and then in turns a number and text
	rest, ok := strings.CutPrefix(ran, pieces[0])
	for i := 1; ok && i+1 < len(pieces); i += 2 {
		var text string
		if i+2 == len(pieces) {
			text, ok = strings.CutSuffix(rest, pieces[i+1])
		} else {
			text, rest, ok = strings.Cut(rest, pieces[i+1])
		}
		p, err := strconv.Atoi(pieces[i])
		if err != nil || !slices.Contains(params, p) {
			return false
		}
		point.values[p] = m.valueOfText(p, text)
	}
	return ok
}

// valueOfText returns the value that a parameter has if its placeholder is replaced by that text.
func (m *TrialMatcher) valueOfText(p int, text string) Value {
	for _, spelling := range []string{text, strings.Trim(text, "'")} { // a script may have it in quotes
		if v, isListed := m.valuesByText[p][spelling]; isListed {
			return v
		}
	}
	if numberSyntax().MatchString(text) {
		if v := WrittenNumberValue(text); v.isNumber() && v.String() == text {
			return v
		}
	}
	return StringValue(text)
}

// hasSameNamedValues compares the parameters that the filled-in command does not tell.
func (m *TrialMatcher) hasSameNamedValues(earlier, now Point) bool {
	return hasNamedValuesOf(now, earlier, m.earlier) && hasNamedValuesOf(earlier, now, m.now)
}

func hasNamedValuesOf(point, other Point, otherCommand *trialCommand) bool {
	for p, v := range other.values {
		if !v.Present() || otherCommand.isSpelledOut[other.names.list[p]] {
			continue
		}
		own, ok := point.Get(other.names.written(p))
		if !ok || !bytes.Equal(own.appendWritten(nil), v.appendWritten(nil)) {
			return false
		}
	}
	return true
}
