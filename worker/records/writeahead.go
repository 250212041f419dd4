// SPDX-License-Identifier: Apache-2.0

package records

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"
)

// frameKind says what the payload of a frame of a write-ahead file is.
type frameKind byte

const (
	frameTask       frameKind = iota + 1 // a Task as JSON; the first frame
	frameReport                          // a RecordReport
	frameProposal                        // an entry of package rows, with an offset for its record
	frameSettled                         // empty: the proposals before it are confirmed or rejected
	frameProcess                         // a Process as JSON, before it starts
	frameSocketRow                       // a row that the process wrote to its socket
	frameProcessEnd                      // empty: the rows of the process are in earlier frames
	frameResult                          // empty: a process has reported a result of its own
)

const (
	// frameHead is the size of what precedes a payload: its length and CRC-32C, little endian, and its kind.
	frameHead = 9
	// maxFrame limits a payload that is read, in bytes, against a damaged length.
	maxFrame = 256 << 20
	// maxBuffered is the size, in bytes, at which frames are written unasked.
	maxBuffered = 1 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// writeAhead is a file of frames that is created by its first write.
type writeAhead struct {
	path    string
	file    *os.File // nil: not created
	written int64    // bytes in file
	buf     []byte   // the frames after them
}

// size is the position of the next frame.
func (w *writeAhead) size() int64 { return w.written + int64(len(w.buf)) }

// add appends a frame to the buffer.
func (w *writeAhead) add(kind frameKind, payload []byte) {
	w.buf = binary.LittleEndian.AppendUint32(w.buf, uint32(len(payload)))
	w.buf = binary.LittleEndian.AppendUint32(w.buf, crc32.Checksum(payload, castagnoli))
	w.buf = append(append(w.buf, byte(kind)), payload...)
	if len(w.buf) >= maxBuffered {
		_ = w.flush() // the next flush tries again
	}
}

// flush writes the buffer. After an error the buffer keeps its frames.
func (w *writeAhead) flush() (err error) {
	if len(w.buf) == 0 {
		return nil
	}
	if w.file == nil {
		w.file, err = os.OpenFile(w.path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	}
	if err == nil {
		_, err = w.file.WriteAt(w.buf, w.written)
	}
	if err != nil {
		return fmt.Errorf("write rows ahead: %w", err)
	}
	w.written, w.buf = w.size(), w.buf[:0]
	return nil
}

// snapshot returns the frames from a position on. Frames may be added while it is read.
func (w *writeAhead) snapshot(from int64) io.Reader {
	buffered := bytes.NewReader(slices.Clone(w.buf[max(0, from-w.written):]))
	if from >= w.written {
		return buffered
	}
	return io.MultiReader(io.NewSectionReader(w.file, from, w.written-from), buffered)
}

func (w *writeAhead) close() {
	if w.file != nil {
		_ = w.file.Close() // the writes have reported their errors
	}
}

// readFrames calls visit for each frame up to the first that is torn, and returns their size. The payload
// is valid during the call.
func readFrames(r io.Reader, visit func(kind frameKind, payload []byte, position int64)) (size int64, err error) {
	in := bufio.NewReader(r)
	var head [frameHead]byte
	var payload []byte
	for err == nil {
		if _, err = io.ReadFull(in, head[:]); err != nil {
			break
		}
		n := int(binary.LittleEndian.Uint32(head[:]))
		if n > maxFrame || head[8] == 0 {
			break
		}
		payload = slices.Grow(payload[:0], n)[:n]
		if _, err = io.ReadFull(in, payload); err != nil || crc32.Checksum(payload, castagnoli) != binary.LittleEndian.Uint32(head[4:]) {
			break
		}
		visit(frameKind(head[8]), payload, size)
		size += frameHead + int64(n)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = nil
	}
	return size, err
}
