// SPDX-License-Identifier: Apache-2.0

package records

import (
	"bytes"
	"hash/maphash"
	"math"
	"math/bits"
	"slices"
	"strconv"

	"github.com/volley-batch/volley/internal/text/jsonscan"
)

const (
	// maxKeys limits the keys of an index, which are the bits of a mask.
	maxKeys = 64
	// maxMasks limits the combinations of keys that the records of an index may have; JSON records need not
	// have all.
	maxMasks = 16
	// maxSpellings is how many records with equal values are searched for one that also spells them as a row does.
	maxSpellings = 16
)

var hashSeed = maphash.MakeSeed()

// comparison says which part of a value counts.
type comparison byte

const (
	wholeValue comparison = iota
	baseName              // what follows the last slash
	asFloat               // of a long number, the digits that a 64-bit float keeps
)

// fit says how well the values of a row tell its record.
type fit uint8

const (
	fitsNone    fit = iota
	fitsSeveral     // records that differ have these values
	fitsOne         // or several that are equal in all, and can stand for each other
)

// keyIndex finds records by the values of some keys. It has hashes only, about 50 bytes a record. Numbers
// are equal however they are written, since a CSV file has 007 or 1.50 where a row has 7 or 1.5.
type keyIndex struct {
	keys    []string
	compare comparison

	masks  []uint64 // the combinations of keys that records have
	chains map[uint64]chain
	// By position: the next record of its chain (0: none), and hashes of its values as they are written, and of
	// the whole record.
	next, spelling, content []uint32

	values [][2]uint64 // of the current object, by key: hashes of the value and of its spelling
	quoted uint64      // the keys whose current value is a string
	buf    []byte
}

// chain is a list of positions of records with equal values.
type chain struct {
	head, last uint32
	first      uint32 // the first that may be unanswered
	differs    bool   // the records are not all equal
}

func newKeyIndex(keys []string, compare comparison, records uint64) *keyIndex {
	return &keyIndex{
		keys: keys, compare: compare, chains: make(map[uint64]chain, records),
		next: make([]uint32, 0, records), spelling: make([]uint32, 0, records), content: make([]uint32, 0, records),
		values: make([][2]uint64, len(keys)),
	}
}

// add adds the record at the next position.
func (x *keyIndex) add(record *object) {
	position, mask := uint32(len(x.next)), x.hashMembers(record)
	value, spelling := x.combineHashes(mask)
	x.next, x.spelling = append(x.next, 0), append(x.spelling, spelling)
	x.content = append(x.content, uint32(maphash.Bytes(hashSeed, record.text)))
	if mask == 0 {
		return
	}
	if len(x.masks) < maxMasks && !slices.Contains(x.masks, mask) {
		x.masks = append(x.masks, mask)
	}
	c, ok := x.chains[value]
	if ok {
		x.next[c.last] = position
	} else {
		c.head, c.first = position, position
	}
	c.last, c.differs = position, c.differs || x.content[position] != x.content[c.head]
	x.chains[value] = c
}

// isSelective reports whether nearly all records have different values, as with a key that has some duplicates.
func (x *keyIndex) isSelective() bool { return 5*len(x.chains) >= 4*len(x.next) }

// hashMembers sets the values from an object, and returns which keys it has.
func (x *keyIndex) hashMembers(o *object) (mask uint64) {
	for k, key := range x.keys {
		if m := o.find(key); m != nil && m.isScalar() {
			x.setValue(k, m.value)
			mask |= 1 << k
		}
	}
	return mask
}

// setValue sets the value of a key to a JSON scalar.
func (x *keyIndex) setValue(k int, value []byte) {
	x.quoted &^= 1 << k
	switch value[0] {
	case '"':
		value = jsonscan.Unquote(value)
		x.quoted |= 1 << k
	case 'n':
		value = nil // an empty cell comes back as null
	}
	whole := value
	if x.compare == baseName {
		value = value[bytes.LastIndexByte(value, '/')+1:]
	}
	x.buf = appendCanonical(x.buf[:0], value)
	if x.compare == asFloat {
		if f, ok := parseLongNumber(x.buf); ok {
			x.buf = strconv.AppendFloat(x.buf[:0], f, 'g', -1, 64)
		}
	}
	x.values[k] = [2]uint64{maphash.Bytes(hashSeed, x.buf), maphash.Bytes(hashSeed, whole)}
}

