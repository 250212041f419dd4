// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// PartPrefix begins the name of a directory that is being restored, beside its place.
const PartPrefix = ".checkpoint-"

// Restore puts the newest checkpoint into an empty directory, or one that is not there,
// and returns it; nil: there is none, and the directory is made. All of it is there, or an
// error is returned and nothing is.
func (l *History) Restore(ctx context.Context, dir string) (*checkpointv1.Commit, error) {
	return l.restore(ctx, "", dir)
}

func (l *History) restore(ctx context.Context, folder, dir string) (*checkpointv1.Commit, error) {
	last := l.Last()
	if last == nil {
		return nil, os.MkdirAll(dir, 0o755)
	}
	t := &download{blockStore: l.repo.blocks}
	files, err := l.repo.restore(ctx, t, l.name, last, folder, dir)
	if err != nil {
		return nil, err
	}
	l.origin = t.from.load()
	if l.attempt.Chowned {
		for _, f := range files {
			f.stamp.changed = 0
		}
	}
	l.noteCommitted(files)
	return last, nil
}

// Get writes the checkpoint with a number into dir, without taking over its history; 0: the newest.
func (r *Repo) Get(ctx context.Context, history string, number uint64, dir string) (*checkpointv1.Commit, error) {
	return r.GetFolder(ctx, history, number, "", dir)
}

// GetFolder is Get for what is in one folder of a checkpoint, and counts that; empty: all of
// it.
func (r *Repo) GetFolder(ctx context.Context, history string, number uint64, folder, dir string) (*checkpointv1.Commit, error) {
	commits, err := r.Commits(ctx, history)
	if err != nil {
		return nil, err
	}
	i := len(commits) - 1
	if number > 0 {
		i = slices.IndexFunc(commits, func(c *checkpointv1.Commit) bool { return c.GetNumber() == number })
	}
	if i < 0 {
		return nil, fmt.Errorf("%w: %d of %s", ErrNoCheckpoint, number, history)
	}
	files, err := r.restore(ctx, &download{blockStore: r.blocks}, history, commits[i], folder, dir)
	c := proto.CloneOf(commits[i])
	if folder != "" {
		c.Files, c.Bytes = uint64(len(files)), 0
		for _, f := range files {
			c.Bytes += uint64(f.stamp.size)
		}
	}
	return c, err
}

func (r *Repo) restore(ctx context.Context, t *download, history string, c *checkpointv1.Commit, folder, dir string) (files []*file, err error) {
	if there, err := os.ReadDir(dir); len(there) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, cmp.Or(err, error(&fs.PathError{Op: "restore into", Path: dir, Err: fs.ErrExist}))
	}
	m, err := r.readManifest(ctx, history, c)
	if err != nil {
		return nil, err
	}
	if files, err = filesOf(m); err != nil {
		return nil, fmt.Errorf("checkpoint %d of %s: %w", c.GetNumber(), history, err)
	}
	if folder != "" {
		if files = inFolder(files, folder); files == nil {
			return nil, fmt.Errorf("%w: %d of %s has no folder %s", ErrNoCheckpoint, c.GetNumber(), history, folder)
		}
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return nil, err
	}
	// Beside it, so that a task never sees half of it.
	part, err := os.MkdirTemp(filepath.Dir(dir), PartPrefix)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(part)) }()
	if err := t.writeFiles(ctx, part, files); err != nil {
		return nil, fmt.Errorf("restore checkpoint %d of %s: %w", c.GetNumber(), history, err)
	}
	if err := os.Chmod(part, 0o755); err != nil {
		return nil, err
	}
	if err := os.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err // it is not empty
	}
	return files, os.Rename(part, dir)
}

// inFolder is what is in a folder, by its path there; nil: there is no such folder.
func inFolder(files []*file, folder string) (in []*file) {
	for _, f := range files {
		if f.path == folder && f.mode.IsDir() {
			in = []*file{}
		}
		if name, ok := strings.CutPrefix(f.path, folder+"/"); ok {
			f.path = name
			in = append(in, f)
		}
	}
	return in
}
