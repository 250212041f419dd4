// SPDX-License-Identifier: Apache-2.0

package destination

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync/atomic"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/objstore"
)

// tailBytes is enough for the footers of most Parquet files.
const tailBytes = 64 << 10

// File is one version of a file, open for reading at any place. It is safe for concurrent use.
type File struct {
	Size int64 // in bytes
	// Tail has the last 64 KiB, which are read at once.
	Tail []byte

	content remote.ReaderAtCloser
	readErr atomic.Pointer[error]
}

// OpenFile is Open for files that have their index at the end. The caller closes the file.
func OpenFile(ctx context.Context, where string) (*File, error) {
	if IsURL(where) {
		f, err := openObject(ctx, where)
		return f, markMissing(err)
	}
	content, err := os.Open(where)
	if err != nil {
		return nil, err
	}
	f := &File{content: content}
	if f.Size, err = content.Seek(0, io.SeekEnd); err == nil {
		f.Tail = make([]byte, min(f.Size, tailBytes))
		_, err = content.ReadAt(f.Tail, f.Size-int64(len(f.Tail)))
	}
	if err != nil {
		content.Close()
		return nil, err
	}
	return f, nil
}

func openObject(ctx context.Context, url string) (*File, error) {
	o, err := remote.StatCurrent(ctx, url)
	if err != nil {
		return nil, err
	}
	tail, err := remote.ReadTail(ctx, o, tailBytes)
	if err != nil {
		return nil, err
	}
	content, err := remote.OpenObject(ctx, o)
	return &File{Size: o.Size, Tail: tail, content: content}, err
}

// ReadAt implements io.ReaderAt.
func (f *File) ReadAt(p []byte, offset int64) (int, error) {
	if start := f.Size - int64(len(f.Tail)); offset >= start || offset < 0 {
		return bytes.NewReader(f.Tail).ReadAt(p, offset-start)
	}
	n, err := f.content.ReadAt(p, offset)
	if err != nil && !errors.Is(err, io.EOF) {
		err = markMissing(err)
		f.readErr.Store(&err)
	}
	return n, err
}

// ReadError returns the last failure of the disk or the server, or nil. So a caller can tell that from bad content.
func (f *File) ReadError() error {
	if err := f.readErr.Load(); err != nil {
		return *err
	}
	return nil
}

// Close cannot lose anything.
func (f *File) Close() { _ = f.content.Close() }

// markMissing wraps fs.ErrNotExist into the error for a version of an object that is gone.
func markMissing(err error) error {
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, remote.ErrVanished) || errors.Is(err, remote.ErrChanged) {
		return fmt.Errorf("%w: %w", fs.ErrNotExist, err)
	}
	return err
}