// combineHashes combines the values of some keys.
func (x *keyIndex) combineHashes(mask uint64) (value uint64, spelling uint32) {
	const odd = 0x9e3779b97f4a7c15
	value, written := mask, mask
	for k, v := range x.values {
		if mask&(1<<k) != 0 {
			value, written = value*odd+v[0], written*odd+v[1]
		}
	}
	return value, uint32(written)
}

// lookup returns the first unanswered record with the current values, or else an answered one. Of records with
// different keys, those that have the most count.
func (x *keyIndex) lookup(answered bitSet) (position uint64, how fit) {
	most := 0
	for _, mask := range x.masks {
		value, spelling := x.combineHashes(mask)
		c, ok := x.chains[value]
		keys := bits.OnesCount64(mask)
		if !ok || keys < most {
			continue
		}
		if first := c.first; answered.has(uint64(first)) && first != c.last {
			for c.first != c.last && answered.has(uint64(c.first)) {
				c.first = x.next[c.first]
			}
			x.chains[value] = c
		}
		p, f := uint64(c.first), fitsOne
		if c.differs {
			f = fitsSeveral
		}
		if c.differs && mask&^x.quoted == 0 { // the number 7 may have been 007, but hardly the string
			if spelled, ok := x.findSpelling(c, spelling, answered); ok {
				p, f = spelled, fitsOne
			}
		}
		if keys > most {
			position, how, most = p, f, keys
		} else if how = fitsSeveral; !answered.has(p) && (answered.has(position) || p < position) {
			position = p
		}
	}
	return position, how
}

// findSpelling returns the record of a chain that has a spelling, unless different records have it.
func (x *keyIndex) findSpelling(c chain, spelling uint32, answered bitSet) (position uint64, found bool) {
	p := c.head
	for range maxSpellings {
		switch {
		case x.spelling[p] != spelling:
		case found && x.content[p] != x.content[position]:
			return 0, false
		case !found || answered.has(position):
			position, found = uint64(p), true
		}
		if p == c.last {
			return position, found
		}
		p = x.next[p]
	}
	return 0, false
}

// parseLongNumber parses a number that is too large for a float to tell it from the next integer.
func parseLongNumber(s []byte) (f float64, ok bool) {
	if len(s) == 0 || len(s) > 64 || len(bytes.TrimLeft(s, "0123456789+-.eE")) > 0 {
		return 0, false
	}
	f, err := strconv.ParseFloat(string(s), 64)
	return f, err == nil && math.Abs(f) >= 1<<53
}

// appendCanonical appends one spelling for all texts that are the same number or truth value.
func appendCanonical(dst, s []byte) []byte {
	switch {
	case len(s) == 0 || len(s) > 64:
		return append(dst, s...)
	case bytes.EqualFold(s, []byte("true")):
		return append(dst, "true"...)
	case bytes.EqualFold(s, []byte("false")):
		return append(dst, "false"...)
	case len(bytes.TrimLeft(s, "0123456789+-.eE")) > 0:
		return append(dst, s...)
	}
	// Integers are not parsed: a float cannot tell long ids apart.
	if digits := bytes.TrimPrefix(s, []byte("-")); len(digits) > 0 && len(bytes.TrimLeft(digits, "0123456789")) == 0 {
		zeros := min(len(digits)-len(bytes.TrimLeft(digits, "0")), len(digits)-1)
		return append(append(dst, s[:len(s)-len(digits)]...), digits[zeros:]...)
	}
	f, err := strconv.ParseFloat(string(s), 64)
	switch {
	case err != nil:
		return append(dst, s...)
	case f == math.Trunc(f) && math.Abs(f) < 1<<53:
		return strconv.AppendInt(dst, int64(f), 10)
	}
	return strconv.AppendFloat(dst, f, 'g', -1, 64)
}
