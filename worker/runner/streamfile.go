// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// maxTail is how much of the end of an oversized stream is kept, since the last lines usually explain a
// failure.
const maxTail = 256 << 10

// streamFile writes an output stream to its file, keeping only head and tail of an oversized one.
type streamFile struct {
	fd       int
	limit    int64 // of the stream; 0: none
	headLeft int64 // bytes of the beginning that may still be written, when there is a limit
	// tail is a ring buffer of the latest bytes beyond the head. Once it is full, tailStart is its
	// oldest byte.
	tail      []byte
	tailStart int
	dropped   int64
	// lost are bytes that the file did not take.
	lost int64
	err  error
	// touchedAt is when touchFile last did so.
	touchedAt time.Time
}

func (f *streamFile) begin(fd int, limit int64) {
	*f = streamFile{fd: fd, limit: limit, headLeft: limit - tailSize(limit), tail: f.tail[:0]}
}

func tailSize(limit int64) int64 { return min(maxTail, limit/4) }

func (f *streamFile) write(b []byte) {
	if f.limit == 0 {
		f.writeFile(b)
		return
	}
	n := min(int64(len(b)), f.headLeft)
	f.writeFile(b[:n])
	f.headLeft -= n
	b = b[n:]
	if len(b) > 0 {
		f.touchFile()
	}
	size := int(tailSize(f.limit))
	if n := min(len(b), size-len(f.tail)); n > 0 {
		f.tail = append(f.tail, b[:n]...)
		b = b[n:]
	}
	if len(b) == 0 {
		return
	}
	if f.dropped == 0 {
		f.writeNotice("\n[volley: the output is longer than %d bytes. What follows is left out, but for its end]\n", f.limit)
	}
	f.dropped += int64(len(b))
	if len(b) > size {
		b = b[len(b)-size:]
	}
	for len(b) > 0 {
		n := copy(f.tail[f.tailStart:], b)
		f.tailStart = (f.tailStart + n) % size
		b = b[n:]
	}
}

// touchFile shows the task's clock of progress that output has come, although the file does not grow.
func (f *streamFile) touchFile() {
	if time.Since(f.touchedAt) >= time.Second/4 {
		f.touchedAt = time.Now()
		_ = unix.Futimes(f.fd, nil) // the task must not fail for it
	}
}

func (f *streamFile) writeNotice(format string, args ...any) {
	f.writeFile(fmt.Appendf(nil, format, args...))
}

// writeFile appends to the file. On an error such as a full disk the bytes are dropped, so that the
// task does not block.
func (f *streamFile) writeFile(b []byte) {
	for len(b) > 0 {
		n, err := unix.Write(f.fd, b)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			f.lost += int64(len(b))
			f.err = err
			f.touchFile()
			return
		}
		b = b[n:]
	}
}

// end writes the end of a stream that was too long, and says what was lost.
func (f *streamFile) end() (lost int64, why error) {
	if f.dropped > 0 {
		f.writeNotice("[volley: %d bytes are left out here]\n", f.dropped)
	}
	f.writeFile(f.tail[f.tailStart:])
	f.writeFile(f.tail[:f.tailStart])
	if cap(f.tail) > 0 {
		f.tail = nil // few tasks need it
	}
	return f.lost, f.err
}
