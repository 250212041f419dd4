// SPDX-License-Identifier: Apache-2.0

package outputfiles

import (
	"errors"
	"hash"
	"io"

	"github.com/volley-batch/volley/internal/data/blobsum"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// smallBytes is the size below which files are read into memory, and stored together with one wait for the disk.
	smallBytes = 1 << 20
	// groupBytes bounds the small files that are stored together.
	groupBytes = 4 << 20
)

// source is an output that is being saved.
type source struct {
	*volleyv1.OutputFile
	// content is set while the file is stored or copied.
	content io.ReaderAt
	// checksum is of the bytes that gave Digest. It tells cheaply whether the file still has them.
	checksum uint32
}

// groupSources returns the files that are stored together: small ones, or one large one.
func groupSources(sources []*source) (groups [][]*source) {
	var small []*source
	var bytes int64
	for _, src := range sources {
		if src.GetSize() >= smallBytes {
			groups = append(groups, []*source{src})
			continue
		}
		if bytes+src.GetSize() > groupBytes {
			groups = append(groups, small)
			small = nil
			bytes = 0
		}
		small = append(small, src)
		bytes += src.GetSize()
	}
	if len(small) > 0 {
		groups = append(groups, small)
	}
	return groups
}

// sourceReader reads as many bytes as a file had when it was found.
type sourceReader struct {
	content    io.ReaderAt
	size, done int64
	// giveUp is asked before each read.
	giveUp   func(done int64) bool
	checksum hash.Hash32
	// err is why reading has failed. Whoever reads may report that as a failure of its own.
	err error
}

func newSourceReader(content io.ReaderAt, size int64, giveUp func(done int64) bool) *sourceReader {
	return &sourceReader{content: content, size: size, giveUp: giveUp, checksum: blobsum.New()}
}

// Read implements io.Reader.
func (r *sourceReader) Read(p []byte) (int, error) {
	if r.done == r.size {
		return 0, io.EOF
	}
	if r.giveUp(r.done) {
		r.err = ErrInterrupted
		return 0, r.err
	}
	p = p[:min(int64(len(p)), r.size-r.done)]
	if n, err := r.content.ReadAt(p, r.done); n < len(p) {
		r.err = err
		if errors.Is(err, io.EOF) {
			r.err = errors.New("it has become shorter while it was read")
		}
		return 0, r.err
	}
	r.checksum.Write(p)
	r.done += int64(len(p))
	return len(p), nil
}
