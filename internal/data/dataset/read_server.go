// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/table"
)

// maxReadBytes bounds a read of a file. An answer with samples ends after the one that reaches it.
const maxReadBytes = 16 << 20

// ReadServer answers the lines with which a program reads the data that Reader.AppendPieces refers to:
//
//	{"read": {"schema": true}}                         DataSet.schema
//	{"read": {"file": 3, "offset": 0, "size": 4096}}   bytes of a file; a negative offset counts from its end
//	{"read": {"record": 17, "count": 256}}             one to count samples, as table.View.RawMembers writes them
//	{"read": {"records": [17, 256]}}                   the first of some small files, in pairs of first and count: see fileBatch
//
// The answer is a line {"size": N} and N bytes, or a line {"error": "…"}. A ReadServer belongs to one goroutine.
type ReadServer struct {
	set    *Set
	cursor tableCursor
	answer bytes.Buffer
}

type readRequest struct {
	Schema        bool
	File          *int
	Offset, Size  int64
	Record, Count uint64
	Records       []uint64
}

// NewReadServer returns a server that works until ctx ends.
func NewReadServer(ctx context.Context, set *Set) *ReadServer {
	return &ReadServer{set: set, cursor: tableCursor{ctx: ctx, set: set, view: table.View{Columns: set.selectedNames, RawMembers: true}}}
}

// Close closes the open file.
func (s *ReadServer) Close() error { return s.cursor.close() }

// Serve answers a line. The error is that of w.
func (s *ReadServer) Serve(line []byte, w io.Writer) error {
	s.answer.Reset()
	if err := s.prepareAnswer(line); err != nil {
		return json.NewEncoder(w).Encode(map[string]string{"error": err.Error()})
	}
	if _, err := fmt.Fprintf(w, "{\"size\":%d}\n", s.answer.Len()); err != nil {
		return err
	}
	_, err := s.answer.WriteTo(w)
	return err
}

func (s *ReadServer) prepareAnswer(line []byte) error {
	var request struct{ Read readRequest }
	if err := json.Unmarshal(line, &request); err != nil {
		return fmt.Errorf(`want {"read": {"file": 0, "offset": 0, "size": 4096}}: %w`, err)
	}
	set := s.set
	switch r := request.Read; {
	case r.Schema && set.data.GetSchema() == "":
		untyped := schema{Records: recordsAreUntyped, Columns: set.data.GetColumns()}
		if set.indexColumn != "" {
			untyped.IndexColumn = set.indexColumn
			untyped.Columns = slices.DeleteFunc(slices.Clone(untyped.Columns), func(name string) bool { return name == set.indexColumn })
		}
		if set.isFiles() {
			untyped.Records = recordsAreFiles
		}
		return json.NewEncoder(&s.answer).Encode(untyped)
	case r.Schema:
		s.answer.WriteString(set.data.GetSchema())
		return nil
	case set.hasSmallFiles():
		answer, err := appendFiles(s.answer.AvailableBuffer(), set, r.Records)
		s.answer = *bytes.NewBuffer(answer)
		return err
	case !set.hasPieces:
		return errors.New("the records of this map come as JSON, and not as references")
	case r.File != nil:
		return s.readBytes(*r.File, r.Offset, r.Size)
	default:
		return s.readSamples(r.Record, r.Count)
	}
}

func (s *ReadServer) readBytes(file int, offset, size int64) error {
	ctx := s.cursor.ctx
	set := s.set
	if set.units != nil && file >= len(set.index.tables) {
		if err := s.cursor.moveToUnit(set, set.units.findFirstRecord(set, file)); err != nil {
			return err
		}
		set = s.cursor.set
		file -= set.firstFile
	}
	if file < 0 || file >= len(set.index.tables) || size < 0 || size > maxReadBytes {
		return fmt.Errorf("%d bytes of file %d: the table has %d files, and a read at most %d bytes", size, file, len(set.index.tables), maxReadBytes)
	}
	f := set.index.files.at(file)
	if offset < 0 {
		offset = max(0, f.size+offset)
	}
	size = min(size, f.size-offset)
	if size <= 0 {
		return nil
	}
	s.answer.Grow(int(size) + bytes.MinRead)
	if set.IsInS3() && set.at.download == nil && set.index.tables[file].copy == 0 { // the program knows better what to read ahead
		return remote.CopyRange(ctx, set.at.object(f), offset, offset+size, &s.answer)
	}
	src, closeFile, err := set.openTable(ctx, file)
	if err != nil {
		return err
	}
	_, err = s.answer.ReadFrom(io.NewSectionReader(src, offset, size))
	return errors.Join(err, closeFile())
}

func (s *ReadServer) readSamples(first, count uint64) error {
	if s.set.units != nil {
		if err := s.cursor.moveToUnit(s.set, first); err != nil {
			return err
		}
	}
	set := s.cursor.set
	if !set.hasFormat(table.WebDataset) || count == 0 || first >= set.data.GetRecords() || count > set.data.GetRecords()-first {
		return fmt.Errorf("the data set has no %d samples from %d on", count, first)
	}
	for record := first; record < first+count && s.answer.Len() < maxReadBytes; record++ {
		sample, err := s.cursor.read(record)
		if err != nil {
			return err
		}
		s.answer.Write(sample)
	}
	return nil
}
