// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/environment"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// MaxBlobBytes bounds an index, also after its decompression. Chunks are smaller.
const MaxBlobBytes = 256 << 20

var errIndex = errors.New("the list of the sent files is damaged")

type (
	file  = volleyv1.BundleIndex_File
	chunk = volleyv1.BundleIndex_Chunk
)

// Source returns the content of a blob, which the caller does not change.
type Source func(ctx context.Context, digest []byte) ([]byte, error)

// Index lists the files of a bundle, and the chunks that have their content. It is immutable.
type Index struct {
	// Root is the directory of the files on the submitter's machine.
	Root string

	isWholeFolder bool
	files         []*file
	chunks        []*chunk
	// checksums has Blob.Checksum for each chunk.
	checksums []*uint32
	// fileStarts and chunkStarts are offsets in the content of all files. Both end with its size.
	fileStarts, chunkStarts []int64
	// chunkNumbers returns the numbers of chunks by their digests.
	chunkNumbers    func() map[string]int
	encoded, digest []byte
}

func newIndex(m *volleyv1.BundleIndex) *Index {
	x := &Index{Root: string(m.Root), isWholeFolder: m.WholeFolder, files: m.Files, chunks: m.Chunks, fileStarts: startsOf(m.Files), chunkStarts: startsOf(m.Chunks)}
	x.checksums = make([]*uint32, len(m.Chunks))
	x.chunkNumbers = sync.OnceValue(func() map[string]int {
		numbers := map[string]int{}
		for n, c := range x.chunks {
			numbers[string(c.Digest)] = n
		}
		return numbers
	})
	return x
}

func startsOf[T interface{ GetSize() int64 }](list []T) []int64 {
	starts := make([]int64, len(list)+1)
	for n, element := range list {
		starts[n+1] = starts[n] + element.GetSize()
	}
	return starts
}

// findPosition returns the number of the file or chunk that has the byte at an offset.
func findPosition(starts []int64, offset int64) int {
	return sort.Search(len(starts), func(n int) bool { return starts[n] > offset }) - 1
}

func digestOf(content []byte) []byte {
	sum := sha256.Sum256(content)
	return sum[:]
}

func encodeIndex(m *volleyv1.BundleIndex) ([]byte, error) {
	plain, err := proto.Marshal(m)
	if err != nil {
		return nil, err
	}
	if len(plain) > MaxBlobBytes {
		return nil, fmt.Errorf("the list of its %d files takes more than %d MiB", len(m.Files), MaxBlobBytes>>20)
	}
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	return encoder.EncodeAll(plain, nil), nil
}

// LoadIndex reads and checks the index of a bundle.
func LoadIndex(ctx context.Context, b *volleyv1.Bundle, source Source) (*Index, error) {
	encoded, err := source(ctx, b.GetIndex())
	if err != nil {
		return nil, err
	}
	return parseIndex(encoded)
}

func readIndexFile(path string) (*Index, error) {
	encoded, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return parseIndex(encoded)
}

func parseIndex(encoded []byte) (*Index, error) {
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(MaxBlobBytes))
	if err != nil {
		return nil, err
	}
	defer decoder.Close()
	m := &volleyv1.BundleIndex{}
	plain, err := decoder.DecodeAll(encoded, nil)
	if err != nil || countFields(plain) > maxFiles+maxChunks+2 || proto.Unmarshal(plain, m) != nil {
		return nil, errIndex
	}
	x := newIndex(m)
	x.encoded, x.digest = encoded, digestOf(encoded)
	for n, f := range x.files {
		name := string(f.Path)
		if !filepath.IsLocal(name) || filepath.Clean(name) != name || f.Size < 0 || f.Size > maxBytes || n > 0 && bytes.Compare(x.files[n-1].Path, f.Path) >= 0 {
			return nil, errIndex
		}
	}
	isBad := func(c *chunk) bool { return len(c.Digest) != sha256.Size || c.Size <= 0 || c.Size > MaxChunkBytes }
	if slices.ContainsFunc(x.chunks, isBad) || x.Bytes() != x.chunkStarts[len(x.chunks)] || !filepath.IsAbs(x.Root) {
		return nil, errIndex
	}
	return x, nil
}

// countFields tells the memory that a message would take: two bytes are enough for an element of a list.
func countFields(message []byte) (count int) {
	for ; ; count++ {
		_, _, length := protowire.ConsumeField(message)
		if length < 0 {
			return count
		}
		message = message[length:]
	}
}

