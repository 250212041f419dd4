// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"bytes"
	"cmp"
	"debug/elf"
	"encoding/binary"
	"slices"
	"strings"
)

// The cache in which the loader of glibc finds libraries (glibc 2.36, sysdeps/generic/dl-cache.h). It is
// written here because an image may have no ldconfig, and none of its programs should run outside of a task.
//
// The header has the magic, the number of entries and the size of the strings. An entry has its flags, the
// offsets of name and path from the header, an unused word, and 64 bits of processor features.
const (
	ldCachePath   = "/etc/ld.so.cache"
	ldConfigPath  = "/etc/ld.so.conf"
	ldCacheMagic  = "glibc-ld.so.cache1.1"
	ldCacheHeader = 48 // bytes
	ldCacheRecord = 24 // bytes
	// ldCacheSubdir marks the features as an index into a table of the file, which is not copied.
	ldCacheSubdir = 1 << 62
	// maxLDCacheEntries and maxLDCacheString bound the memory for a forged cache.
	maxLDCacheEntries = 1 << 15
	maxLDCacheString  = 1024
)

// ldCacheFlags says that a library is for glibc on that processor (sysdeps/generic/ldconfig.h).
var ldCacheFlags = map[elf.Machine]uint32{elf.EM_386: 0x0003, elf.EM_X86_64: 0x0303, elf.EM_PPC64: 0x0503, elf.EM_AARCH64: 0x0a03}

type ldCacheEntry struct {
	flags      uint32
	name, path string
	features   uint64
}

// addToLDCache returns a cache with the entries, in place of others of their names. cache may be empty.
func addToLDCache(cache []byte, added []ldCacheEntry) []byte {
	entries := slices.DeleteFunc(parseLDCache(cache), func(e ldCacheEntry) bool {
		return slices.ContainsFunc(added, func(a ldCacheEntry) bool { return a.name == e.name && a.flags == e.flags })
	})
	entries = append(entries, added...)
	// The loader searches it by halves, in descending order.
	slices.SortStableFunc(entries, func(x, y ldCacheEntry) int { return compareLibraryNames(y.name, x.name) })
	order := binary.NativeEndian
	out := make([]byte, ldCacheHeader+ldCacheRecord*len(entries))
	table := len(out)
	for i, e := range entries {
		name := len(out)
		out = append(out, e.name+"\x00"+e.path+"\x00"...)
		record := out[ldCacheHeader+ldCacheRecord*i:]
		order.PutUint32(record, e.flags)
		order.PutUint32(record[4:], uint32(name))
		order.PutUint32(record[8:], uint32(name+len(e.name)+1))
		order.PutUint64(record[16:], e.features)
	}
	n := copy(out, ldCacheMagic)
	order.PutUint32(out[n:], uint32(len(entries)))
	order.PutUint32(out[n+4:], uint32(len(out)-table))
	return out
}

// parseLDCache returns what is intact. Before glibc 2.32 a table of an older format comes first.
func parseLDCache(cache []byte) (entries []ldCacheEntry) {
	start := bytes.Index(cache, []byte(ldCacheMagic))
	if start < 0 || len(cache)-start < ldCacheHeader {
		return nil
	}
	cache, order := cache[start:], binary.NativeEndian
	text := func(offset uint32) string {
		rest := cache[min(uint64(offset), uint64(len(cache))):]
		if s, _, ok := bytes.Cut(rest[:min(len(rest), maxLDCacheString)], []byte{0}); ok {
			return string(s)
		}
		return ""
	}
	count := min(order.Uint32(cache[len(ldCacheMagic):]), uint32((len(cache)-ldCacheHeader)/ldCacheRecord), maxLDCacheEntries)
	for i := range count {
		record := cache[ldCacheHeader+ldCacheRecord*i:]
		e := ldCacheEntry{order.Uint32(record), text(order.Uint32(record[4:])), text(order.Uint32(record[8:])), order.Uint64(record[16:])}
		if e.name != "" && e.path != "" && e.features&ldCacheSubdir == 0 {
			entries = append(entries, e)
		}
	}
	return entries
}

// compareLibraryNames orders as the loader does (elf/dl-cache.c): numbers by their value, and after all else.
func compareLibraryNames(x, y string) int {
	digits := func(s string) int { return len(s) - len(strings.TrimLeft(s, "0123456789")) }
	for x != "" && y != "" {
		i, j := digits(x), digits(y)
		var order int
		switch {
		case i > 0 && j > 0:
			a, b := strings.TrimLeft(x[:i], "0"), strings.TrimLeft(y[:j], "0")
			order = cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
		case i > 0 || j > 0:
			order = cmp.Compare(i, j)
		default:
			order, i, j = cmp.Compare(x[0], y[0]), 1, 1
		}
		if order != 0 {
			return order
		}
		x, y = x[i:], y[j:]
	}
	return cmp.Compare(len(x), len(y))
}
