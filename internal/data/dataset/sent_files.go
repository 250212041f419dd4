// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"hash/crc32"
	"io"

	"github.com/volley-batch/volley/internal/data/table"
)

const (
	// MaxSentBytes bounds all files of a data set that BuildOptions.Send copies.
	MaxSentBytes = 1 << 30
	// meanCopyBytes is the mean size of a blob that small files share.
	meanCopyBytes = 16 << 20
)

// endsCopy reports whether a file of a map over files is the last in its blob. It is part of the stored format.
// It depends on no other file, so a job with a few new files shares most blobs with the last one.
func endsCopy(f listedFile) bool {
	return int64(crc32.ChecksumIEEE([]byte(f.name))%meanCopyBytes) < f.size
}

// copyRecordFiles copies all files of a map over files to blobs, or none if one cannot be opened: a node may be able to.
func (b *builder) copyRecordFiles() error {
	buf := make([]byte, 128<<10)
	for i := range b.found.n {
		f := b.found.at(i)
		content, err := b.at.open(b.ctx, f)
		if err != nil {
			b.blobs.endBlob()
			b.data.Copies = nil
			b.warnings = append(b.warnings, table.Warning{Error: table.Error{Name: f.name, Msg: "cannot be read, so no file of the map is sent"}})
			return nil //nolint:nilerr // it is a warning
		}
		_, err = io.CopyBuffer(b.blobs, io.NewSectionReader(content, 0, f.size), buf)
		_ = content.Close() // opened for reading
		if err != nil {
			return fileError(f.name, err)
		}
		if endsCopy(f) || i+1 == b.found.n {
			b.data.Copies = append(b.data.Copies, b.blobs.endBlob())
		}
	}
	return nil
}

// ReadInPlace undoes BuildOptions.Send for a map over files.
func (b *Built) ReadInPlace() { b.data.Copies, b.data.SharedPath = nil, b.firstPath }

// OnThisNode returns s, or a set that UsesCopies if its files were sent and this machine has none of them.
// One is enough to show a shared file system, on which tasks may have moved or changed the others.
func (s *Set) OnThisNode() *Set {
	if !s.isFiles() || len(s.data.GetCopies()) == 0 {
		return s
	}
	here, next := *s, copiedFile{copy: 1}
	for i := range s.index.files.n {
		f := s.index.files.at(i)
		if s.at.check(f) == nil {
			return s
		}
		next.size = f.size
		here.copied = append(here.copied, next)
		if next.offset += f.size; endsCopy(f) {
			next = copiedFile{copy: next.copy + 1}
		}
	}
	return &here
}

// UsesCopies reports whether the records are files that come from WriteCopy.
func (s *Set) UsesCopies() bool { return s.copied != nil }

// WriteCopy writes the content of a record of a set that UsesCopies.
func (s *Set) WriteCopy(ctx context.Context, record uint64, w io.Writer) error {
	f := s.copied[record]
	if f.copy > len(s.data.GetCopies()) {
		return errIndex
	}
	blob, closeBlob, err := openBlob(ctx, s.blobs, s.data.GetCopies()[f.copy-1])
	if err != nil {
		return err
	}
	defer func() { _ = closeBlob() }() // opened for reading
	_, err = io.CopyN(w, io.NewSectionReader(blob, f.offset, f.size), f.size)
	return err
}
