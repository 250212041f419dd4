// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Everything that this package sends is encoded as a version byte and then
// fields: a tag byte, a length and that many bytes. Readers skip unknown
// fields, so fields can be added within a version. Numbers are varints inside
// their field; zero values are left out. Protobuf would take twice the bytes
// for its nested messages, and 500 members send a few each per second.

var errTruncated = errors.New("truncated")

func appendField[T ~string | ~[]byte](b []byte, tag byte, v T) []byte {
	if len(v) == 0 {
		return b
	}
	b = append(b, tag)
	b = binary.AppendUvarint(b, uint64(len(v)))
	return append(b, v...)
}

func appendNumber(b []byte, tag byte, v uint64) []byte {
	if v == 0 {
		return b
	}
	var n [binary.MaxVarintLen64]byte
	return appendField(b, tag, n[:binary.PutUvarint(n[:], v)])
}

func appendBool(b []byte, tag byte, v bool) []byte {
	if v {
		return appendNumber(b, tag, 1)
	}
	return b
}

// eachField calls f with every field of b. A value is valid during the call.
func eachField(b []byte, f func(tag byte, v []byte) error) error {
	for len(b) > 0 {
		tag := b[0]
		n, used := binary.Uvarint(b[1:])
		if used <= 0 || n > uint64(len(b)-1-used) {
			return fmt.Errorf("field %d: %w", tag, errTruncated)
		}
		b = b[1+used:]
		if err := f(tag, b[:n]); err != nil {
			return fmt.Errorf("field %d: %w", tag, err)
		}
		b = b[n:]
	}
	return nil
}

// decodeNumber decodes a varint field and fails if it does not fit into T.
func decodeNumber[T ~uint8 | ~uint32 | ~uint64](v []byte, to *T) error {
	n, used := binary.Uvarint(v)
	if used <= 0 || used != len(v) {
		return errors.New("not a number")
	}
	if uint64(T(n)) != n {
		return fmt.Errorf("number %d is too large", n)
	}
	*to = T(n)
	return nil
}

func decodeBool(v []byte, to *bool) error {
	var n uint8
	err := decodeNumber(v, &n)
	*to = n != 0
	return err
}

// decodeText decodes a string and drops what cannot be printed. It ends up on terminals, and
// a holder of the key could send escape sequences.
func decodeText(v []byte, to *string) error {
	s := strings.ToValidUTF8(string(v), "\uFFFD")
	*to = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, s)
	return nil
}

// printable reports whether decodeText would return s unchanged.
func printable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}

// Messages among nodes.
const (
	wireVersion = 1

	kindRecord    = 1
	kindSuspicion = 2

	// No record is longer; a longer one is forged or damaged.
	maxRecord = 640
	// Keys of a ring that a record lists.
	maxListedKeys = 8
)

// A record is a member's state apart from its Meta. For one process, the larger
// seq wins.
type record struct {
	id      string
	epoch   uint64
	seq     uint64
	leaving bool
	// Fingerprints of the keys that it has, the one in use first.
	keys []uint32
	// Encoded; a hint of a later version is passed on as it is.
	hint []byte
}

func (r record) name() string { return memberName(r.id, r.epoch) }

func (r record) append(b []byte) []byte {
	b = appendField(b, 1, r.id)
	b = appendNumber(b, 2, r.epoch)
	b = appendNumber(b, 3, r.seq)
	b = appendBool(b, 4, r.leaving)
	var keys []byte
	for _, k := range r.keys {
		keys = binary.BigEndian.AppendUint32(keys, k)
	}
	b = appendField(b, 5, keys)
	return appendField(b, 6, r.hint)
}

func decodeRecord(b []byte) (record, error) {
	var r record
	if len(b) > maxRecord {
		return r, fmt.Errorf("record of %d bytes, at most %d", len(b), maxRecord)
	}
	err := eachField(b, func(tag byte, v []byte) error {
		switch tag {
		case 1:
			r.id = string(v)
		case 2:
			return decodeNumber(v, &r.epoch)
		case 3:
			return decodeNumber(v, &r.seq)
		case 4:
			return decodeBool(v, &r.leaving)
		case 5:
			if len(v)%4 != 0 || len(v) > 4*maxListedKeys {
				return fmt.Errorf("%d bytes of keys", len(v))
			}
			r.keys = nil
			for k := range slices.Chunk(v, 4) {
				r.keys = append(r.keys, binary.BigEndian.Uint32(k))
			}
		case 6:
			if len(v) > maxHint {
				return fmt.Errorf("hint of %d bytes, at most %d", len(v), maxHint)
			}
			r.hint = slices.Clone(v)
		}
		return nil
	})
	if err != nil {
		return r, fmt.Errorf("record: %w", err)
	}
	if err := checkID(r.id); err != nil {
		return r, fmt.Errorf("record: %w", err)
	}
	return r, nil
}

// A suspicion says that by got no answer from a process whose last record, as
// far as by knows, is seq. A record with a larger seq refutes it.
type suspicion struct {
	id    string
	epoch uint64
	seq   uint64
	by    string
}

func (s suspicion) name() string { return memberName(s.id, s.epoch) }

func (s suspicion) append(b []byte) []byte {
	b = appendField(b, 1, s.id)
	b = appendNumber(b, 2, s.epoch)
	b = appendNumber(b, 3, s.seq)
	return appendField(b, 4, s.by)
}

func decodeSuspicion(b []byte) (suspicion, error) {
	var s suspicion
	err := eachField(b, func(tag byte, v []byte) error {
		switch tag {
		case 1:
			s.id = string(v)
		case 2:
			return decodeNumber(v, &s.epoch)
		case 3:
			return decodeNumber(v, &s.seq)
		case 4:
			s.by = string(v)
		}
		return nil
	})
	if err != nil {
		return s, fmt.Errorf("suspicion: %w", err)
	}
	for _, id := range []string{s.id, s.by} {
		if err := checkID(id); err != nil {
			return s, fmt.Errorf("suspicion: %w", err)
		}
	}
	return s, nil
}

// appendState encodes the records for a full exchange.
func appendState(b []byte, records []record) []byte {
	b = append(b, wireVersion)
	var one []byte
	for _, r := range records {
		one = r.append(one[:0])
		b = binary.AppendUvarint(b, uint64(len(one)))
		b = append(b, one...)
	}
	return b
}

// eachRecord calls f with every record of a full exchange. It stops at a
// malformed one, since the lengths after it cannot be trusted either.
func eachRecord(b []byte, f func(record)) error {
	if len(b) == 0 {
		return nil
	}
	if b[0] != wireVersion {
		return fmt.Errorf("state of version %d: this program knows %d", b[0], wireVersion)
	}
	b = b[1:]
	for len(b) > 0 {
		n, used := binary.Uvarint(b)
		if used <= 0 || n > uint64(len(b)-used) {
			return errTruncated
		}
		r, err := decodeRecord(b[used : used+int(n)])
		if err != nil {
			return err
		}
		f(r)
		b = b[used+int(n):]
	}
	return nil
}
