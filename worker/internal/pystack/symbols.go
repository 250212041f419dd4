// SPDX-License-Identifier: Apache-2.0

package pystack

import (
	"debug/elf"
	"fmt"
	"path"
	"strings"
)

// maxELFEntries bounds program headers, dynamic entries and hash chains.
const maxELFEntries = 256

// mapping is a part of a file in memory.
type mapping struct{ start, end, offset uint64 }

// findInterpreterFiles returns the mappings of the files in /proc/PID/maps that may hold an interpreter. The program
// comes first, since its symbols hide those of a library.
func findInterpreterFiles(maps, program string) [][]mapping {
	var ofProgram, ofLibrary []mapping
	for line := range strings.Lines(maps) {
		name := strings.TrimSuffix(line[max(strings.IndexByte(line, '/'), 0):], "\n")
		list := &ofProgram
		if strings.HasPrefix(path.Base(name), "libpython") && path.Base(name) != "libpython3.so" {
			list = &ofLibrary
		} else if name != program {
			continue
		}
		var m mapping
		if _, err := fmt.Sscanf(line, "%x-%x %s %x", &m.start, &m.end, new(string), &m.offset); err == nil {
			*list = append(*list, m)
		}
	}
	return [][]mapping{ofProgram, ofLibrary}
}

// symbolTable has the dynamic symbols of a loaded ELF file. It is read from memory, since the file may be in an image,
// deleted, or on a file server that hangs.
type symbolTable struct {
	mem *memory
	// bias is what the loader has added to the file's addresses.
	bias    uint64
	dynamic map[elf.DynTag]uint64
}

func readSymbolTable(mem *memory, file []mapping) *symbolTable {
	t := &symbolTable{mem: mem, dynamic: map[elf.DynTag]uint64{}}
	if len(file) == 0 || string(mem.readBytes(file[0].start, 6)) != elf.ELFMAG+"\x02\x01" {
		return t
	}
	base := file[0].start
	headersOffset := mem.readWord(base + 32) // e_phoff
	var headers, dynamic uint64
	for _, m := range file {
		if headersOffset-m.offset < m.end-m.start {
			headers = m.start + headersOffset - m.offset
		}
	}
	for i := range min(mem.readNumber(base+56, 2), maxELFEntries) { // e_phnum
		header := headers + i*56 // an elf.Prog64
		kind := elf.ProgType(mem.readNumber(header, 4))
		if kind == elf.PT_LOAD && mem.readWord(header+8) == 0 {
			t.bias = base - mem.readWord(header+16)
		} else if kind == elf.PT_DYNAMIC {
			dynamic = mem.readWord(header + 16)
		}
	}
	for i := uint64(0); dynamic != 0 && i < maxELFEntries; i++ {
		entry := t.bias + dynamic + i*16 // an elf.Dyn64
		tag := elf.DynTag(mem.readWord(entry))
		if tag == elf.DT_NULL {
			break
		}
		t.dynamic[tag] = mem.readWord(entry + 8)
		if t.dynamic[tag] < base { // glibc adds the bias in place, and musl does not
			t.dynamic[tag] += t.bias
		}
	}
	return t
}

// findSymbol returns the address of a symbol that the file defines, or 0.
func (t *symbolTable) findSymbol(name string) uint64 {
	listCandidates := t.listByGNUHash
	if t.dynamic[elf.DT_GNU_HASH] == 0 {
		listCandidates = t.listBySysVHash
	}
	for _, number := range listCandidates(name) {
		symbol := t.dynamic[elf.DT_SYMTAB] + number*elf.Sym64Size
		found := t.mem.readBytes(t.dynamic[elf.DT_STRTAB]+t.mem.readNumber(symbol, 4), uint64(len(name))+1)
		isDefined := t.mem.readNumber(symbol+6, 2) != uint64(elf.SHN_UNDEF)
		if isDefined && string(found) == name+"\x00" {
			return t.bias + t.mem.readWord(symbol+8)
		}
	}
	return 0
}

// listByGNUHash returns the numbers of the symbols in the bucket of a name.
func (t *symbolTable) listByGNUHash(name string) (numbers []uint64) {
	hash := uint32(5381)
	for _, c := range []byte(name) {
		hash = hash*33 + uint32(c)
	}
	cell := func(i uint64) uint64 { return t.mem.readNumber(t.dynamic[elf.DT_GNU_HASH]+4*i, 4) }
	buckets := max(cell(0), 1)
	firstBucket := 4 + 2*cell(2) // after the header and the Bloom filter
	chains := firstBucket + buckets - cell(1)
	for n := cell(firstBucket + uint64(hash)%buckets); n != 0 && len(numbers) < maxELFEntries; n++ {
		numbers = append(numbers, n)
		if cell(chains+n)&1 != 0 {
			break
		}
	}
	return numbers
}

func (t *symbolTable) listBySysVHash(name string) (numbers []uint64) {
	var hash uint32
	for _, c := range []byte(name) {
		hash = hash<<4 + uint32(c)
		hash = (hash ^ hash>>24&0xf0) & 0x0fffffff
	}
	cell := func(i uint64) uint64 { return t.mem.readNumber(t.dynamic[elf.DT_HASH]+4*i, 4) }
	buckets := max(cell(0), 1)
	for n := cell(2 + uint64(hash)%buckets); n != 0 && len(numbers) < maxELFEntries; n = cell(2 + buckets + n) {
		numbers = append(numbers, n)
	}
	return numbers
}
