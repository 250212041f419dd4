// SPDX-License-Identifier: Apache-2.0

package awsbatch

import "sync"

// The capacities, in bytes, of the buffers that are worth keeping.
const (
	minKeptBuffer = 16 << 10
	maxKeptBuffer = 1 << 20
)

// responseBuffers has responses that were sent. The details of 100 jobs would be half of the garbage of their call.
var responseBuffers sync.Pool // of *[]byte

// newResponseBuffer returns an empty buffer.
func newResponseBuffer() []byte {
	if b, ok := responseBuffers.Get().(*[]byte); ok {
		return (*b)[:0]
	}
	return make([]byte, 0, 2<<10)
}

// reuseResponse takes a response that nobody refers to any more.
func reuseResponse(b []byte) {
	if cap(b) >= minKeptBuffer && cap(b) <= maxKeptBuffer {
		responseBuffers.Put(&b)
	}
}
