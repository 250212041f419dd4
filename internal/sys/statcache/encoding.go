// SPDX-License-Identifier: Apache-2.0

package statcache

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"strings"
)

// A cache file is the header, the entries, and the CRC-32 of all that. An entry is its path, a NUL byte and fixedBytes.
// Change the header when the meaning of any fact changes.
const (
	header     = "volley file facts 3\n"
	fixedBytes = sha256.Size + PartDigestSize + 4*8 + 3*4
)

var order = binary.LittleEndian

func encode(entries map[string]entry) []byte {
	b := append(make([]byte, 0, len(entries)*2*fixedBytes), header...)
	for path, e := range entries {
		b = append(append(b, path...), 0)
		b = append(append(b, e.facts.Digest[:]...), e.facts.PartDigest[:]...)
		for _, n := range [...]uint64{uint64(e.stamp.Size), uint64(e.stamp.Modified), uint64(e.stamp.Changed), e.stamp.Inode} {
			b = order.AppendUint64(b, n)
		}
		for _, n := range [...]uint32{e.facts.Flags, e.facts.Mark, e.usedDay} {
			b = order.AppendUint32(b, n)
		}
	}
	return order.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// decode returns no entries for a file that is damaged or of another version.
func decode(b []byte) map[string]entry {
	end := len(b) - crc32.Size
	if end < len(header) || string(b[:len(header)]) != header || order.Uint32(b[end:]) != crc32.ChecksumIEEE(b[:end]) {
		return map[string]entry{}
	}
	entries := make(map[string]entry, end/(2*fixedBytes))
	text := string(b[:end]) // the paths share one allocation
	for at := len(header); at < end; {
		path, _, _ := strings.Cut(text[at:], "\x00")
		at += len(path) + 1 + fixedBytes
		if at > end {
			return map[string]entry{}
		}
		fixed := b[at-fixedBytes : at]
		part := fixed[sha256.Size:]
		n := part[PartDigestSize:]
		entries[path] = entry{
			stamp:   Stamp{Size: int64(order.Uint64(n)), Modified: int64(order.Uint64(n[8:])), Changed: int64(order.Uint64(n[16:])), Inode: order.Uint64(n[24:])},
			facts:   Facts{Digest: [sha256.Size]byte(fixed), PartDigest: [PartDigestSize]byte(part), Flags: order.Uint32(n[32:]), Mark: order.Uint32(n[36:])},
			usedDay: order.Uint32(n[40:]),
		}
	}
	return entries
}
