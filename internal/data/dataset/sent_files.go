// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxWholeTableBytes is the size of a sent table up to which each node gets all of it.
	maxWholeTableBytes = 2 << 20
	// maxSnapshotBytes is the size of a table up to which it IsSnapshot. Nodes fetch that in parts of tablePieceBytes.
	maxSnapshotBytes = 1 << 30
	tablePieceBytes  = 512 << 10
	// meanCopyBytes is the mean size of a blob that small files share.
	meanCopyBytes = 16 << 20
)

// endsCopy reports whether a file of a map over files is the last in its blob. It is part of the stored format.
// It depends on no other file, so a job with a few new files shares most blobs with the last one.
func endsCopy(f listedFile) bool {
	return int64(crc32.ChecksumIEEE([]byte(f.name))%meanCopyBytes) < f.size
}

// BundleBlobs is a Blobs that can also read those of a bundle, which need not be files on this machine.
type BundleBlobs interface {
	ReadBundleBlob(ctx context.Context, digest []byte) ([]byte, error)
}

func openBundle(ctx context.Context, data *volleyv1.DataSet, blobs Blobs) (*bundle.Reader, error) {
	source, ok := blobs.(BundleBlobs)
	if !ok {
		return nil, errors.New("the sent files of the map cannot be read here")
	}
	x, err := bundle.LoadIndex(ctx, data.GetBundle(), source.ReadBundleBlob)
	if err != nil {
		return nil, err
	}
	return bundle.NewReader(x, source.ReadBundleBlob), nil
}

// isInBundle reports whether a bundle of the set has its own files, and not only those that its cells name.
func (s *Set) isInBundle() bool {
	return s.cells == nil || (s.at.bucketURL == "" && len(s.data.GetCopies()) == 0)
}

// IsSnapshot reports whether the bundle of the set must outlast a change of its files. Results show the cells of a table.
func (s *Set) IsSnapshot() bool {
	bytes := int64(0)
	for i := range s.index.tables {
		bytes += s.index.files.at(i).size
	}
	return !s.isFiles() && s.isInBundle() && bytes <= maxSnapshotBytes
}

// CutBundle returns the bundle of a set that is read in place, with Built.Sidecars. It lacks the records that are dead
// links or may not be read, unless it is a whole folder or all records are such.
func (s *Set) CutBundle(ctx context.Context, sidecars []string, o bundle.Options) (*bundle.Index, error) {
	o.WholeFolder = len(sidecars) > 0
	if s.IsSnapshot() {
		o.PieceBytes = tablePieceBytes
	}
	files := slices.Collect(s.bundledFiles)
	x, err := s.cutFiles(ctx, files, sidecars, o)
	mayLackSome := (s.isFiles() || s.cells != nil) && !o.WholeFolder
	if !mayLackSome || !errors.Is(err, fs.ErrPermission) {
		return x, err
	}
	files = slices.DeleteFunc(files, func(f listedFile) bool { return unix.Access(s.at.path(f), unix.R_OK) != nil })
	if len(files) == 0 {
		return nil, err
	}
	return s.cutFiles(ctx, files, sidecars, o)
}

func (s *Set) cutFiles(ctx context.Context, files []listedFile, sidecars []string, o bundle.Options) (*bundle.Index, error) {
	paths := slices.Clone(sidecars)
	for _, f := range files {
		paths = append(paths, filepath.Clean(s.at.path(f)))
	}
	x, err := bundle.Cut(ctx, bundle.CommonFolder(paths), paths, o)
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		if !f.isDeadLink() && !x.HasVersion(s.at.path(f), f.size, time.Unix(0, f.modTime).UnixMilli()) {
			return nil, fmt.Errorf("%s changed while it was read", f.name)
		}
	}
	return x, nil
}

func (s *Set) bundledFiles(yield func(listedFile) bool) {
	for i := 0; i < s.index.files.n && s.isInBundle(); i++ {
		if !yield(s.index.files.at(i)) {
			return
		}
	}
	s.cells.localFiles(yield)
}

// OnThisNode returns the set as a worker reads it: in place if this machine has the files, else from what was sent.
// Records that need the files beside them are read in the directory that extract fills.
func (s *Set) OnThisNode(ctx context.Context, extract func(context.Context, *bundle.Index) (dir string, _ error)) (*Set, error) {
	if s.data.GetBundle() == nil {
		return s.withCopiesIfNeeded(), nil
	}
	sent, err := openBundle(ctx, s.data, s.blobs)
	if err != nil {
		return nil, err
	}
	here := *s
	isInPlace := sync.OnceValue(func() (is bool) {
		s.at.rights.Try(func() { is = sent.IsInPlace(ctx, time.Time{}) })
		return is
	})
	if s.cells != nil && !isInPlace() {
		here.cells = new(*s.cells)
		here.cells.sent = sent
	}
	switch {
	case !s.isInBundle(), !s.IsSnapshot() && isInPlace():
		here.sent = nil
	case sent.IsWholeFolder() && s.isFiles():
		dir, err := extract(ctx, sent.Index)
		if err != nil {
			return nil, err
		}
		here.at.rights = nil // the copy is the worker's
		here.at.inCopy = func(path string) string { return sent.PathIn(dir, path) }
	default:
		here.sent = sent
	}
	return &here, nil
}

// withCopiesIfNeeded is OnThisNode for the jobs of earlier releases, which have their files in DataSet.copies. One
// original is enough to show a shared file system, on which tasks may have moved or changed the others.
func (s *Set) withCopiesIfNeeded() *Set {
	if !s.isFiles() || len(s.data.GetCopies()) == 0 {
		return s
	}
	here, next := *s, copiedFile{copy: 1}
	for i := range s.index.files.n {
		f := s.index.files.at(i)
		if s.at.check(f) == nil {
			return s
		}
		next.size = f.size
		here.copied = append(here.copied, next)
		if next.offset += f.size; endsCopy(f) {
			next = copiedFile{copy: next.copy + 1}
		}
	}
	return &here
}

// FetchesChunks reports whether reading a record may wait for the coordinator.
func (s *Set) FetchesChunks() bool { return s.sent != nil }

// UsesCopies reports whether the records are files that come from WriteCopy.
func (s *Set) UsesCopies() bool { return s.copied != nil || s.sent != nil && s.isFiles() }

func copyFromBundle(ctx context.Context, sent *bundle.Reader, path string, w io.Writer) error {
	if !sent.HasFile(path) {
		return remote.ErrNotSent
	}
	content, err := sent.Open(ctx, path)
	if err == nil {
		_, err = io.Copy(w, content)
	}
	return err
}

// WriteCopy writes the content of a SentFile. Its number is as for FileToFetch.
func (s *Set) WriteCopy(ctx context.Context, number uint64, w io.Writer) error {
	if s.cells != nil {
		f, _ := s.cells.fileOf(number)
		return copyFromBundle(ctx, s.cells.sent, s.cells.pathOf(f), w)
	}
	if s.sent != nil {
		return copyFromBundle(ctx, s.sent, s.at.path(s.index.files.at(int(number))), w)
	}
	f := s.copied[number]
	if f.copy > len(s.data.GetCopies()) {
		return errIndex
	}
	blob, closeBlob, err := openBlob(ctx, s.blobs, s.data.GetCopies()[f.copy-1])
	if err != nil {
		return err
	}
	defer func() { _ = closeBlob() }() // opened for reading
	_, err = io.CopyN(w, io.NewSectionReader(blob, f.offset, f.size), f.size)
	return err
}
