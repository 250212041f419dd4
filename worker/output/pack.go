// SPDX-License-Identifier: Apache-2.0

package output

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
)

const (
	// The last byte is the version of the format.
	packMagic  = "VLYPCK\x00\x01"
	packHeader = len(packMagic) + 4
	// packBytes is the target size of a pack. One attempt is never split.
	packBytes = 16 << 20
	// recordBytes is the size of a record in memory, which counts towards packBytes.
	recordBytes = 72
)

// batch is the content of one pack. Its records still refer to the local segments.
type batch struct {
	records []record
	// size is that of the output, and recordBytes for each record.
	size int64
	key  string // of its object, when it has one
}

func (b *batch) add(r *record) {
	b.records = append(b.records, *r)
	b.size += recordBytes + r.outputBytes()
}

// jobRange returns the smallest and largest job of the batch.
func (b *batch) jobRange() (first, last uint64) {
	first = b.records[0].job
	for i := range b.records {
		first, last = min(first, b.records[i].job), max(last, b.records[i].job)
	}
	return first, last
}

// filter keeps the good records, and returns how many it has removed.
func (b *batch) filter(good func(*record) bool) int {
	n := len(b.records)
	kept := batch{key: b.key, records: b.records[:0]}
	for i := range b.records {
		if r := &b.records[i]; good(r) {
			kept.add(r)
		}
	}
	*b = kept
	return n - len(b.records)
}

// dropLost removes the records whose segments are gone or truncated from a batch, and returns their
// number.
func (b *batch) dropLost(dir string) int {
	ends := map[uint32][2]int64{}
	for i := range b.records {
		if r := &b.records[i]; r.kind == kindOutput {
			ends[r.entry.segment] = maxEnds(ends[r.entry.segment], r.entry.ends())
		}
	}
	lost := map[uint32]bool{}
	for id, end := range ends {
		for i := range end {
			info, err := os.Stat(segmentPath(dir, id, Stream(i)))
			if end[i] > 0 && (err != nil || info.Size() < end[i]) {
				lost[id] = true
			}
		}
	}
	return b.filter(func(r *record) bool { return r.kind != kindOutput || !lost[r.entry.segment] })
}

// packPart is a range of a segment file, and its offset in the pack after the index.
type packPart struct {
	span
	stream Stream
	at     int64
}

// packReader reads a pack that is being uploaded: its index, then parts of segment files. Copying
// these into memory first could take gigabytes.
type packReader struct {
	dir       string // of the segments
	head      []byte
	parts     []packPart
	size, pos int64
	file      *os.File // of parts[openPart]
	openPart  int
}

// newPackReader lays out a batch. Attempts that follow each other in a segment become one part.
func newPackReader(dir string, records []record) *packReader {
	var parts []packPart
	last := map[uint64]int{} // by segment and stream
	in := make([][2]int, len(records))
	for n := range records {
		e := &records[n].entry
		for i, length := range e.length {
			if length == 0 {
				continue
			}
			off, where := int64(e.off[i]), uint64(e.segment)<<1|uint64(i)
			k, ok := last[where]
			if !ok || parts[k].end != off {
				k = len(parts)
				last[where] = k
				parts = append(parts, packPart{span: span{segment: e.segment, off: off}, stream: Stream(i)})
			}
			parts[k].end = off + int64(length)
			in[n][i] = k
		}
	}
	size := int64(0)
	for k := range parts {
		parts[k].at = size
		size += parts[k].end - parts[k].off
	}
	w := frameWriter{buf: append([]byte(packMagic), 0, 0, 0, 0)}
	w.frame = len(w.buf)
	for n := range records {
		r := records[n]
		if r.kind == kindOutput {
			r.entry.segment = 1
			for i, length := range r.entry.length {
				if length == 0 {
					r.entry.off[i] = 0
					continue
				}
				p := &parts[in[n][i]]
				r.entry.off[i] = uint32(p.at + int64(r.entry.off[i]) - p.off)
			}
		}
		w.put(&r)
	}
	w.seal()
	binary.LittleEndian.PutUint32(w.buf[len(packMagic):], uint32(len(w.buf)-packHeader))
	return &packReader{dir: dir, head: w.buf, parts: parts, size: int64(len(w.buf)) + size}
}

// Read implements io.Reader.
func (p *packReader) Read(b []byte) (int, error) {
	if p.pos >= p.size {
		return 0, io.EOF
	}
	head := int64(len(p.head))
	if p.pos < head {
		n := copy(b, p.head[p.pos:])
		p.pos += int64(n)
		return n, nil
	}
	at := p.pos - head
	for p.file == nil || at < p.parts[p.openPart].at || at >= p.parts[p.openPart].at+p.parts[p.openPart].length() {
		if err := p.openPartAt(at); err != nil {
			return 0, err
		}
	}
	part := &p.parts[p.openPart]
	off := part.off + at - part.at
	n, err := p.file.ReadAt(b[:min(int64(len(b)), part.end-off)], off)
	p.pos += int64(n)
	if n > 0 {
		return n, nil
	}
	if errors.Is(err, io.EOF) {
		err = fmt.Errorf("%s is shorter than its index says: %w", p.file.Name(), io.ErrUnexpectedEOF)
	}
	return 0, err
}

// openPartAt opens the segment file of the part that contains an offset.
func (p *packReader) openPartAt(at int64) error {
	k := 0
	if p.file != nil && at >= p.parts[p.openPart].at {
		k = p.openPart
	}
	for at >= p.parts[k].at+p.parts[k].length() {
		k++
	}
	p.close()
	f, err := os.Open(segmentPath(p.dir, p.parts[k].segment, p.parts[k].stream))
	if err == nil {
		p.file, p.openPart = f, k
	}
	return err
}

// Seek implements io.Seeker.
func (p *packReader) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += p.pos
	case io.SeekEnd:
		offset += p.size
	}
	if offset < 0 {
		return 0, fmt.Errorf("output: seek to %d", offset)
	}
	p.pos = offset
	return offset, nil
}

func (p *packReader) close() {
	if p.file != nil {
		_ = p.file.Close() // only read
		p.file = nil
	}
}
