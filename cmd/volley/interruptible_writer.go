// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// stalledWriteTimeout is how long a write may block once the command is interrupted.
const stalledWriteTimeout = 500 * time.Millisecond

// interruptibleWriter is a standard stream whose reader, such as a pager, cannot keep an interrupted command from
// stopping its tasks. A blocked write cannot be cancelled, so it is left to a goroutine.
type interruptibleWriter struct {
	stream      io.Writer
	interrupted <-chan struct{}

	mu sync.Mutex
	// isBlocked: a write that was given up has not returned. Further ones fail at once.
	isBlocked atomic.Bool
	// gaveUp: output may be missing.
	gaveUp atomic.Bool
}

// makeInterruptible wraps a pipe or a socket. Files do not block, and Ctrl-C releases a terminal.
func makeInterruptible(f *os.File, interrupted <-chan struct{}) io.Writer {
	if info, err := f.Stat(); err != nil || info.Mode()&(os.ModeNamedPipe|os.ModeSocket) == 0 {
		return f
	}
	return &interruptibleWriter{stream: f, interrupted: interrupted}
}

func (w *interruptibleWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isBlocked.Load() {
		return 0, errInterrupted
	}
	w.isBlocked.Store(true)
	var n int
	done, own := make(chan error, 1), bytes.Clone(p)
	go func() {
		var err error
		n, err = w.stream.Write(own)
		w.isBlocked.Store(false)
		done <- err
	}()
	select {
	case err := <-done:
		return n, err
	case <-w.interrupted:
	}
	select {
	case err := <-done:
		return n, err
	case <-time.After(stalledWriteTimeout):
		w.gaveUp.Store(true)
		return 0, errInterrupted
	}
}

// unwrapStream returns the stream itself, for a child process to inherit.
func unwrapStream(w io.Writer) io.Writer {
	if wrapped, ok := w.(*interruptibleWriter); ok {
		return wrapped.stream
	}
	return w
}

// isCutShort reports whether an interrupt has cost the stream some of its output.
func isCutShort(w io.Writer) bool {
	wrapped, ok := w.(*interruptibleWriter)
	return ok && wrapped.gaveUp.Load()
}
