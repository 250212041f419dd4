// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
)

// keptChunks is how many chunks a Reader has in memory: successive records are mostly in the same one.
const keptChunks = 16

// Reader reads single files of a bundle, and gets only the chunks that it needs.
type Reader struct {
	*Index
	source Source

	mu     sync.Mutex
	recent []*keptChunk // the last used one first
}

type keptChunk struct {
	number int
	// turn is held to get content, so that readers share a transfer.
	turn    chan struct{}
	content []byte
}

// NewReader returns a reader of the files of x.
func NewReader(x *Index, source Source) *Reader { return &Reader{Index: x, source: source} }

// Open returns the content of the file with a path of the submitter's machine. It can be read until ctx ends.
func (r *Reader) Open(ctx context.Context, path string) (*io.SectionReader, error) {
	number, ok := r.findFile(r.PathIn(".", path))
	if !ok {
		return nil, errIndex
	}
	return io.NewSectionReader(readerAtFunc(func(p []byte, offset int64) (done int, _ error) {
		for n := findPosition(r.chunkStarts, offset); done < len(p); n++ {
			content, err := r.getChunk(ctx, n)
			if err != nil {
				return done, err
			}
			done += copy(p[done:], content[max(0, offset-r.chunkStarts[n]):])
		}
		return done, nil
	}), r.fileStarts[number], r.files[number].Size), nil
}

func (r *Reader) getChunk(ctx context.Context, number int) (_ []byte, err error) {
	kept := r.keepChunk(number)
	select {
	case kept.turn <- struct{}{}:
		defer func() { <-kept.turn }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if kept.content == nil {
		kept.content, err = fetchChunk(ctx, r.chunks[number], r.source)
	}
	return kept.content, err
}

func (r *Reader) keepChunk(number int) *keptChunk {
	r.mu.Lock()
	defer r.mu.Unlock()
	at := slices.IndexFunc(r.recent, func(c *keptChunk) bool { return c.number == number })
	if at < 0 {
		at = min(len(r.recent), keptChunks-1)
		r.recent = append(r.recent[:at], &keptChunk{number: number, turn: make(chan struct{}, 1)})
	}
	kept := r.recent[at]
	copy(r.recent[1:], r.recent[:at])
	r.recent[0] = kept
	return kept
}

// fetchChunk verifies what it gets.
func fetchChunk(ctx context.Context, c *chunk, source Source) ([]byte, error) {
	content, err := source(ctx, c.Digest)
	if err != nil {
		return nil, err
	}
	if int64(len(content)) != c.Size || !slices.Equal(digestOf(content), c.Digest) {
		return nil, fmt.Errorf("a part of the sent files does not match its digest %x", c.Digest)
	}
	return content, nil
}

type readerAtFunc func(p []byte, offset int64) (int, error)

func (f readerAtFunc) ReadAt(p []byte, offset int64) (int, error) { return f(p, offset) }
