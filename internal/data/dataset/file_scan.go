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
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// fileScan has the hashes of the records of one file of Parquet or WebDataset, in a temporary file or in the scanCache.
// That has for each record 8 bytes of hash, and its size and the step of its mark as varints, and with HasKeys the 8 bytes and
// the varint of a keyHash; then the exported fields as JSON; then the length of that and the CRC-32 of all before, in 4 bytes each.
type fileScan struct {
	Records  uint64
	Dialect  []byte
	CanSeek  bool
	HasKeys  bool
	Columns  []table.HashedColumn
	Warnings []*volleyv1.Finding `json:"Findings"`
	// OlderWarnings are those of 0.5.0 and before. They have no kinds, so a file that has any is scanned again.
	OlderWarnings []json.RawMessage `json:"Warnings,omitempty"`

	f    *os.File
	size int64
}

const maxScanEntry = 2*8 + 3*binary.MaxVarintLen64

// newFileScan reads a file, and its keys unless keys is nil. The caller closes the result.
func newFileScan(ctx context.Context, src table.Source, o table.Options, columns []string, keys *keyHasher) (*fileScan, error) {
	r, err := table.Open(src, o)
	if err != nil {
		return nil, err
	}
	defer func() { _ = r.Close() }() // opened for reading
	r.SetView(table.View{Columns: columns})
	s := &fileScan{Dialect: r.Dialect().Append(nil), CanSeek: r.CanSeek(), HasKeys: keys != nil}
	var keyOf keyFunc
	switch {
	case keys == nil:
	case r.Dialect().Format == table.WebDataset:
		keyOf = newSampleKeyFunc(src.Name, keys)
	default:
		rows, err := table.Reopen(src, r.Dialect())
		if err != nil {
			return nil, err
		}
		defer func() { _ = rows.Close() }() // opened for reading
		keyOf = newRowKeyFunc(rows, keys)
	}
	if s.f, err = createUnlinked(); err != nil {
		return nil, err
	}
	if err := s.write(ctx, r, keyOf); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// keyFunc returns the key of a file's next record.
type keyFunc func(table.HashedRecord) (keyHash, error)

func newSampleKeyFunc(url string, keys *keyHasher) keyFunc {
	fields := []table.Field{{Name: table.KeyColumn}, {Name: table.URLColumn, Value: []byte(url)}}
	return func(h table.HashedRecord) (keyHash, error) {
		fields[0].Value = append(fields[0].Value[:0], h.SampleKey...)
		return keys.hashFields(fields), nil
	}
}

// newRowKeyFunc reads the columns of the key with a reader of their own: they count as text, and may be outside the scan's view.
func newRowKeyFunc(rows *table.Reader, keys *keyHasher) keyFunc {
	rows.SetView(table.View{Columns: keys.columns})
	dialect := rows.Dialect()
	return func(table.HashedRecord) (keyHash, error) {
		record, err := rows.Next()
		if err != nil {
			return keyHash{}, err
		}
		return keys.hashRecord(&dialect, record)
	}
}

func (s *fileScan) write(ctx context.Context, r *table.Reader, keyOf keyFunc) (err error) {
	sum, mark, entry := crc32.NewIEEE(), uint64(0), make([]byte, 0, maxScanEntry)
	out := bufio.NewWriterSize(io.MultiWriter(s.f, sum), 64<<10)
	s.Columns, err = r.HashRecords(func(h table.HashedRecord) error {
		entry = binary.AppendUvarint(binary.AppendUvarint(binary.LittleEndian.AppendUint64(entry[:0], h.Hash), uint64(h.Size)), h.Mark-mark)
		if s.HasKeys {
			key, err := keyOf(h)
			if err != nil {
				return err
			}
			entry = binary.AppendUvarint(binary.LittleEndian.AppendUint64(entry, key.sum), uint64(key.values))
		}
		_, err := out.Write(entry)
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

// openFileScan returns a stored scan; nil if there is none, or it is damaged or outdated.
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
		if err := json.NewDecoder(io.NewSectionReader(f, s.size-8-length, length)).Decode(s); err == nil && len(s.OlderWarnings) == 0 {
			return s
		}
	}
	s.close()
	return nil
}

func (s *fileScan) content() io.Reader { return io.NewSectionReader(s.f, 0, s.size) }

func (s *fileScan) eachRecord(yield func(table.HashedRecord, keyHash) error) error {
	in, h := bufio.NewReaderSize(s.content(), 64<<10), table.HashedRecord{}
	for range s.Records {
		entry, err := in.Peek(maxScanEntry) // the JSON after the last is longer
		if err != nil {
			return err
		}
		d := decoder{rest: entry[8:]}
		h = table.HashedRecord{Hash: binary.LittleEndian.Uint64(entry), Size: int64(d.uint()), Mark: h.Mark + d.uint()}
		var key keyHash
		if s.HasKeys {
			key = keyHash{sum: d.fixed64(), values: int(d.uint())}
		}
		_, _ = in.Discard(len(entry) - len(d.rest)) // they are buffered
		if err := yield(h, key); err != nil {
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
