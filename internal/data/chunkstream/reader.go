// SPDX-License-Identifier: Apache-2.0

package chunkstream

import (
	"errors"
	"io"
)

// Message is a message with a chunk.
type Message interface{ GetData() []byte }

// Reader reads the chunks of a stream. After an error, or io.EOF, it receives no more.
type Reader struct {
	receive func() (Message, error)
	unread  []byte
	err     error
}

// NewReader returns a reader of first, the chunk of a message that the caller has received itself, and then of the stream.
func NewReader[M Message](first []byte, receive func() (M, error)) *Reader {
	return &Reader{unread: first, receive: func() (Message, error) { return receive() }}
}

// receiveChunk blocks until there is something unread, or the stream has ended.
func (r *Reader) receiveChunk() {
	for len(r.unread) == 0 && r.err == nil {
		var m Message
		if m, r.err = r.receive(); r.err == nil {
			r.unread = m.GetData()
		}
	}
}

// Read implements io.Reader.
func (r *Reader) Read(p []byte) (int, error) {
	r.receiveChunk()
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, r.err
}

// CopyTo writes the rest of the stream to w, a chunk at a time. At most one of the errors is not nil.
func (r *Reader) CopyTo(w io.Writer) (receiveErr, writeErr error) {
	for r.receiveChunk(); r.err == nil; r.receiveChunk() {
		if _, err := w.Write(r.unread); err != nil {
			return nil, err
		}
		r.unread = nil
	}
	if errors.Is(r.err, io.EOF) {
		return nil, nil
	}
	return r.err, nil
}

// NewReadCloser returns a reader of a call's answer. explain translates the errors of the stream, except io.EOF.
// Close calls cancel, also while Read blocks.
func NewReadCloser[M Message](receive func() (M, error), explain func(error) error, cancel func()) io.ReadCloser {
	return readCloser{cancel: cancel, Reader: NewReader(nil, func() (M, error) {
		m, err := receive()
		if err != nil && !errors.Is(err, io.EOF) {
			err = explain(err)
		}
		return m, err
	})}
}

type readCloser struct {
	io.Reader
	cancel func()
}

func (r readCloser) Close() error {
	r.cancel()
	return nil
}
