// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/data/blobsum"
	"github.com/volley-batch/volley/internal/sys/filewriters"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// defaultPieceBytes is the size of the chunks of a large file. After a change, all users send their data again.
	defaultPieceBytes = 4 << 20
	MaxChunkBytes     = 2 * defaultPieceBytes

	// The limits of a bundle keep its digests within a job's message, and its index in memory.
	maxBytes  = 1 << 40
	maxFiles  = 2_000_000
	maxChunks = 4 * maxBytes / defaultPieceBytes
)

var errTooLarge = fmt.Errorf("it has more than %d TiB or %d files", maxBytes>>40, maxFiles)

// Options configure Cut.
type Options struct {
	// WholeFolder says that tasks see the folder, so a node's copy must have no further files.
	WholeFolder bool
	// PieceBytes makes the chunks of large files smaller than 4 MiB, for readers that need only parts of them.
	PieceBytes int64
	// CacheDir remembers digests, so that unchanged files are not read again. Empty: they are.
	CacheDir string
	// Reread reads the files although their digests are remembered, and replaces those.
	Reread bool
	// OnProgress, if set, gets the bytes that were read and that have to be. Calls may be concurrent.
	OnProgress func(done, total int64)
	// OnHashed, if set, gets each chunk that was read, so that it can be sent while others are. Calls may be concurrent.
	OnHashed func(Blob)
}

// Cut returns the index of the files and directories among some clean paths below root.
func Cut(ctx context.Context, root string, paths []string, o Options) (*Index, error) {
	if len(paths) > maxFiles {
		return nil, errTooLarge
	}
	m, total := &volleyv1.BundleIndex{Root: []byte(root), WholeFolder: o.WholeFolder}, int64(0)
	for _, path := range slices.Compact(slices.Sorted(slices.Values(paths))) {
		name := []byte(strings.TrimPrefix(path[len(root):], "/"))
		switch info, err := os.Stat(path); {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err != nil: // a broken link
		case info.IsDir():
			m.Files = append(m.Files, &file{Path: name, Directory: true})
		case info.Mode().IsRegular():
			m.Files = append(m.Files, &file{Path: name, Size: info.Size(), Executable: info.Mode()&0o111 != 0, ModifiedNs: info.ModTime().UnixNano(), ChangedNs: changeTime(info)})
			total += info.Size()
		}
		if total > maxBytes {
			return nil, errTooLarge
		}
	}
	m.Chunks = planChunks(m.Files, cmp.Or(o.PieceBytes, defaultPieceBytes))
	x := newIndex(m)
	if err := hashChunks(ctx, x, o); err != nil {
		return nil, err
	}
	encoded, err := encodeIndex(m)
	x.encoded, x.digest = encoded, digestOf(encoded)
	return x, err
}

// planChunks returns chunks without their digests.
func planChunks(files []*file, pieceBytes int64) (chunks []*chunk) {
	mean, isOpen := meanPackBytes(files), false
	for _, f := range files {
		switch {
		case f.Size == 0:
			continue
		case isOpen && f.Size < mean && chunks[len(chunks)-1].Size+f.Size <= MaxChunkBytes:
			chunks[len(chunks)-1].Size += f.Size
		default:
			for left := f.Size; left > 0; left -= pieceBytes {
				chunks = append(chunks, &chunk{Size: min(left, pieceBytes)})
			}
		}
		// A file ends its chunk with a probability of size/mean, whatever comes before it.
		isOpen = int64(binary.LittleEndian.Uint32(digestOf(f.Path)))%mean >= f.Size
	}
	return chunks
}

// meanPackBytes returns the mean size of the chunks that small files share. Small chunks spare a node the files of
// other nodes' tasks, but the job lists each one. The steps are few, since the small files travel again after one.
func meanPackBytes(files []*file) int64 {
	total := int64(0)
	for _, f := range files {
		if f.Size < defaultPieceBytes {
			total += f.Size
		}
	}
	switch {
	case total <= 128<<20:
		return 64 << 10
	case total <= 16<<30:
		return 512 << 10
	}
	return defaultPieceBytes
}

// hashChunks gives the chunks their digests.
func hashChunks(ctx context.Context, x *Index, o Options) error {
	cache := openDigestCache(o.CacheDir, x)
	defer cache.save() // also after an interrupt
	unknown, total := make(chan int, len(x.chunks)), int64(0)
	for n, c := range x.chunks {
		if o.Reread {
			cache.forget(n)
		}
		c.Digest = cache.get(n)
		if c.Digest == nil {
			unknown <- n
			total += c.Size
		}
	}
	close(unknown)
	var done atomic.Int64
	readers, ctx := errgroup.WithContext(ctx)
	for range min(runtime.GOMAXPROCS(0), 8) {
		readers.Go(func() error {
			var buf []byte
			for n := range unknown {
				begun := time.Now()
				hasWriter := false
				content, touched, err := x.readChunk(x.Root, n, buf, func(f *os.File) { hasWriter = filewriters.Exist(f) || hasWriter })
				if err := cmp.Or(ctx.Err(), err); err != nil {
					return err
				}
				if touched != "" {
					return fmt.Errorf("%s changed while it was read", touched)
				}
				x.chunks[n].Digest, buf = digestOf(content), content
				x.checksums[n] = new(blobsum.Of(content))
				if !hasWriter {
					cache.put(n, begun)
				}
				if o.OnHashed != nil {
					o.OnHashed(x.chunkBlob(n))
				}
				if o.OnProgress != nil {
					o.OnProgress(done.Add(x.chunks[n].Size), total)
				}
			}
			return nil
		})
	}
	return readers.Wait()
}
