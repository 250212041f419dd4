// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"context"
	"runtime"
	"sync"
)

// maxStreams is how many blocks are transferred at once. One request to S3 moves 50 to 100 MB/s
// whatever the network can do, and machines with more CPUs have more memory and faster networks.
var maxStreams = min(max(8, runtime.NumCPU()), 64)

// backgroundStreams replaces maxStreams for uploads that are not urgent, while the task computes: each
// stream takes up to one CPU.
var backgroundStreams = max(1, maxStreams/8)

// bufferPool has buffers for one block each. All tasks of a worker share them: buffers for each task
// would be gigabytes on a large machine.
type bufferPool struct {
	inUse chan struct{} // has one element for each buffer that is in use

	mu   sync.Mutex
	idle [][]byte
}

func newBufferPool() *bufferPool { return &bufferPool{inUse: make(chan struct{}, maxStreams)} }

// withBuffer waits for a free buffer and calls f with n bytes of it.
func (b *bufferPool) withBuffer(ctx context.Context, n int64, f func([]byte) error) error {
	select {
	case b.inUse <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	buffer := b.pop()
	if int64(cap(buffer)) < n {
		buffer = make([]byte, n, min(2*n, blockSize))
	}
	defer func() {
		b.push(buffer)
		<-b.inUse
	}()
	return f(buffer[:n])
}

// pop returns the buffer that was used last, whose pages are resident; nil: there is none.
func (b *bufferPool) pop() []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := len(b.idle)
	if n == 0 {
		return nil
	}
	buffer := b.idle[n-1]
	b.idle = b.idle[:n-1]
	return buffer
}

// push returns a buffer to the pool. The last user frees all but one, since tasks that compute for
// hours have better use for the memory.
func (b *bufferPool) push(buffer []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.idle = append(b.idle, buffer)
	if len(b.inUse) == 1 {
		clear(b.idle[:len(b.idle)-1])
		b.idle = append(b.idle[:0], buffer)
	}
}
