// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"slices"
	"time"
)

const (
	readBytes = 4 << 10
	// streamEndPatience is how long a stream may stay silent and open after its last event.
	streamEndPatience = 5 * time.Second
)

var errTooLarge = errors.New("the answer is too large to be kept")

// recording copies a response's body to its client and into memory, and holds back its end. It goes on if the client leaves.
type recording struct {
	resp     *http.Response
	client   io.Writer
	maxBytes int
	cancel   func() // ends the reading

	body   []byte
	passed int // how much of body the client has
	// endTimer is set once the last event of a stream has come.
	endTimer *time.Timer
}

// readAll returns nil if body is whole.
func (r *recording) readAll() error {
	for len(r.body) <= r.maxBytes {
		r.body = slices.Grow(r.body, readBytes)
		n, err := r.resp.Body.Read(r.body[len(r.body):cap(r.body)])
		r.body = r.body[:len(r.body)+n]
		hasGoneSilent := r.endTimer != nil && !r.endTimer.Stop()
		if hasGoneSilent || errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		r.passOn(r.findSafeEnd())
	}
	return errTooLarge
}

// findSafeEnd returns how much of body a client can get without taking the answer for complete.
func (r *recording) findSafeEnd() int {
	if !isStream(r.resp) {
		return len(r.body) - 1
	}
	lines := r.body[r.passed:]
	lines = lines[:bytes.LastIndexByte(lines, '\n')+1]
	isAtEnd := int64(len(r.body)) == r.resp.ContentLength || lastEvent.Match(lines)
	if r.endTimer == nil && !isAtEnd {
		return r.passed + len(lines)
	}
	r.endTimer = time.AfterFunc(streamEndPatience, r.cancel)
	return r.passed
}

// passOn gives the client body up to end.
func (r *recording) passOn(end int) {
	if end > r.passed {
		_, _ = r.client.Write(r.body[r.passed:end]) // it may have left
		r.passed = end
	}
}
