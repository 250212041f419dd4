// SPDX-License-Identifier: Apache-2.0

package pystack

import (
	"encoding/binary"
	"errors"
	"io"
)

// maxRead is the most bytes of one object.
const maxRead = 1 << 20

var errChanged = errors.New("its stack kept changing while it was read")

// memory reads a 64-bit, little-endian process. After an error all reads give zeros, which ends every chain of pointers.
type memory struct {
	file io.ReaderAt
	err  error
}

// readBytes returns nil after an error.
func (m *memory) readBytes(address, size uint64) []byte {
	if m.err != nil || size > maxRead {
		m.err = errChanged
		return nil
	}
	b := make([]byte, size)
	if _, err := m.file.ReadAt(b, int64(address)); err != nil {
		m.err = errChanged
		return nil
	}
	return b
}

// readNumber reads an unsigned number of at most 8 bytes.
func (m *memory) readNumber(address, size uint64) uint64 {
	var b [8]byte
	copy(b[:], m.readBytes(address, size))
	return binary.LittleEndian.Uint64(b[:])
}

func (m *memory) readWord(address uint64) uint64 { return m.readNumber(address, 8) }
