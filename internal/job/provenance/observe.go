// SPDX-License-Identifier: Apache-2.0

package provenance

import (
	"context"
	"crypto/sha256"
	"fmt"
	"hash"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/data/environment"
)

// State is what Observe has seen.
type State struct {
	// Digest covers the names, sizes and modification times of the files; nil: there are none.
	Digest []byte
	Files  int
	Bytes  int64
	// CreatedAt is when the oldest file was made, and ChangedAt when a file or folder last changed, in
	// Unix milliseconds.
	CreatedAt, ChangedAt int64
	// NewestFile is the file that changed last.
	NewestFile string
	// Truncated says that the limit was reached before all was seen.
	Truncated bool
}

// Observe looks at the files and folders that a path or glob stands for, also behind links. It leaves out what skip names, and
// in folders hidden entries and __pycache__. It visits at most limit entries, always the same ones, and
// blocks on the disk until ctx ends. What cannot be read is left out, since tasks cannot read it either.
func Observe(ctx context.Context, named string, paths []string, limit int, skip func(path string, info fs.FileInfo) bool) State {
	o := observer{sum: sha256.New(), left: limit, skip: skip}
	for _, path := range paths {
		name, _ := filepath.Rel(named, path) // both are absolute
		o.visitEntry(ctx, path, name, nil)
	}
	if o.Files > 0 {
		o.Digest = o.sum.Sum(nil)
	}
	return o.State
}

type observer struct {
	State
	sum      hash.Hash
	left     int
	skip     func(string, fs.FileInfo) bool
	newestAt int64 // when NewestFile changed, in Unix nanoseconds
}

// visitEntry adds a file or folder under a name that does not depend on where the top lies. It returns
// false if skip names it. above are the folders that lead to it.
func (o *observer) visitEntry(ctx context.Context, path, name string, above []fs.FileInfo) bool {
	if o.left--; o.left < 0 || ctx.Err() != nil {
		o.Truncated = true
		return true
	}
	info, err := os.Lstat(path)
	if err == nil && info.Mode()&fs.ModeSymlink != 0 {
		o.noteChange(info)
		target, _ := os.Readlink(path)
		name += " -> " + target
		info, err = os.Stat(path)
	}
	switch {
	case err != nil:
	case o.skip(path, info):
		return false
	case info.IsDir():
		o.visitFolder(ctx, path, name, info, above)
	case info.Mode().IsRegular():
		fmt.Fprintf(o.sum, "%q %d %d\n", name, info.Size(), info.ModTime().UnixNano())
		changed := o.noteChange(info)
		if changed >= o.newestAt {
			o.newestAt, o.NewestFile = changed, path
		}
		created := changed / 1e6
		if born, ok := birthTime(path, info); ok {
			created = born.UnixMilli()
		}
		if o.Files == 0 || created < o.CreatedAt {
			o.CreatedAt = created
		}
		o.Files, o.Bytes = o.Files+1, o.Bytes+info.Size()
	}
	return true
}

func (o *observer) visitFolder(ctx context.Context, path, name string, info fs.FileInfo, above []fs.FileInfo) {
	for _, outer := range above {
		if os.SameFile(outer, info) {
			return // a link that leads upwards
		}
	}
	entries, _ := os.ReadDir(path)
	above = append(above, info)
	// The folder's own time tells of a deleted file, unless something that is left out may have set it.
	timeCounts := true
	for _, e := range entries {
		if o.Truncated {
			break
		}
		hidden := strings.HasPrefix(e.Name(), ".") || e.Name() == "__pycache__"
		if hidden || !o.visitEntry(ctx, filepath.Join(path, e.Name()), name+"/"+e.Name(), above) {
			timeCounts = false
		}
	}
	if timeCounts {
		o.noteChange(info)
	}
}

// noteChange raises ChangedAt to the entry's last change, which it returns in Unix nanoseconds.
func (o *observer) noteChange(info fs.FileInfo) int64 {
	_, changed := environment.FileTimes(info)
	o.ChangedAt = max(o.ChangedAt, changed.UnixMilli())
	return changed.UnixNano()
}
