// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"bytes"
	"cmp"
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/data/blobsum"
)

const (
	// FilesDir is the copy of Index.Root in a directory of Extract, and indexName the index beside it.
	FilesDir  = "files"
	indexName = "index"

	// chunksAtOnce is how many chunks are on their way, which hides round trips.
	chunksAtOnce = 16
	// maxNeighbours is how many other extracted bundles are searched for content.
	maxNeighbours = 16
)

// ExtractOptions say where Extract gets chunks and space.
type ExtractOptions struct {
	Source Source
	// BlobDir may have the chunks as files, see blobsum.Copy. They are cheaper than those of Source. Empty: none.
	BlobDir string
	// MakeRoom gets the bytes that are left to write, and AddBytes the size of each finished chunk.
	MakeRoom func(int64) error
	AddBytes func(int64)
}

// Extract makes a copy of a bundle in dir, with read-only files. It fetches only the chunks that are neither
// in dir, from a call that was interrupted, nor in the bundles that were extracted beside it. Unchanged files become
// hard links to those. Nothing is synced.
func Extract(ctx context.Context, x *Index, dir string, o ExtractOptions) error {
	e := extractor{extracted: extracted{x, filepath.Join(dir, FilesDir)}, options: o, neighbours: listExtracted(filepath.Dir(dir), dir)}
	if err := e.layOut(ctx); err != nil {
		return err
	}
	missing := x.Bytes()
	for _, f := range x.files {
		if e.linked[f] {
			missing -= f.Size
		} else if info, err := os.Lstat(pathOf(e.dir, f)); err == nil && !f.Directory {
			missing -= info.Size()
		}
	}
	if err := o.MakeRoom(missing); err != nil {
		return err
	}
	if err := e.writeChunks(ctx); err != nil {
		return err
	}
	return e.finishFiles()
}

// Salvage does nothing unless tasks have changed what Extract has made in dir. Then it links the intact files into
// spare, where Extract finds them after dir is removed.
func Salvage(ctx context.Context, x *Index, dir, spare string) {
	old := extracted{x, filepath.Join(dir, FilesDir)}
	if _, err := os.Stat(dir); err != nil || !slices.ContainsFunc(x.files, old.lacksFile) && x.hasNoOtherFiles(ctx, old.dir) {
		return
	}
	e := extractor{extracted: extracted{x, filepath.Join(spare, FilesDir)}, neighbours: []extracted{old}}
	_ = e.layOut(ctx) // the rest is fetched
}

// extracted is a directory that has, or once had, the files of an index.
type extracted struct {
	*Index
	dir string
}

// listExtracted returns the newest bundles in parent, without the one in the directory except.
func listExtracted(parent, except string) (all []extracted) {
	for _, dir := range listNewestFirst(parent) {
		if dir == except || len(all) == maxNeighbours {
			continue
		}
		if index, err := readIndexFile(filepath.Join(dir, indexName)); err == nil {
			all = append(all, extracted{index, filepath.Join(dir, FilesDir)})
		}
	}
	return all
}

func (e extracted) lacksFile(f *file) bool {
	info, err := os.Lstat(pathOf(e.dir, f))
	return err != nil || !isAsListed(f, info)
}

type extractor struct {
	extracted
	options    ExtractOptions
	neighbours []extracted
	// linked has the files that layOut has taken from neighbours.
	linked map[*file]bool
}

// layOut writes the index, the directories and the hard links.
func (e *extractor) layOut(ctx context.Context) error {
	top := filepath.Dir(e.dir)
	made := map[string]bool{filepath.Dir(top): true}
	if err := cmp.Or(makeDirs(e.dir, made), os.WriteFile(filepath.Join(top, indexName), e.encoded, 0o600)); err != nil {
		return err
	}
	e.linked = map[*file]bool{}
	for n, f := range e.files {
		dir := pathOf(e.dir, f)
		if !f.Directory {
			dir = filepath.Dir(dir)
		}
		if err := cmp.Or(ctx.Err(), makeDirs(dir, made)); err != nil {
			return err
		}
		if f.Size > 0 {
			e.linked[f] = e.linkFile(n)
		}
	}
	return nil
}

