// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"slices"
)

// ReuseKey is the member with which a row of an incremental crawl asks for its record to run in every job.
const ReuseKey = "reuse"

// ForbidsReuse reports whether a row has ReuseKey with the value false. As in records, quotes around it do not count.
func ForbidsReuse(row []byte) bool {
	if !bytes.Contains(row, []byte(ReuseKey)) {
		return false
	}
	members, _ := AppendMembers(nil, string(row))
	forbids := false
	for _, m := range members {
		if Unquote(m.Key) == ReuseKey {
			forbids = Unquote(m.Value) == "false"
		}
	}
	return forbids
}

// IsOnlyList reports whether a row forbids reuse, and has nothing else to say than which records it adds.
func IsOnlyList(row []byte) bool {
	if !ForbidsReuse(row) {
		return false
	}
	members, _ := AppendMembers(nil, string(row))
	return !slices.ContainsFunc(members, func(m Member) bool { return Unquote(m.Key) != ReuseKey && Unquote(m.Key) != AddKey })
}

// IdentityOfSeed stands for a record of the table with which a crawl begins, where only its index is at hand.
func IdentityOfSeed(index uint64) Identity {
	sum := sha256.Sum256(binary.AppendUvarint([]byte("\x00seed"), index))
	return Identity(sum[:])
}

// Lists is what the plan of an incremental crawl knows of the records that run in every job.
type Lists struct {
	Filter
	// Expected is how many of them rows are expected to add to the job.
	Expected uint64
}

// Encode returns DataSet.refetched: Expected as a varint, and then the filter. It is nil if there are no lists.
func (l Lists) Encode() []byte {
	if len(l.Filter) == 0 {
		return nil
	}
	return append(binary.AppendUvarint(nil, l.Expected), l.Filter...)
}

// DecodeLists reads the result of Lists.Encode, and shares its bytes. What is malformed has no lists.
func DecodeLists(refetched []byte) Lists {
	expected, n := binary.Uvarint(refetched)
	if n <= 0 {
		return Lists{}
	}
	return Lists{Filter: refetched[n:], Expected: expected}
}

const (
	// With filterBytesPerRecord, about one of a million other records is taken for a member.
	filterBytesPerRecord = 16
	minFilterBytes       = 256
	// maxFilterBytes keeps the spec of a job small. With 100,000 members, one of a thousand others is taken for one.
	maxFilterBytes = 256 << 10
)

// Filter is a set of identities that may also contain a few others: a Bloom filter. Any bytes are a valid one.
type Filter []byte

// NewFilter returns nil for no identities.
func NewFilter(identities []Identity) Filter {
	if len(identities) == 0 {
		return nil
	}
	f := make(Filter, min(max(len(identities)*filterBytesPerRecord, minFilterBytes), maxFilterBytes))
	for _, id := range identities {
		for at, bit := range f.bitsOf(id) {
			f[at] |= bit
		}
	}
	return f
}

// MayContain is true for all members.
func (f Filter) MayContain(id Identity) bool {
	if len(f) == 0 {
		return false
	}
	for at, bit := range f.bitsOf(id) {
		if f[at]&bit == 0 {
			return false
		}
	}
	return true
}

// bitsOf yields the positions of an identity's four bytes in the filter, each with its bit.
func (f Filter) bitsOf(id Identity) iter.Seq2[int, byte] {
	return func(yield func(int, byte) bool) {
		for part := range slices.Chunk(id[:], 4) {
			n := binary.LittleEndian.Uint32(part)
			if !yield(int(n>>3)%len(f), 1<<(n&7)) {
				return
			}
		}
	}
}
