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
	// streamEndPatience is how long a stream may stay silent and open after its closingEvent.
	streamEndPatience = 5 * time.Second
)

var errTooLarge = errors.New("the answer is too large to be kept")

// recording copies a response's body to its client and into memory, and holds back its end. It goes on if the client leaves.
type recording struct {
	resp     *http.Response
	client   io.Writer
	maxBytes int
	isGet    bool
	cancel   func() // ends the reading

	body     []byte
	passed   int // how much of body the client has
	searched int // how much of it was searched for events
	// isNearEnd is set once a stream has had a lastEvent, and endTimer after its closingEvent.
	isNearEnd bool
	endTimer  *time.Timer
}

// readAll returns nil if body is whole.
func (r *recording) readAll() error {
	for len(r.body) <= r.maxBytes {
		r.body = slices.Grow(r.body, readBytes)
		n, err := r.resp.Body.Read(r.body[len(r.body):cap(r.body)])
		r.body = r.body[:len(r.body)+n]
		hasGoneSilent := false
		if r.endTimer != nil {
			hasGoneSilent = !r.endTimer.Stop()
		}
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
	if r.isGet && int64(len(r.body)) != r.resp.ContentLength { // it may be a feed, whose client waits for each line
		return len(r.body)
	}
	if !isStream(r.resp) {
		return len(r.body) - 1
	}
	lines := r.body[r.searched:]
	lines = lines[:bytes.LastIndexByte(lines, '\n')+1]
	r.searched += len(lines)
	r.isNearEnd = r.isNearEnd || int64(len(r.body)) == r.resp.ContentLength || lastEvent.Match(lines)
	if !r.isNearEnd {
		return r.searched
	}
	if r.endTimer != nil || closingEvent.Match(lines) {
		r.endTimer = time.AfterFunc(streamEndPatience, r.cancel)
	}
	return r.passed
}

// passOn gives the client body up to end.
func (r *recording) passOn(end int) {
	if end > r.passed {
		_, _ = r.client.Write(r.body[r.passed:end]) // it may have left
		r.passed = end
	}
}
