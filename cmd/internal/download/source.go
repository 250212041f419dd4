// SPDX-License-Identifier: Apache-2.0

package download

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/volley-batch/volley/internal/data/destination"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// smallBytes is the size below which waiting for the disk would cost more than copying a file.
const smallBytes = 1 << 20

// Source has the content of a job's outputs.
type Source struct {
	Job string
	// ReadOutput is that of the client.
	ReadOutput func(ctx context.Context, job string, digest []byte, w io.Writer) error
	// CopyLocal writes an output without the API, and verifies it. After an error, what it has written does not count.
	// It is nil unless the coordinator is on this machine.
	CopyLocal func(w io.Writer, digest []byte) error
}

// writeFile writes an output to its Destination, and its bytes also to progress.
func (s Source) writeFile(ctx context.Context, f *volleyv1.OutputFile, progress io.Writer) error {
	return s.writeFileAt(ctx, f, f.GetDestination(), progress, func() error { return nil })
}

// writeFileAt is writeFile for any place. It calls beforeRename when the content is complete.
func (s Source) writeFileAt(ctx context.Context, f *volleyv1.OutputFile, where string, progress io.Writer, beforeRename func() error) error {
	options := destination.Options{Mode: fs.FileMode(f.GetMode()).Perm(), Digest: f.GetDigest(), NoSync: f.GetSize() < smallBytes}
	if s.CopyLocal != nil {
		err := destination.Write(ctx, where, options, func(w io.Writer) error {
			if err := s.CopyLocal(io.MultiWriter(contextWriter{ctx}, w, progress), f.GetDigest()); err != nil {
				return err
			}
			return beforeRename()
		})
		if err == nil || ctx.Err() != nil {
			return err
		}
		// The coordinator may have it elsewhere. If it is damaged, the coordinator removes it, so that it is made again.
	}
	return destination.Write(ctx, where, options, func(w io.Writer) error {
		if err := s.ReadOutput(ctx, s.Job, f.GetDigest(), io.MultiWriter(w, progress)); err != nil {
			return err
		}
		return beforeRename()
	})
}

// IsAtDestination reports whether the Destination of an output is known to have its content.
func (s Source) IsAtDestination(ctx context.Context, f *volleyv1.OutputFile) bool {
	if s.CopyLocal != nil && s.equalsStored(ctx, f) {
		return true
	}
	return destination.HasContent(ctx, f.GetDestination(), f.GetSize(), f.GetDigest())
}

// equalsStored compares the bytes, which costs far less than hashing them.
func (s Source) equalsStored(ctx context.Context, f *volleyv1.OutputFile) bool {
	info, err := os.Stat(f.GetDestination())
	if err != nil || !info.Mode().IsRegular() || info.Size() != f.GetSize() {
		return false
	}
	file, err := os.Open(f.GetDestination())
	if err != nil {
		return false
	}
	defer file.Close()
	return s.CopyLocal(io.MultiWriter(contextWriter{ctx}, &comparer{other: file}), f.GetDigest()) == nil
}

// comparer is a writer that fails unless it gets the bytes that other has.
type comparer struct {
	other  io.Reader
	buffer []byte
}

func (c *comparer) Write(p []byte) (int, error) {
	c.buffer = slices.Grow(c.buffer[:0], len(p))[:len(p)]
	if _, err := io.ReadFull(c.other, c.buffer); err != nil {
		return 0, err
	}
	if !bytes.Equal(p, c.buffer) {
		return 0, errors.New("the content differs")
	}
	return len(p), nil
}

// contextWriter discards bytes until its context ends, and then fails.
type contextWriter struct{ ctx context.Context }

func (w contextWriter) Write(p []byte) (int, error) { return len(p), context.Cause(w.ctx) }
