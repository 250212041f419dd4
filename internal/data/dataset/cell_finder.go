// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/sys/netfs"
	"github.com/volley-batch/volley/sharding"
)

// maxCellBytes bounds the text of a cell that names a file. Signed URLs are the longest.
const maxCellBytes = 8 << 10

// cellTarget is what the submit knows of a file that cells name.
type cellTarget struct {
	listedFile
	kind FileKind
	// problem says why it is not there; empty: it is.
	problem string
	// content is the digest of a local file, if those are read.
	content uint64
	// isUsed: a cell names it, and it was not only tried.
	isUsed bool
}

// cellFinder looks for the files that cells name, and for each only once.
type cellFinder struct {
	dir     string // the job's, and that of relative names
	targets map[string]*cellTarget
	// pending are the targets that have yet to be looked for.
	pending []*cellTarget
}

// isRelativeCell reports whether the file of a cell depends on a folder.
func isRelativeCell(text string) bool {
	return KindOfCell(text) == LocalFile && !filepath.IsAbs(text) && !strings.Contains(normalizeURL(text), "://")
}

// addTarget returns the file of a cell whose relative paths start at folder, which is absolute or a URL in S3.
func (f *cellFinder) addTarget(text, folder string) *cellTarget {
	name, problem := f.nameTarget(text, folder)
	if known := f.targets[name]; known != nil {
		return known
	}
	t := &cellTarget{listedFile: listedFile{name: name}, kind: KindOfCell(name), problem: problem}
	f.targets[name] = t
	if problem == "" {
		f.pending = append(f.pending, t)
	}
	return t
}

// nameTarget returns the name of a cell's file as in cellFiles.list, and what is wrong with it.
func (f *cellFinder) nameTarget(text, folder string) (name, problem string) {
	isTooLong := len(text) > maxCellBytes // it has been cut, so its end is not to be trimmed
	text = normalizeURL(text)
	scheme, _, isURL := strings.Cut(text, "://")
	switch kind := KindOfCell(text); {
	case kind == NoFile:
		return "", ""
	case isTooLong:
		return fmt.Sprintf("%.100s…", strings.ToValidUTF8(text, "")), fmt.Sprintf("a path or URL may have %d KiB", maxCellBytes>>10)
	case kind != LocalFile:
		return text, ""
	case isURL && scheme == "file":
		local, isLocal := pathOfFileURL(text)
		if !isLocal {
			return text, "this is not the URL of a local file"
		}
		text = local
	case isURL:
		return text, "only paths, s3://, http:// and https:// are supported"
	}
	switch {
	case filepath.IsAbs(text):
		text = filepath.Clean(text)
	case remote.IsURL(folder):
		return "s3://" + path.Join(strings.TrimPrefix(folder, "s3://"), text), ""
	default:
		text = filepath.Join(folder, text)
	}
	return sharding.FoundFile{Path: text}.Name(f.dir), ""
}

// lookUpPending completes the targets that were added since the last call.
func (f *cellFinder) lookUpPending(ctx context.Context) error {
	var local, objects []*cellTarget
	var urls []string
	for _, t := range f.pending {
		if t.kind == LocalFile {
			local = append(local, t)
		}
		if t.kind == S3Object {
			objects = append(objects, t)
			urls = append(urls, t.name)
		}
	}
	f.pending = nil
	netfs.StatAll(len(local), func(i int) string { return location{dir: f.dir}.path(local[i].listedFile) }, nil)
	var lookups errgroup.Group
	for some := range slices.Chunk(local, len(local)/parallelLookups+1) {
		lookups.Go(func() error {
			for i := 0; i < len(some) && ctx.Err() == nil; i++ {
				f.statTarget(some[i])
			}
			return ctx.Err()
		})
	}
	if err := lookups.Wait(); err != nil || len(urls) == 0 {
		return err
	}
	found, err := remote.LookUp(ctx, urls)
	if err != nil {
		return filesError("%v", err)
	}
	for i, t := range objects {
		if o := found[i]; o.Problem != nil {
			t.problem = o.Problem.Error()
		} else {
			t.listedFile = listedFile{name: t.name, size: o.Size, modTime: max(0, o.Modified.UnixMilli()) * 1e6, etag: o.ETag}
		}
	}
	return nil
}

func (f *cellFinder) statTarget(t *cellTarget) {
	info, err := os.Stat(location{dir: f.dir}.path(t.listedFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		t.problem = "no such file"
	case err != nil:
		t.problem = errors.Unwrap(err).Error() // without the path
	case info.IsDir():
		t.problem = "this is a folder"
	case !info.Mode().IsRegular():
		t.problem = "this is not a regular file"
	default:
		t.size = info.Size()
		t.modTime = info.ModTime().UnixNano()
	}
}

// chooseTargets returns the files of a column that states no folder. ofJob and ofTable are what its cells name from
// the job's folder and from that of the table. One of the two is taken for all cells, so that a file which is missing
// is never replaced by another of its name.
func chooseTargets(column string, ofJob, ofTable []*cellTarget) ([]*cellTarget, error) {
	var inJob, inTable *cellTarget
	for i, one := range ofJob {
		other := ofTable[i]
		if one == other {
			continue
		}
		if inJob == nil && one.problem == "" {
			inJob = one
		}
		if inTable == nil && other.problem == "" {
			inTable = other
		}
	}
	switch {
	case inTable == nil:
		return ofJob, nil
	case inJob == nil:
		return ofTable, nil
	}
	return nil, &FolderError{Column: column, InJob: inJob.name, InTable: inTable.name}
}

// FolderError says that the relative paths of a column name files both from the job's folder and from the table's.
type FolderError struct {
	Column string
	// InJob and InTable are one of each.
	InJob, InTable string
}

func (e *FolderError) Error() string {
	return fmt.Sprintf("the paths in the column %q may start at the job's folder, which has %s, or at the table's, which has %s", e.Column, e.InJob, e.InTable)
}

// filesError returns an error about Map.file_columns.
func filesError(format string, args ...any) error {
	return &sharding.Error{Path: "map.files", Msg: fmt.Sprintf(format, args...), Offset: -1}
}