// makeDirs makes directories that tasks of other users can read, whatever the umask.
func makeDirs(dir string, made map[string]bool) error {
	if made[dir] {
		return nil
	}
	made[dir] = true
	return cmp.Or(makeDirs(filepath.Dir(dir), made), os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755))
}

func (e *extractor) linkFile(number int) (ok bool) {
	f := e.files[number]
	for _, other := range e.neighbours {
		n, found := other.findFile(string(f.Path))
		if found && other.files[n].ModifiedNs == f.ModifiedNs && bytes.Equal(other.contentKey(n), e.contentKey(number)) && !other.lacksFile(f) {
			os.Remove(pathOf(e.dir, f))
			return os.Link(pathOf(other.dir, f), pathOf(e.dir, f)) == nil
		}
	}
	return false
}

// writeChunks writes the chunks in their order, so that a file that a power cut has damaged is too short.
func (e *extractor) writeChunks(ctx context.Context) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(chunksAtOnce)
	last := make(chan struct{})
	close(last)
	for n := 0; n < len(e.chunks) && running.Err() == nil; n++ {
		turn, written := last, make(chan struct{})
		last = written
		group.Go(func() error {
			content, err := e.getMissingChunk(running, n)
			<-turn
			defer close(written)
			if content != nil {
				err = e.writeChunk(n, content)
			}
			e.options.AddBytes(e.chunks[n].Size)
			return err
		})
	}
	return cmp.Or(group.Wait(), ctx.Err())
}

// getMissingChunk returns nil if the files have the chunk already.
func (e *extractor) getMissingChunk(ctx context.Context, number int) ([]byte, error) {
	isLinked, isWritten := true, true
	for s := range e.spansOf(number) {
		if !e.linked[s.file] {
			info, err := os.Stat(pathOf(e.dir, s.file))
			isLinked, isWritten = false, err == nil && info.Size() > s.offset
			break
		}
	}
	if isLinked {
		return nil, nil
	}
	c := e.chunks[number]
	if isWritten {
		if content, _, err := e.readChunk(e.dir, number, nil, nil); err == nil && bytes.Equal(digestOf(content), c.Digest) {
			return nil, nil
		}
	}
	if e.options.BlobDir != "" {
		content := bytes.NewBuffer(make([]byte, 0, c.Size))
		if err := blobsum.Copy(content, e.options.BlobDir, c.Digest); err == nil && int64(content.Len()) == c.Size {
			return content.Bytes(), nil
		}
	}
	for _, other := range e.neighbours {
		if content, _ := other.ReadBlob(other.dir, c.Digest); int64(len(content)) == c.Size { // else it was changed or evicted
			return content, nil
		}
	}
	return fetchChunk(ctx, c, e.options.Source)
}

func (e *extractor) writeChunk(number int, content []byte) error {
	for s := range e.spansOf(number) {
		if e.linked[s.file] {
			continue
		}
		if err := writeAt(pathOf(e.dir, s.file), content[s.start:s.end], s.offset); err != nil {
			return err
		}
	}
	return nil
}

func writeAt(path string, content []byte, offset int64) error {
	_ = os.Chmod(path, 0o644) // in case an interrupted call has finished it
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(content, offset)
	return cmp.Or(err, f.Close())
}

// finishFiles makes the empty files, and sets modes and times.
func (e *extractor) finishFiles() error {
	for _, f := range e.files {
		if f.Directory || e.linked[f] {
			continue
		}
		path, mode := pathOf(e.dir, f), fs.FileMode(0o444)
		if f.Executable {
			mode = 0o555
		}
		if f.Size == 0 {
			if err := writeAt(path, nil, 0); err != nil {
				return err
			}
		}
		if err := cmp.Or(os.Chmod(path, mode), os.Chtimes(path, time.Time{}, time.Unix(0, f.ModifiedNs))); err != nil {
			return err
		}
	}
	return nil
}
