// SPDX-License-Identifier: Apache-2.0

package export

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"slices"
)

// spoolMemory is how much of a spool stays in memory.
const spoolMemory = 8 << 20

// cellHead is the size of a cell in the spool before its text: slot (4 bytes), kind (1), bits (8) and
// the length of the text (4).
const cellHead = 17

// spool keeps the cells of rows between the two passes. A row is its size in 8 bytes, and its cells.
type spool struct {
	// limit is spoolMemory, or less in tests.
	limit int
	mem   bytes.Buffer
	file  *os.File
	buf   *bufio.Writer
	rows  uint64
	// reader is nil until the first row is read back. No row is added after that.
	reader *bufio.Reader
	// row is a buffer.
	row []byte
}

func (s *spool) add(cells []cell) error {
	s.rows++
	if s.file == nil && s.mem.Len() >= s.limit {
		f, err := os.CreateTemp("", "volley-results-*")
		if err != nil {
			return fmt.Errorf("spool results: %w", err)
		}
		// Unlink it at once, so that nothing is left behind however the process ends.
		_ = os.Remove(f.Name())
		s.file, s.buf = f, bufio.NewWriterSize(f, 256<<10)
	}
	var w io.Writer = &s.mem
	if s.file != nil {
		w = s.buf
	}
	s.row = binary.LittleEndian.AppendUint64(s.row[:0], 0)
	for _, c := range cells {
		b := append(binary.LittleEndian.AppendUint32(s.row, uint32(c.slot)), byte(c.value.kind))
		b = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint64(b, c.value.bits), uint32(len(c.value.text)))
		s.row = append(b, c.value.text...)
	}
	binary.LittleEndian.PutUint64(s.row, uint64(len(s.row)-8))
	if _, err := w.Write(s.row); err != nil {
		return fmt.Errorf("spool results: %w", err)
	}
	return nil
}

// each reads the rows back in order, once.
func (s *spool) each(do func([]cell) error) error { return s.eachOfNext(s.rows, do) }

func (s *spool) beginReading() error {
	if s.reader != nil {
		return nil
	}
	var r io.Reader = &s.mem
	if s.file != nil {
		if err := s.buf.Flush(); err != nil {
			return fmt.Errorf("spool results: %w", err)
		}
		if _, err := s.file.Seek(0, io.SeekStart); err != nil {
			return fmt.Errorf("spool results: %w", err)
		}
		r = io.MultiReader(&s.mem, s.file)
	}
	s.reader = bufio.NewReaderSize(r, 256<<10)
	return nil
}

// eachOfNext reads so many more rows back.
func (s *spool) eachOfNext(count uint64, do func([]cell) error) error {
	if err := s.beginReading(); err != nil {
		return err
	}
	in := s.reader
	var size [8]byte
	var cells []cell
	for range count {
		_, err := io.ReadFull(in, size[:])
		if err == nil {
			n := int(binary.LittleEndian.Uint64(size[:]))
			s.row = slices.Grow(s.row[:0], n)[:n]
			_, err = io.ReadFull(in, s.row)
		}
		if err != nil {
			return fmt.Errorf("read spooled results: %w", err)
		}
		cells = cells[:0]
		for at, texts := 0, string(s.row); at < len(texts); { // one allocation for all texts of the row
			head := s.row[at : at+cellHead]
			start := at + cellHead
			at = start + int(binary.LittleEndian.Uint32(head[13:]))
			cells = append(cells, cell{int(binary.LittleEndian.Uint32(head)), value{kind(head[4]), binary.LittleEndian.Uint64(head[5:]), texts[start:at]}})
		}
		if err := do(cells); err != nil {
			return err
		}
	}
	return nil
}

func (s *spool) close() {
	if s.file != nil {
		_ = s.file.Close()
	}
}
