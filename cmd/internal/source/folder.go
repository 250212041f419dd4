// SPDX-License-Identifier: Apache-2.0

package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"time"

	"golang.org/x/sync/errgroup"
)

// filesAtOnce hides the round trips of small files.
const filesAtOnce = 16

// entry is a file, a link or a folder of an export.
type entry struct {
	// name is relative to where tasks start.
	name string
	// mode has the permissions; 0: the usual ones.
	mode     fs.FileMode
	link     string
	isFolder bool
	// modifiedMs is in Unix milliseconds; 0: now.
	modifiedMs int64
	// text is the content, unless it is nil.
	text    []byte
	content content
}

// isLost reports whether it is a file that was never stored, and that its original path no longer has.
func (e entry) isLost(ctx context.Context, store Store) bool {
	isFile := e.link == "" && !e.isFolder
	return isFile && !e.content.isStored && e.content.copyTo(ctx, store, io.Discard) != nil
}

// writeFolder writes the entries into an empty or new dir, the last one after all others. No name or link of another user's
// job can lead a write out of dir. After an error, what it has written is removed.
func writeFolder(ctx context.Context, store Store, dir, startDir string, entries []entry) error {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // it only reads the folder
	isWritten := make([]bool, len(entries))
	writeOne := func(ctx context.Context, i int) error {
		e := entries[i]
		if err := writeEntry(ctx, store, root, path.Join(startDir, e.name), e); err != nil {
			return fmt.Errorf("write %s: %w", e.name, err)
		}
		isWritten[i] = true
		return nil
	}
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(filesAtOnce)
	for i := range len(entries) - 1 {
		group.Go(func() error { return writeOne(groupCtx, i) })
	}
	if err = group.Wait(); err == nil {
		err = writeOne(ctx, len(entries)-1)
	}
	if err != nil {
		for i, e := range entries {
			name := path.Join(startDir, e.name)
			if isWritten[i] {
				_ = root.Remove(name) // the first error is the one to report
			}
			removeEmptyFolders(root, name)
		}
	}
	return err
}

// removeEmptyFolders removes name and its parents, as far as they are empty folders.
func removeEmptyFolders(root *os.Root, name string) {
	for ; name != path.Dir(name); name = path.Dir(name) {
		if info, err := root.Lstat(name); err == nil && info.IsDir() {
			_ = root.Remove(name)
		}
	}
}

func writeEntry(ctx context.Context, store Store, root *os.Root, name string, e entry) error {
	if err := cmp.Or(ctx.Err(), root.MkdirAll(path.Dir(name), 0o777)); err != nil {
		return err
	}
	switch {
	case e.link != "":
		return root.Symlink(e.link, name)
	case e.isFolder && e.mode != 0:
		return cmp.Or(root.MkdirAll(name, 0o777), root.Chmod(name, e.mode.Perm()|0o700))
	case e.isFolder:
		return root.MkdirAll(name, 0o777)
	}
	f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, cmp.Or(e.mode.Perm(), 0o666))
	if err != nil {
		return err
	}
	if e.text != nil {
		_, err = f.Write(e.text)
	} else {
		err = e.content.copyTo(ctx, store, f)
	}
	if err = errors.Join(err, f.Close()); err == nil && e.modifiedMs != 0 {
		err = root.Chtimes(name, time.Time{}, time.UnixMilli(e.modifiedMs)) // tools like make compare the times
	}
	if err != nil {
		_ = root.Remove(name)
	}
	return err
}
