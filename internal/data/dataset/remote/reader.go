// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
)

const (
	// blockSize is the bytes of one request.
	blockSize = 1 << 20
	// maxReadAhead is how many blocks are requested before a reader that goes straight on needs them.
	maxReadAhead = 8
	// maxBlocks bounds the memory of a reader.
	maxBlocks = 24
)

// ReaderAtCloser is an open object.
type ReaderAtCloser interface {
	io.ReaderAt
	io.Closer
}

// OpenObject returns a reader of o, which works until ctx ends. It makes no request: a read fails with
// ErrChanged or ErrVanished if the object is no longer the one that was listed.
func OpenObject(ctx context.Context, o Object) (ReaderAtCloser, error) {
	if _, _, err := splitURL(o.URL); err != nil {
		return nil, err
	}
	r := &blockReader{client: clientOf(ctx), object: o, last: -2}
	r.ctx, r.cancel = context.WithCancel(ctx)
	return r, nil
}

// blockReader reads an object in blocks, and keeps the latest.
type blockReader struct {
	ctx    context.Context // ReadAt has none
	cancel context.CancelFunc
	client *Client
	object Object

	mu     sync.Mutex
	blocks []*block // the most recently used last
	last   int64    // the number of the block that was read last
	ahead  int64    // in blocks; it grows while the reader goes straight on
}

type block struct {
	number int64
	done   chan struct{} // closed when data or err is set
	data   []byte
	err    error
}

func (r *blockReader) ReadAt(p []byte, offset int64) (n int, err error) {
	if offset < 0 {
		return 0, fmt.Errorf("read %s: negative offset", r.object.URL)
	}
	for n < len(p) {
		at := offset + int64(n)
		if at >= r.object.Size {
			return n, io.EOF
		}
		b := r.use(at / blockSize)
		if <-b.done; b.err != nil {
			r.forget(b)
			return n, b.err
		}
		n += copy(p[n:], b.data[at%blockSize:])
	}
	return n, nil
}

// use returns a block, and requests those that are likely to follow.
func (r *blockReader) use(number int64) *block {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch number {
	case r.last:
		return r.request(number)
	case r.last + 1:
		r.ahead = min(2*r.ahead+1, maxReadAhead)
	default:
		r.ahead = 0
	}
	r.last = number
	b := r.request(number)
	for next := number + 1; next <= number+r.ahead && next*blockSize < r.object.Size; next++ {
		r.request(next)
	}
	return b
}

// request returns a block, which may still be on its way. The caller holds mu.
func (r *blockReader) request(number int64) *block {
	if i := slices.IndexFunc(r.blocks, func(b *block) bool { return b.number == number }); i >= 0 {
		b := r.blocks[i]
		r.blocks = append(slices.Delete(r.blocks, i, i+1), b)
		return b
	}
	if len(r.blocks) == maxBlocks {
		r.blocks = slices.Delete(r.blocks, 0, 1)
	}
	b := &block{number: number, done: make(chan struct{})}
	r.blocks = append(r.blocks, b)
	go func() {
		defer close(b.done)
		offset := number * blockSize
		end := min(offset+blockSize, r.object.Size)
		buf := bytes.NewBuffer(make([]byte, 0, end-offset))
		b.err = copyRange(r.ctx, r.client, r.object, offset, end, buf)
		b.data = buf.Bytes()
	}()
	return b
}

// forget drops a block that has failed, so that the next read tries again.
func (r *blockReader) forget(b *block) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.blocks = slices.DeleteFunc(r.blocks, func(other *block) bool { return other == b })
}

// Close cancels the requests that are on their way.
func (r *blockReader) Close() error {
	r.cancel()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.blocks = nil
	return nil
}
