// SPDX-License-Identifier: Apache-2.0

package provenance

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/data/litter"
	"github.com/volley-batch/volley/internal/sys/netfs"
)

// State is what Observe has seen.
type State struct {
	// Digest covers the names, sizes and modification times of the files; nil: there are none.
	Digest []byte
	// DigestWithLitter is as in volleyv1.WatchedPath.
	DigestWithLitter []byte
	Files            int
	Bytes            int64
	// CreatedAt is when the oldest file was made, and ChangedAt when a file or folder last changed, in
	// Unix milliseconds.
	CreatedAt, ChangedAt int64
	// NewestFile is the file that changed last.
	NewestFile string
	// Truncated says that the limit was reached before all was seen.
	Truncated bool
}

// Observe looks at the files and folders that a path or glob stands for, also behind links. It leaves out what skip names, and
// in folders hidden entries and __pycache__. Litter that the path does not ask for is only in DigestWithLitter. It visits at most limit entries, always the same ones, and
// blocks on the disk until ctx ends. What cannot be read is left out, since tasks cannot read it either.
func Observe(ctx context.Context, named string, paths []string, limit int, skip func(path string, info fs.FileInfo) bool) State {
	o := observer{sum: litter.NewFolderSum(), left: limit, skip: skip, takesLitter: litter.IsIn(named)}
	for _, path := range paths {
		name, _ := filepath.Rel(named, path) // both are absolute
		o.visitEntry(ctx, entry{path, name, !o.takesLitter && litter.IsIn(name)}, nil)
	}
	if o.Files > 0 {
		o.Digest = o.sum.Digest()
	}
	o.DigestWithLitter = o.sum.DigestWithLitter()
	return o.State
}

type observer struct {
	State
	sum      *litter.FolderSum
	left     int
	skip     func(string, fs.FileInfo) bool
	newestAt int64 // when NewestFile changed, in Unix nanoseconds
	// takesLitter says that the path is one like "data/*~".
	takesLitter bool
	stats       netfs.Refresher
}

// entry is a file or folder, with a name that does not depend on where the top lies.
type entry struct {
	path, name string
	isLitter   bool
}

// visitEntry adds an entry. It returns false if skip names it, or if it is litter. above are the folders that lead to it.
func (o *observer) visitEntry(ctx context.Context, e entry, above []fs.FileInfo) bool {
	if o.left--; o.left < 0 || ctx.Err() != nil {
		o.Truncated = true
		return true
	}
	info, err := os.Lstat(e.path)
	if err == nil && info.Mode()&fs.ModeSymlink != 0 {
		if !e.isLitter {
			o.noteChange(info)
		}
		target, _ := os.Readlink(e.path)
		e.name += " -> " + target
		info, err = os.Stat(e.path)
	}
	switch {
	case err != nil:
	case o.skip(e.path, info):
		return false
	case info.IsDir():
		if timeCounts := o.visitFolder(ctx, e, info, above); timeCounts && !e.isLitter {
			o.noteChange(info)
		}
	case info.Mode().IsRegular():
		info = o.stats.Renew(e.path, info)
		o.sum.Add(e.isLitter, "%q %d %d\n", e.name, info.Size(), info.ModTime().UnixNano())
		if e.isLitter {
			break
		}
		changed := o.noteChange(info)
		if changed >= o.newestAt {
			o.newestAt = changed
			o.NewestFile = e.path
		}
		created := changed / 1e6
		if born, ok := birthTime(e.path, info); ok {
			created = born.UnixMilli()
		}
		if o.Files == 0 || created < o.CreatedAt {
			o.CreatedAt = created
		}
		o.Files, o.Bytes = o.Files+1, o.Bytes+info.Size()
	}
	return !e.isLitter
}

// visitFolder reports whether the folder's own time counts. It tells of a deleted file, unless something that is left
// out may have set it.
func (o *observer) visitFolder(ctx context.Context, folder entry, info fs.FileInfo, above []fs.FileInfo) bool {
	for _, outer := range above {
		if os.SameFile(outer, info) {
			return false // a link that leads upwards
		}
	}
	entries, _ := os.ReadDir(folder.path)
	above = append(above, info)
	timeCounts := true
	for _, e := range entries {
		if o.Truncated {
			break
		}
		hidden := strings.HasPrefix(e.Name(), ".") || e.Name() == "__pycache__"
		isLitter := folder.isLitter || (!o.takesLitter && litter.Is(e.Name()))
		if hidden || !o.visitEntry(ctx, entry{filepath.Join(folder.path, e.Name()), folder.name + "/" + e.Name(), isLitter}, above) {
			timeCounts = false
		}
	}
	return timeCounts
}

// noteChange raises ChangedAt to the entry's last change, which it returns in Unix nanoseconds.
func (o *observer) noteChange(info fs.FileInfo) int64 {
	_, changed := environment.FileTimes(info)
	o.ChangedAt = max(o.ChangedAt, changed.UnixMilli())
	return changed.UnixNano()
}
