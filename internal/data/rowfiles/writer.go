// SPDX-License-Identifier: Apache-2.0

package rowfiles

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/data/destination"
)

const (
	// filesAtOnce hides the latency of S3 and of file servers.
	filesAtOnce = 32
	// maxSyncedSingly is how many files each wait for the disk. More wait once, for their whole file system.
	maxSyncedSingly = 64
)

// Writer stores files in the folders of a job.
type Writer struct {
	Folders Folders
	// IsSlotUser is that of destination.MakeSharedFolder.
	IsSlotUser bool
	// RunAs calls a function with the rights that local files are written with; nil: those of the process.
	RunAs func(func() error) error
}

// WriteObjects stores those of some files that belong in S3, with the client of ctx.
func (w Writer) WriteObjects(ctx context.Context, files []File) error {
	files = slices.DeleteFunc(slices.Clone(files), func(f File) bool { return !destination.IsURL(f.Path) })
	w.RunAs = nil // the credentials decide
	return w.forEach(ctx, files, func(f File, where string) error { return writeFile(ctx, f, where, destination.Options{}) })
}

// WriteLocal stores the others, and returns when they are durable. A file that has its content already stays as it is.
func (w Writer) WriteLocal(ctx context.Context, files []File) error {
	files = slices.DeleteFunc(slices.Clone(files), func(f File) bool { return destination.IsURL(f.Path) })
	o := destination.Options{NoSync: canSyncFileSystem && len(files) > maxSyncedSingly}
	err := w.forEach(ctx, files, func(f File, where string) error {
		if hasContent(where, f) {
			return nil
		}
		if err := destination.MakeSharedFolder(filepath.Dir(where), w.IsSlotUser); err != nil {
			return err
		}
		return writeFile(ctx, f, where, o)
	})
	if err != nil || !o.NoSync {
		return err
	}
	return w.run(func() error {
		for _, place := range slices.DeleteFunc(w.Folders.List(), destination.IsURL) {
			if err := syncFileSystem(place); err != nil && !os.IsNotExist(err) {
				return err
			}
		}
		return nil
	})
}

func (w Writer) run(f func() error) error {
	if w.RunAs == nil {
		return f()
	}
	return w.RunAs(f)
}

// forEach has few goroutines, since each may need a thread with other rights. It begins no file after an error.
func (w Writer) forEach(ctx context.Context, files []File, write func(f File, where string) error) error {
	group, failed := errgroup.WithContext(ctx)
	var taken atomic.Int64
	writeSome := func() error {
		for failed.Err() == nil {
			i := taken.Add(1) - 1
			if i >= int64(len(files)) {
				return nil
			}
			where, ok := w.Folders.Locate(files[i].Path)
			if !ok {
				return fmt.Errorf("%q is not below a folder of results.files", files[i].Path)
			}
			if err := write(files[i], where); err != nil {
				return err
			}
		}
		return context.Cause(failed)
	}
	for range min(filesAtOnce, len(files)) {
		group.Go(func() error { return w.run(writeSome) })
	}
	return group.Wait()
}

func writeFile(ctx context.Context, f File, where string, o destination.Options) error {
	return destination.Write(ctx, where, o, func(out io.Writer) error {
		_, err := io.CopyN(out, io.NewSectionReader(f.Content, 0, f.Size), f.Size)
		return err
	})
}

func hasContent(path string, f File) bool {
	info, err := os.Lstat(path)
	if err != nil || !info.Mode().IsRegular() || info.Size() != f.Size {
		return false
	}
	present, err := os.Open(path)
	if err != nil {
		return false
	}
	defer present.Close()
	hash := xxhash.New()
	_, err = io.CopyN(hash, present, f.Size)
	return err == nil && hash.Sum64() == f.Hash
}