// Bytes returns the size of all files.
func (x *Index) Bytes() int64 { return x.fileStarts[len(x.files)] }

// IsWholeFolder returns Options.WholeFolder.
func (x *Index) IsWholeFolder() bool { return x.isWholeFolder }

// Bundle returns what a job says about these files.
func (x *Index) Bundle() *volleyv1.Bundle {
	b := &volleyv1.Bundle{Index: x.digest}
	for n, c := range x.chunks {
		if x.chunkNumbers()[string(c.Digest)] == n {
			b.Chunks = append(b.Chunks, c.Digest)
		}
	}
	return b
}

// BlobBytes returns the size of a chunk or of the index.
func (x *Index) BlobBytes(digest []byte) int64 {
	if n, ok := x.chunkNumbers()[string(digest)]; ok {
		return x.chunks[n].Size
	}
	return int64(len(x.encoded))
}

// PathIn returns where a path of the submitter's machine is in dir, which has a copy of Root.
func (x *Index) PathIn(dir, path string) string {
	return filepath.Join(dir, filepath.Clean("/"+strings.TrimPrefix(filepath.Clean(path), x.Root)))
}

// findFile returns the number of the file with a path that is relative to Root.
func (x *Index) findFile(name string) (int, bool) {
	return slices.BinarySearchFunc(x.files, []byte(name), func(f *file, name []byte) int { return bytes.Compare(f.Path, name) })
}

// HasFile reports whether the bundle has the file at an absolute path.
func (x *Index) HasFile(path string) bool {
	_, ok := x.findFile(x.PathIn(".", path))
	return ok
}

// IsExecutable reports whether the bundle has a program at an absolute path.
func (x *Index) IsExecutable(path string) bool {
	n, ok := x.findFile(x.PathIn(".", path))
	return ok && x.files[n].Executable
}

// HasVersion reports whether the bundle has the file at an absolute path with that size and modification time.
func (x *Index) HasVersion(path string, size, modifiedMS int64) bool {
	n, ok := x.findFile(x.PathIn(".", path))
	return ok && x.files[n].Size == size && time.Unix(0, x.files[n].ModifiedNs).UnixMilli() == modifiedMS
}

// span is the part of a chunk that belongs to one file: its bytes from start to end are at offset in the file.
type span struct {
	*file
	offset, start, end int64
}

func (x *Index) spansOf(chunkNumber int) iter.Seq[span] {
	return func(yield func(span) bool) {
		first, last := x.chunkStarts[chunkNumber], x.chunkStarts[chunkNumber+1]
		for n := findPosition(x.fileStarts, first); x.fileStarts[n] < last; n++ {
			start, end := max(first, x.fileStarts[n]), min(last, x.fileStarts[n+1])
			if start < end && !yield(span{x.files[n], start - x.fileStarts[n], start - first, end - first}) {
				return
			}
		}
	}
}

// contentKey is equal for files of two bundles only if they have the same content.
func (x *Index) contentKey(fileNumber int) []byte {
	start, end := x.fileStarts[fileNumber], x.fileStarts[fileNumber+1]
	n := findPosition(x.chunkStarts, start)
	key := fmt.Appendf(nil, "%d %d %t ", start-x.chunkStarts[n], end-start, x.files[fileNumber].Executable)
	for ; x.chunkStarts[n] < end; n++ {
		key = append(key, x.chunks[n].Digest...)
	}
	return key
}

// readChunk reads a chunk from the files below dir, into buf if that has room. touched is a file whose size or times
// are not as listed, or empty.
// beforeRead, unless it is nil, gets each of its files.
func (x *Index) readChunk(dir string, number int, buf []byte, beforeRead func(*os.File)) (content []byte, touched string, _ error) {
	for s := range x.spansOf(number) {
		f, err := os.OpenFile(pathOf(dir, s.file), os.O_RDONLY|syscall.O_NONBLOCK, 0) // a named pipe may be in its place
		if err != nil {
			return nil, "", err
		}
		if content == nil {
			content = slices.Grow(buf[:0], int(x.chunks[number].Size))[:x.chunks[number].Size]
		}
		if beforeRead != nil {
			beforeRead(f)
		}
		_, err = f.ReadAt(content[s.start:s.end], s.offset)
		info, statErr := f.Stat()
		f.Close()
		if errors.Is(err, io.EOF) {
			err = fmt.Errorf("%s has become shorter", f.Name())
		}
		if err := cmp.Or(err, statErr); err != nil {
			return nil, "", err
		}
		if !isAsListed(s.file, info) || changeTime(info) != s.ChangedNs {
			touched = f.Name()
		}
	}
	return content, touched, nil
}

