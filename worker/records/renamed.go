// SPDX-License-Identifier: Apache-2.0

package records

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/jsonscan"
)

const (
	// sampledRows is how many rows propose candidates. They are the bits of a mask.
	sampledRows = 8
	// maxCandidates limits the candidates that are tested, since each costs a pass over the records.
	maxCandidates = 8
	// fewNumbers is the number of records below which computed numbers are those of a column too often by chance.
	fewNumbers = 5
)

// evidence is how unlikely it is that a program has computed the values of a column by chance.
type evidence uint8

const (
	mayBeComputed evidence = iota // few numbers, or such as ranks and counts are
	ofNumbers
	ofText
)

// renamedField is a field of the rows that has the values of a column with another name, as in {"image": path}.
type renamedField struct {
	key, column string
	compare     comparison

	evidence  evidence
	reordered bool // some row has the value of another record than that at its place
	narrowed  bool // some row has a value that several records have

	// These belong to the renamedFinder.
	index    *keyIndex
	answered bitSet
	refuted  bool
	hasText  bool
	hasLarge bool // a number above the count of records
}

// renamedFinder looks for a renamedField in rows that were matched by their order. It sees them twice: the
// first few propose candidates, and all test them.
type renamedFinder struct {
	count uint64 // of records
	files bool   // the records are files
	visit func(func(record *object)) error

	// hasNarrowed: the rows have a key that some records share, so a field must agree with it where it is unique.
	hasNarrowed bool

	keys       []sampledKey
	sampled    int                      // rows
	values     map[uint64][]sampledCell // by hash
	candidates []*renamedField
	buf        []byte
}

// sampledKey is a key of the sampled rows.
type sampledKey struct {
	name     string
	distinct int // values
	isText   bool
}

// sampledCell is where a value stands in the sampled rows.
type sampledCell struct {
	key int // in renamedFinder.keys
	row uint8
}

// sampleRow is the pass.watch of the first reading.
func (f *renamedFinder) sampleRow(row *object, m match) {
	f.hasNarrowed = f.hasNarrowed || m.narrowed
	if f.sampled == sampledRows || m.kind != byOrder || row.errorMessage() != "" {
		return
	}
	if f.values == nil {
		f.values = make(map[uint64][]sampledCell)
	}
	bit := uint8(1) << f.sampled
	f.sampled++
	for i := range row.members {
		field := &row.members[i]
		hash, ok := f.hashValue(field)
		if !ok {
			continue
		}
		k := slices.IndexFunc(f.keys, func(k sampledKey) bool { return k.name == string(field.key) })
		if k < 0 && (len(f.keys) == maxKeys || predictionName.Match(field.key)) {
			continue
		} else if k < 0 {
			k, f.keys = len(f.keys), append(f.keys, sampledKey{name: string(field.key), isText: !isNumeric(field.value)})
		}
		if !slices.ContainsFunc(f.values[hash], func(c sampledCell) bool { return c.key == k }) {
			f.keys[k].distinct++
		}
		f.values[hash] = append(f.values[hash], sampledCell{k, bit})
	}
}

// hashValue hashes a scalar; of the name of a file only the last element.
func (f *renamedFinder) hashValue(m *member) (hash uint64, ok bool) {
	value := m.value
	if !m.isScalar() || value[0] == 'n' {
		return 0, false
	}
	if value[0] == '"' {
		value = jsonscan.Unquote(value)
	}
	if f.files {
		value = value[bytes.LastIndexByte(value, '/')+1:]
	}
	f.buf = appendCanonical(f.buf[:0], value)
	return maphash.Bytes(hashSeed, f.buf), len(value) > 0
}

// find returns the field that says best which record a row is for; nil: there is none. readRows reads the rows
// again, and calls its argument for each.
func (f *renamedFinder) find(readRows func(watch func(*object, match))) *renamedField {
	if f.proposeCandidates(); len(f.candidates) == 0 {
		return nil
	}
	readRows(f.testRow)
	var best *renamedField
	for _, c := range f.candidates {
		switch {
		case c.refuted:
			continue
		case c.hasText:
			c.evidence = ofText
		case f.count >= fewNumbers && (c.hasLarge || identifierName.MatchString(c.key)):
			c.evidence = ofNumbers
		}
		if best == nil || c.evidence > best.evidence || c.evidence == best.evidence && best.reordered && !c.reordered {
			best = c
		}
	}
	return best
}

// proposeCandidates pairs keys with the columns that have all their sampled values, and tell records apart.
func (f *renamedFinder) proposeCandidates() {
	type pair struct {
		key    int
		column string
	}
	found := make(map[pair]uint8) // the rows whose value the column has
	if len(f.values) == 0 || f.visit(func(record *object) {
		for i := range record.members {
			if hash, ok := f.hashValue(&record.members[i]); ok {
				for _, cell := range f.values[hash] {
					found[pair{cell.key, string(record.members[i].key)}] |= cell.row
				}
			}
		}
	}) != nil {
		return // the matcher reports it
	}
	var pairs []pair
	for p, rows := range found {
		k := &f.keys[p.key]
		varies := 2*k.distinct > f.sampled || f.files // which may differ only in their directories
		if bits.OnesCount8(rows) == f.sampled && varies && k.name != p.column && !predictionName.MatchString(p.column) {
			pairs = append(pairs, p)
		}
	}
	textFirst := func(p pair) int {
		if f.keys[p.key].isText {
			return p.key
		}
		return p.key + maxKeys
	}
	slices.SortFunc(pairs, func(a, b pair) int { return cmp.Or(textFirst(a)-textFirst(b), strings.Compare(a.column, b.column)) })
	for _, p := range pairs[:min(len(pairs), maxCandidates)] {
		if f.addCandidate(f.keys[p.key].name, p.column, wholeValue); f.files && p.column == "path" {
			f.addCandidate(f.keys[p.key].name, p.column, baseName)
		}
	}
}

func (f *renamedFinder) addCandidate(key, column string, compare comparison) {
	x := newKeyIndex([]string{column}, compare, f.count)
	if f.visit(x.add) == nil && x.isSelective() {
		f.candidates = append(f.candidates, &renamedField{key: key, column: column, compare: compare, index: x, answered: newBitSet(f.count)})
	}
}

// testRow is the pass.watch of the second reading. Only a row with an error may lack the field.
func (f *renamedFinder) testRow(row *object, m match) {
	for _, c := range f.candidates {
		if c.refuted {
			continue
		}
		field := row.find(c.key)
		if field == nil || !field.isScalar() {
			c.refuted = row.errorMessage() == ""
			continue
		}
		c.index.setValue(0, field.value)
		position, how := c.index.lookup(c.answered)
		contradicts := m.kind == byKeys && !m.doubtful && how == fitsOne && position != m.position && f.hasNarrowed
		if c.refuted = how == fitsNone || c.answered.has(position) || contradicts; c.refuted {
			continue
		}
		c.narrowed = c.narrowed || how == fitsSeveral
		c.answered.add(position)
		c.reordered = c.reordered || position != m.position
		if !isNumeric(field.value) {
			c.hasText = true
		} else if n, err := strconv.ParseUint(string(bytes.Trim(field.value, `"`)), 10, 64); err != nil || n > f.count {
			c.hasLarge = true
		}
	}
}

// isNumeric reports whether a JSON scalar is a truth value or a number, also in quotes.
func isNumeric(value []byte) bool {
	return value[0] != '"' || len(bytes.Trim(value, `"0123456789+-.`)) == 0
}
