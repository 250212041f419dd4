// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"io"
	"os"

	"github.com/volley-batch/volley/internal/data/table"
)

// fileScan has the hashes of the records of one file of Parquet or WebDataset, in a temporary file or in the scanCache.
// That has for each record 8 bytes of hash, and its size and the step of its mark as varints; then the exported fields as
// JSON; then the length of that and the CRC-32 of all before, in 4 bytes each.
type fileScan struct {
	Records  uint64
	Dialect  []byte
	CanSeek  bool
	Columns  []table.HashedColumn
	Warnings []table.Warning

	f    *os.File
	size int64
}

const maxScanEntry = 8 + 2*binary.MaxVarintLen64

// newFileScan reads a file. The caller closes the result.
func newFileScan(ctx context.Context, src table.Source, o table.Options, columns []string) (*fileScan, error) {
	r, err := table.Open(src, o)
	if err != nil {
		return nil, err
	}
	defer func() { _ = r.Close() }() // opened for reading
	r.SetView(table.View{Columns: columns})
	s := &fileScan{Dialect: r.Dialect().Append(nil), CanSeek: r.CanSeek()}
	if s.f, err = createUnlinked(); err != nil {
		return nil, err
	}
	if err := s.write(ctx, r); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *fileScan) write(ctx context.Context, r *table.Reader) (err error) {
	sum, mark, entry := crc32.NewIEEE(), uint64(0), make([]byte, 0, maxScanEntry)
	out := bufio.NewWriterSize(io.MultiWriter(s.f, sum), 64<<10)
	s.Columns, err = r.HashRecords(func(h table.HashedRecord) error {
		_, err := out.Write(binary.AppendUvarint(binary.AppendUvarint(binary.LittleEndian.AppendUint64(entry, h.Hash), uint64(h.Size)), h.Mark-mark))
		s.Records, mark = s.Records+1, h.Mark
		if err == nil && s.Records%64 == 0 {
			return ctx.Err()
		}
		return err
	})
	if err != nil {
		return err
	}
	s.Warnings = r.Warnings()
	summary, err := json.Marshal(s)
	_, _ = out.Write(binary.LittleEndian.AppendUint32(summary, uint32(len(summary)))) // Flush returns the error too
	if err := errors.Join(err, out.Flush(), binary.Write(s.f, binary.LittleEndian, sum.Sum32())); err != nil {
		return err
	}
	s.size, err = s.f.Seek(0, io.SeekCurrent)
	return err
}

// openFileScan returns a stored scan; nil if there is none, or it is damaged.
func openFileScan(path string) *fileScan {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	s, sum := &fileScan{f: f}, crc32.NewIEEE()
	s.size, _ = f.Seek(0, io.SeekEnd) // 0 is refused below
	var tail [8]byte
	_, tailErr := f.ReadAt(tail[:], s.size-8)
	_, err = io.Copy(sum, io.NewSectionReader(f, 0, s.size-4))
	length := int64(binary.LittleEndian.Uint32(tail[:]))
	if err == nil && tailErr == nil && sum.Sum32() == binary.LittleEndian.Uint32(tail[4:]) {
		if err := json.NewDecoder(io.NewSectionReader(f, s.size-8-length, length)).Decode(s); err == nil {
			return s
		}
	}
	s.close()
	return nil
}

func (s *fileScan) content() io.Reader { return io.NewSectionReader(s.f, 0, s.size) }

func (s *fileScan) eachRecord(yield func(table.HashedRecord) error) error {
	in, h := bufio.NewReaderSize(s.content(), 64<<10), table.HashedRecord{}
	for range s.Records {
		entry, err := in.Peek(maxScanEntry) // the JSON after the last is longer
		if err != nil {
			return err
		}
		d := decoder{rest: entry[8:]}
		h = table.HashedRecord{Hash: binary.LittleEndian.Uint64(entry), Size: int64(d.uint()), Mark: h.Mark + d.uint()}
		_, _ = in.Discard(len(entry) - len(d.rest)) // they are buffered
		if err := yield(h); err != nil {
			return err
		}
	}
	return nil
}

// close accepts nil.
func (s *fileScan) close() {
	if s != nil {
		_ = s.f.Close() // nothing is lost
	}
}
