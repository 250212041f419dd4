// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/sys/filerights"
	"github.com/volley-batch/volley/internal/sys/netfs"
	"github.com/volley-batch/volley/internal/sys/plainfile"
	"github.com/volley-batch/volley/sharding"
)

// overError returns an error about the data that `over` names. value is `over`, or the name of a file.
func overError(value, format string, args ...any) error {
	return &sharding.Error{Path: "map.over", Value: value, Msg: fmt.Sprintf(format, args...), Offset: -1}
}

// noRecordsError is overError for data that is empty.
func noRecordsError(over, format string, args ...any) error {
	return &sharding.Error{Path: "map.over", Value: over, Msg: fmt.Sprintf(format, args...), Offset: -1, NoRecords: true}
}

// location says where listed files are.
type location struct {
	dir       string // absolute; relative names are below it
	bucketURL string // see index
	// inCopy, if set, returns the path of this machine's copy of a file.
	inCopy func(path string) string
	rights *filerights.Rights // see Set.SetRights
	// download, if set, has the content of the only object.
	download io.ReaderAt
}

// path returns the absolute path of a local file.
func (l location) path(f listedFile) string {
	path := f.name
	if !filepath.IsAbs(path) {
		path = joinPath(l.dir, path)
	}
	if l.inCopy != nil {
		return l.inCopy(path)
	}
	return path
}

// joinPath is filepath.Join, but does not spend its time on a result that is plainly clean.
func joinPath(dir, name string) string {
	path := dir + "/" + name
	mayHaveSteps := strings.Contains(path, "/.") || strings.Contains(path, "//")
	if mayHaveSteps || !filepath.IsAbs(dir) || strings.HasSuffix(path, "/") {
		return filepath.Join(dir, name)
	}
	return path
}

// folderOf returns the absolute path of a file's folder, or its URL.
func (l location) folderOf(f listedFile) string {
	if l.bucketURL != "" {
		return l.bucketURL + filepath.Dir(f.name)
	}
	return filepath.Dir(l.path(f))
}

// label names a file in messages.
func (l location) label(f listedFile) string { return l.bucketURL + f.name }

func (l location) object(f listedFile) remote.Object {
	return remote.Object{URL: l.label(f), Key: f.name, ETag: f.etag, Size: f.size, Modified: time.Unix(0, f.modTime)}
}

// check returns an error if a local file is gone or has changed.
func (l location) check(f listedFile) error { return l.checkPath(f, l.path(f)) }

// checkPath is check for a caller that has the file's path.
func (l location) checkPath(f listedFile, path string) error {
	isAsListed := f.isDeadLink()
	if !isAsListed {
		l.rights.Try(func() { isAsListed = plainfile.HasVersion(path, f.version()) })
	}
	if isAsListed {
		return nil
	}
	// The listing may be newer than what this machine remembers of a file server.
	info, err := filerights.Get(l.rights, func() (fs.FileInfo, error) { return netfs.Stat(path) })
	if err == nil {
		return sharding.CheckUnchanged(info, f.name, f.size, f.modTime)
	}
	if elsewhere := sharding.NotOnThisNode(filepath.Dir(path)); elsewhere != nil {
		return elsewhere
	}
	return &sharding.Error{Path: "map.over", Value: f.name, Msg: "cannot be read any more", Err: err, Offset: -1}
}

// open opens a file or an object. Reading fails once it has changed, or ctx has ended.
func (l location) open(ctx context.Context, f listedFile) (remote.ReaderAtCloser, error) {
	if l.download != nil {
		return borrowedFile{l.download}, nil
	}
	if l.bucketURL != "" {
		return remote.OpenObject(ctx, l.object(f))
	}
	if err := l.check(f); err != nil { // first: a named pipe in its place would block Open
		return nil, cmp.Or(sharding.NotOnThisNode(l.path(f)), err)
	}
	file, err := l.rights.Open(func() (*os.File, error) { return plainfile.Open(l.path(f)) })
	if err != nil {
		return nil, &sharding.Error{Path: "map.over", Value: f.name, Msg: "cannot be read", Err: err, Offset: -1}
	}
	return &unchangedFile{ctx: ctx, f: file, want: f}, nil
}

// borrowedFile is closed by its owner.
type borrowedFile struct{ io.ReaderAt }

func (borrowedFile) Close() error { return nil }

// unchangedFile checks after each read that a file is as it was listed: a Reader may live for hours.
type unchangedFile struct {
	ctx  context.Context // of the Reader or of Build
	f    *os.File
	want listedFile
}

func (u *unchangedFile) ReadAt(p []byte, offset int64) (int, error) {
	if u.ctx.Err() != nil {
		return 0, context.Cause(u.ctx)
	}
	n, err := u.f.ReadAt(p, offset)
	if err != nil && !errors.Is(err, io.EOF) {
		return n, err
	}
	info, changed := u.f.Stat()
	if changed == nil {
		changed = sharding.CheckUnchanged(info, u.want.name, u.want.size, u.want.modTime)
	}
	if changed != nil {
		return 0, changed
	}
	return n, err
}

func (u *unchangedFile) Close() error { return u.f.Close() }

// fileError makes sure that an error from reading a file names it.
func fileError(label string, err error) error {
	if named, ok := errors.AsType[*sharding.Error](err); ok {
		return named
	}
	if _, ok := errors.AsType[*table.Error](err); ok {
		return err
	}
	return &sharding.Error{Path: "map.over", Value: label, Msg: "cannot be read", Err: err, Offset: -1}
}
