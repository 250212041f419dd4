// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"bytes"
	"slices"
	"strings"
)

// mention is a metric's name with a value, in a line of a log.
type mention struct {
	// label has the words that make it one of several such metrics, as "val" does in "val loss: 2". Empty: it has none.
	label string
	// number is as printed. Empty: the value would be misread.
	number []byte
}

func (m mention) equals(other mention) bool {
	return bytes.Equal(m.number, other.number) && m.label == other.label
}

// maxShapeBytes bounds the shapes that a mentionFinder remembers.
const maxShapeBytes = 256 << 10

// mentionFinder finds the mentions of one metric in lines that have passed appendLower.
//
// The shape of a line has 0 for each digit. It alone decides where values stand and what their labels are, and most logs
// have few shapes, so each is read only once.
type mentionFinder struct {
	name        nameMatcher
	shapeOfName nameMatcher
	hasDigits   bool

	places     map[string][]mentionPlace // by shape
	shapeBytes int
	// These are buffers.
	shape []byte
	found []mention
}

func newMentionFinder(name string) *mentionFinder {
	return &mentionFinder{
		name: newNameMatcher(name), shapeOfName: newNameMatcher(string(appendShape(nil, []byte(name)))),
		hasDigits: strings.ContainsAny(name, digitBytes), places: map[string][]mentionPlace{},
	}
}

// findMentions returns at most one for each label, valid until the next call. Two values under one label cannot be told apart.
func (f *mentionFinder) findMentions(line []byte) []mention {
	f.found = f.found[:0]
	for _, p := range f.findPlaces(line) {
		if f.hasDigits && !f.name.isIn(string(line[p.name.start:p.name.end])) { // top1 has the shape of top5
			continue
		}
		number := line[p.number.start:p.number.end]
		if i := slices.IndexFunc(f.found, func(m mention) bool { return m.label == p.label }); i < 0 {
			f.found = append(f.found, mention{p.label, number})
		} else if !bytes.Equal(f.found[i].number, number) {
			f.found[i].number = nil
		}
	}
	return f.found
}

func (f *mentionFinder) findPlaces(line []byte) []mentionPlace {
	f.shape = appendShape(f.shape[:0], line)
	if places, isKnown := f.places[string(f.shape)]; isKnown {
		return places
	}
	if f.shapeBytes > maxShapeBytes {
		clear(f.places)
		f.shapeBytes = 0
	}
	shape := string(f.shape)
	places := f.shapeOfName.findPlaces(shape)
	f.places[shape] = places
	f.shapeBytes += len(shape)
	return places
}

// appendShape appends a text with 0 for each digit.
func appendShape(to, text []byte) []byte {
	from := len(to)
	to = append(append(to, text...), zeroWord[:]...)
	for rest := to[from:]; len(rest) >= wordSize; rest = rest[wordSize:] {
		w := loadWord(rest)
		storeWord(rest, w&^(markRange(w, '0', '9')>>7*0x0f))
	}
	return to[:from+len(text)]
}
