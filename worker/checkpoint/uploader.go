// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"sync/atomic"
	"syscall"

	"golang.org/x/sync/errgroup"
)

// uploader reads files and stores their content as blocks.
type uploader struct {
	root    *os.Root
	blocks  *blockStore
	streams int          // how many blocks are read and sent at once
	sent    atomic.Int64 // bytes
}

// uploadFiles sends the blocks of the files that the store lacks, and sets file.blocks.
func (u *uploader) uploadFiles(ctx context.Context, files []*file) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(u.streams)
	var small []*file
	size := int64(0)
	flush := func() {
		if pack := small; len(pack) > 0 {
			g.Go(func() error { return u.uploadSmallFiles(ctx, pack) })
		}
		small, size = nil, 0
	}
	for _, f := range files {
		if !f.isSmall() {
			f.blocks = make([]block, (f.stamp.size+blockSize-1)/blockSize)
			for i := range f.blocks {
				g.Go(func() error { return u.uploadFileBlock(ctx, f, i) })
			}
			continue
		}
		if size+f.stamp.size > blockSize {
			flush()
		}
		small, size = append(small, f), size+f.stamp.size
	}
	flush()
	return g.Wait()
}

// uploadFileBlock sends one block of a large file.
func (u *uploader) uploadFileBlock(ctx context.Context, f *file, i int) (err error) {
	from := int64(i) * blockSize
	return u.blocks.withBuffer(ctx, min(f.stamp.size-from, blockSize), func(data []byte) error {
		in := folderCache{root: u.root}
		defer in.close()
		if err := in.readAt(f, from, data); err != nil {
			return err
		}
		f.blocks[i], err = u.put(ctx, data)
		return err
	})
}

// uploadSmallFiles sends small files as one block.
func (u *uploader) uploadSmallFiles(ctx context.Context, files []*file) error {
	size := int64(0)
	for _, f := range files {
		size += f.stamp.size
	}
	if size == 0 {
		return nil
	}
	return u.blocks.withBuffer(ctx, size, func(data []byte) error {
		at, in := int64(0), folderCache{root: u.root}
		defer in.close()
		for _, f := range files {
			if err := in.readAt(f, 0, data[at:at+f.stamp.size]); err != nil {
				return err
			}
			f.offset = uint32(at)
			at += f.stamp.size
		}
		b, err := u.put(ctx, data)
		if err != nil {
			return err
		}
		for _, f := range files {
			if f.stamp.size > 0 {
				f.blocks = []block{b}
			}
		}
		return nil
	})
}

func (u *uploader) put(ctx context.Context, data []byte) (block, error) {
	b, n, err := u.blocks.put(ctx, data)
	u.sent.Add(int64(n))
	return b, err
}

// folderCache keeps the folder of the last file open, since the next one is mostly in the same.
type folderCache struct {
	root *os.Root
	path string
	in   *os.Root
}

func (c *folderCache) close() {
	if c.in != nil {
		_ = c.in.Close()
	}
}

func (c *folderCache) open(f *file) (*os.File, error) {
	if dir := path.Dir(f.path); c.in == nil || dir != c.path {
		in, err := c.root.OpenRoot(dir)
		if err != nil {
			return nil, err
		}
		c.close()
		c.in, c.path = in, dir
	}
	return openFile(c.in, path.Base(f.path))
}

// readAt reads a part of a file, and returns errChanged if the file is no longer as it was listed.
func (c *folderCache) readAt(f *file, from int64, into []byte) error {
	if f.copied != nil {
		_, err := io.ReadFull(io.NewSectionReader(f.copied, from, int64(len(into))), into)
		return err
	}
	in, err := c.open(f)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ELOOP) {
		return fmt.Errorf("%s: %w", f.path, errChanged)
	}
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	if err := f.checkUnchanged(in); err != nil { // a pipe that has replaced it could be read forever
		return err
	}
	if _, err := io.ReadFull(io.NewSectionReader(in, from, int64(len(into))), into); errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%s: %w", f.path, errChanged)
	} else if err != nil {
		return err
	}
	return f.checkUnchanged(in)
}

// filesToRepack returns the unchanged small files whose block mostly holds files that are gone. Unless
// they are packed again, a directory whose small files come and go keeps whole blocks for a few bytes
// in each.
func filesToRepack(files []*file) []*file {
	alive := map[block]int64{}
	for _, f := range files {
		if f.isSmall() && len(f.blocks) > 0 {
			alive[f.blocks[0]] += f.stamp.size
		}
	}
	var again []*file
	for _, f := range files {
		if f.isSmall() && len(f.blocks) > 0 && alive[f.blocks[0]] < int64(f.blocks[0].size)/2 {
			again = append(again, f)
		}
	}
	return again
}

// uploadCaptured uploads the files of a capture. Those that were not copied must not be in the middle of
// a save.
func (u *uploader) uploadCaptured(ctx context.Context, files []*file) error {
	for _, f := range files {
		if f.saving && f.copied == nil {
			return fmt.Errorf("%s: %w", f.path, errChanged)
		}
	}
	err := u.uploadFiles(ctx, files)
	for _, f := range files {
		f.copied = nil
	}
	return err
}