// ReadBlob returns the index, or a chunk from the files below dir. It returns nil for a blob of another bundle.
func (x *Index) ReadBlob(dir string, digest []byte) ([]byte, error) {
	if bytes.Equal(digest, x.digest) {
		return x.encoded, nil
	}
	n, ok := x.chunkNumbers()[string(digest)]
	if !ok {
		return nil, nil
	}
	return x.readUnchangedChunk(dir, n, nil)
}

// readUnchangedChunk is readChunk, but fails if the files have other content by now.
func (x *Index) readUnchangedChunk(dir string, number int, buf []byte) ([]byte, error) {
	content, touched, err := x.readChunk(dir, number, buf, nil)
	mayDiffer := touched != "" || dir != x.Root
	if err == nil && mayDiffer && !bytes.Equal(digestOf(content), x.chunks[number].Digest) {
		return nil, fmt.Errorf("%s has changed since the submit", touched)
	}
	return content, err
}

// Blob is a chunk or the index, for the sender of a bundle.
type Blob struct {
	Digest []byte
	Size   int64 // in bytes
	// Checksum is of the bytes that gave Digest, see package blobsum. Nil: the digest was remembered.
	Checksum *uint32
	// Read returns the content from the original files, in buf if that has room.
	Read func(buf []byte) ([]byte, error)
}

// Blobs returns the chunks, among which equal ones repeat, and then the index.
func (x *Index) Blobs() (blobs []Blob) {
	for n := range x.chunks {
		blobs = append(blobs, x.chunkBlob(n))
	}
	readIndex := func(buf []byte) ([]byte, error) { return append(buf[:0], x.encoded...), nil }
	return append(blobs, Blob{Digest: x.digest, Size: int64(len(x.encoded)), Read: readIndex})
}

func (x *Index) chunkBlob(number int) Blob {
	return Blob{
		Digest: x.chunks[number].Digest, Size: x.chunks[number].Size, Checksum: x.checksums[number],
		Read: func(buf []byte) ([]byte, error) { return x.readUnchangedChunk(x.Root, number, buf) },
	}
}

// IsInPlace reports whether this machine has the files at Root: an exact copy, or the very same files on a shared
// file system, where tasks may have changed some since. So may the jobs that have run after writtenAfter, unless that is zero.
func (x *Index) IsInPlace(ctx context.Context, writtenAfter time.Time) bool {
	if _, err := os.Stat(x.Root); err != nil {
		return false
	}
	isShared, isExact := false, true
	for _, f := range x.files {
		path := pathOf(x.Root, f)
		info, err := os.Stat(path)
		if err == nil && isAsListed(f, info) {
			isShared = isShared || changeTime(info) == f.ChangedNs // no copy keeps that time
			continue
		}
		isExact = false
		isShared = isShared || err == nil && !writtenAfter.IsZero() && changeTime(info) > writtenAfter.UnixNano()
		for err != nil && path != "/" { // a removal changes the directory
			path = filepath.Dir(path)
			info, err = os.Stat(path)
		}
		if err != nil || changeTime(info) < f.ChangedNs { // an old snapshot of the disk
			return false
		}
	}
	return isShared || isExact && (!x.isWholeFolder || x.hasNoOtherFiles(ctx, x.Root))
}

func (x *Index) hasNoOtherFiles(ctx context.Context, dir string) bool {
	hasOthers := false
	_, err := ListFolder(ctx, dir, func(name string, isDir bool) bool {
		_, isListed := x.findFile(name)
		hasOthers = hasOthers || !isListed && !isDir
		return hasOthers
	})
	return err == nil && !hasOthers
}

func pathOf(dir string, f *file) string { return filepath.Join(dir, string(f.Path)) }

func isAsListed(f *file, info fs.FileInfo) bool {
	return f.Directory && info.IsDir() || info.Mode().IsRegular() && info.Size() == f.Size && info.ModTime().UnixNano() == f.ModifiedNs
}

// changeTime returns the ctime of a file in Unix nanoseconds.
func changeTime(info fs.FileInfo) int64 {
	_, changed := environment.FileTimes(info)
	return changed.UnixNano()
}
