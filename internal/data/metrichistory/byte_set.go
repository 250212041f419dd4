// SPDX-License-Identifier: Apache-2.0

package metrichistory

import "encoding/binary"

const (
	spaceBytes  = " \t\n\f\r"
	digitBytes  = "0123456789"
	letterBytes = "abcdefghijklmnopqrstuvwxyz"
	wordBytes   = letterBytes + digitBytes + "_"
)

var (
	spaces       = newByteSet(spaceBytes)
	digits       = newByteSet(digitBytes)
	letters      = newByteSet(letterBytes)
	partsOfWords = newByteSet(wordBytes)
	signs        = newByteSet("+-")
	quotes       = newByteSet(`'"`)
)

// byteSet is a class of ASCII characters. Logs are read with these, since regular expressions are too slow.
type byteSet [256]bool

func newByteSet(members string) *byteSet {
	set := new(byteSet)
	for _, c := range []byte(members) {
		set[c] = true
	}
	return set
}

// begins reports whether s begins with a member.
func (set *byteSet) begins(s string) bool { return s != "" && set[s[0]] }

// ends reports whether s ends with a member.
func (set *byteSet) ends(s string) bool { return s != "" && set[s[len(s)-1]] }

// skipOne returns s without its first byte, if that is a member.
func (set *byteSet) skipOne(s string) string {
	if set.begins(s) {
		return s[1:]
	}
	return s
}

// skip returns s without the members at its beginning.
func (set *byteSet) skip(s string) string {
	n := 0
	for n < len(s) && set[s[n]] {
		n++
	}
	return s[n:]
}

// trimEnd returns s without the members at its end.
func (set *byteSet) trimEnd(s string) string {
	for set.ends(s) {
		s = s[:len(s)-1]
	}
	return s
}

// skipRuns skips at least one member of each set in turn. ok is false if s does not begin so.
func skipRuns(s string, sets ...*byteSet) (rest string, ok bool) {
	for _, set := range sets {
		if !set.begins(s) {
			return "", false
		}
		s = set.skip(s)
	}
	return s, true
}

// The loops over all bytes of a log take eight at a time, as one word.
const (
	wordSize = 8
	eachByte = 0x0101010101010101
	highBits = 0x80 * eachByte
)

var zeroWord [wordSize]byte

func loadWord(b []byte) uint64 { return binary.LittleEndian.Uint64(b) }

func storeWord(b []byte, w uint64) { binary.LittleEndian.PutUint64(b, w) }

// markRange returns the high bit of each byte of a word that lies between two ASCII characters, or is one of them.
func markRange(w uint64, first, last byte) uint64 {
	low := w &^ highBits
	return (low + uint64(0x80-first)*eachByte) &^ (low + uint64(0x7f-last)*eachByte) &^ w & highBits
}
