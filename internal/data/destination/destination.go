// SPDX-License-Identifier: Apache-2.0

package destination

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/sys/statcache"
)

// digestKey is the key of Options.Digest in the metadata of an object.
const digestKey = "sha256"

// IsURL reports whether where is in S3.
func IsURL(where string) bool { return remote.IsURL(where) }

// Check refuses a malformed URL, and those of other services, which would be taken for paths.
func Check(where string) error {
	if IsURL(where) {
		return remote.CheckURL(where)
	}
	if scheme, _, found := strings.Cut(where, "://"); found && !strings.Contains(scheme, "/") {
		return fmt.Errorf("%s:// is not supported: write a path or an s3:// URL", scheme)
	}
	return nil
}

// Join returns the place of a relative path in a folder.
func Join(folder, name string) string {
	if IsURL(folder) {
		return strings.TrimSuffix(folder, "/") + path.Clean("/"+name)
	}
	return filepath.Join(folder, name)
}

// Options say how a file is written.
type Options struct {
	// Mode has the permission bits before the umask. 0: 0o666.
	Mode fs.FileMode
	// Digest is the SHA-256 of the content. HasContent knows an object in S3 only by this.
	Digest []byte
	// NoSync does not wait for the disk. It is for copies of what is stored elsewhere.
	NoSync bool
}

// Write replaces the file at where with what write writes, and makes its folders. After an error it is as it was.
func Write(ctx context.Context, where string, o Options, write func(io.Writer) error) error {
	if IsURL(where) {
		metadata := map[string]string{}
		if o.Digest != nil {
			metadata[digestKey] = hex.EncodeToString(o.Digest)
		}
		return remote.Upload(ctx, where, metadata, write)
	}
	err := writeFile(where, o, write)
	// The name of the temporary file means nothing to the user.
	if e, ok := errors.AsType[*fs.PathError](err); ok && strings.HasPrefix(filepath.Base(e.Path), atomicfile.Prefix) {
		return &fs.PathError{Op: "write", Path: where, Err: e.Err}
	}
	if e, ok := errors.AsType[*os.LinkError](err); ok {
		return &fs.PathError{Op: "write", Path: where, Err: e.Err}
	}
	return err
}

func writeFile(path string, o Options, write func(io.Writer) error) error {
	o.Mode = cmp.Or(o.Mode, 0o666)
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return err
	}
	if supported, err := writeUnnamed(path, o, write); supported {
		return err
	}
	f, err := atomicfile.Create(path, o.Mode)
	if err != nil {
		return err
	}
	defer f.Discard()
	if err := write(f.File); err != nil {
		return err
	}
	if o.NoSync {
		return f.CommitNoSync()
	}
	return f.Commit()
}

// HasContent reports whether where is known to have the content with that size and SHA-256. It reads a local file.
func HasContent(ctx context.Context, where string, size int64, digest []byte) bool {
	if IsURL(where) {
		metadata, err := remote.Metadata(ctx, where)
		return err == nil && metadata[digestKey] == hex.EncodeToString(digest)
	}
	if info, err := os.Stat(where); err != nil || !info.Mode().IsRegular() || info.Size() != size {
		return false
	}
	f, err := os.Open(where)
	if err != nil {
		return false
	}
	defer f.Close()
	hash := sha256.New()
	_, err = io.Copy(hash, f)
	return err == nil && bytes.Equal(hash.Sum(nil), digest)
}

// Open reads a file. The error for a missing one wraps fs.ErrNotExist.
func Open(ctx context.Context, where string) (io.ReadCloser, error) {
	if !IsURL(where) {
		return os.Open(where)
	}
	body, err := remote.OpenCurrent(ctx, where)
	if errors.Is(err, objstore.ErrNotFound) {
		err = &fs.PathError{Op: "open", Path: where, Err: fs.ErrNotExist}
	}
	return body, err
}

// Entry is a file in a folder.
type Entry struct {
	Name string
	Size int64 // in bytes
	// Version is another one after any change of the file. It is made of the size and the ETag, or of the size, times and
	// inode. It is empty for a local file that is so young that a change might leave its times as they are.
	Version string
}

func objectEntry(o remote.Object) Entry {
	e := Entry{Name: path.Base(o.Key), Size: o.Size}
	if o.ETag != "" {
		e.Version = fmt.Sprintf("%d %s", o.Size, o.ETag)
	}
	return e
}

func localEntry(info fs.FileInfo, listedAt time.Time) Entry {
	e := Entry{Name: info.Name(), Size: info.Size()}
	if s := statcache.StampOf(info); info.Mode().IsRegular() && s.IsSettled(listedAt) { // a link does not change with its target
		e.Version = fmt.Sprintf("%d %d %d %d", s.Size, s.Modified, s.Changed, s.Inode)
	}
	return e
}

// List returns the files directly in a folder, sorted by name. A missing folder has none.
func List(ctx context.Context, folder string) (entries []Entry, _ error) {
	if IsURL(folder) {
		objects, err := remote.ListFolder(ctx, folder)
		for _, o := range objects {
			entries = append(entries, objectEntry(o))
		}
		slices.SortFunc(entries, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
		return entries, err
	}
	listedAt := time.Now()
	found, err := os.ReadDir(folder)
	for _, e := range found {
		info, statErr := e.Info()
		if statErr == nil && !info.IsDir() {
			entries = append(entries, localEntry(info, listedAt))
		}
		err = cmp.Or(err, ignoreMissing(statErr))
	}
	return entries, ignoreMissing(err)
}

// Move gives a file of this size another name on its file system or server. After a kill an object may have both
// names, and after a power cut a file its old one. The error for a missing file wraps fs.ErrNotExist.
func Move(ctx context.Context, from, to string, size int64) error {
	if !IsURL(from) {
		return os.Rename(from, to)
	}
	if err := remote.CopyObject(ctx, from, to, size); err != nil {
		return markMissing(err)
	}
	return Remove(ctx, from)
}

// Remove deletes a file. A missing one is no error.
func Remove(ctx context.Context, where string) error {
	if IsURL(where) {
		return ignoreMissing(remote.Remove(ctx, where))
	}
	return ignoreMissing(os.Remove(where))
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, objstore.ErrNotFound) {
		return nil
	}
	return err
}
