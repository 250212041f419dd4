// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

const (
	// maxBufferedBody is how much of a request's body is kept, to send it again and to
	// estimate what it costs. That is enough for several photos.
	maxBufferedBody = 32 << 20
)

// requestBody is the body of a request, buffered as far as maxBufferedBody allows.
type requestBody struct {
	buffered []byte
	rest     io.ReadCloser // the unread remainder; nil: all is buffered
	none     bool
}

// readBody reads up to maxBufferedBody of it. A body that is known to be longer is not touched.
func readBody(req *http.Request) (*requestBody, error) {
	switch {
	case req.Body == nil || req.Body == http.NoBody:
		return &requestBody{none: true}, nil
	case req.ContentLength > maxBufferedBody:
		return &requestBody{rest: req.Body}, nil
	}
	buf := bytes.NewBuffer(make([]byte, 0, max(req.ContentLength, 0)+bytes.MinRead))
	n, err := io.CopyN(buf, req.Body, maxBufferedBody+1)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, &requestError{fmt.Errorf("body: %w", err)}
	}
	b := &requestBody{buffered: buf.Bytes()}
	if n > maxBufferedBody {
		b.rest = req.Body
	}
	return b, nil
}

func (b *requestBody) canResend() bool { return b.rest == nil }

// attachTo puts the body into a request.
func (b *requestBody) attachTo(req *http.Request) {
	switch {
	case b.none:
	case b.rest != nil:
		req.Body = readCloser{io.MultiReader(bytes.NewReader(b.buffered), b.rest), b.rest}
	default:
		// GetBody lets the transport retry on a connection that turns out to be closed.
		req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.buffered)), nil }
		req.Body, _ = req.GetBody()
		req.ContentLength, req.TransferEncoding = int64(len(b.buffered)), nil
		if len(b.buffered) == 0 {
			req.Body = http.NoBody
		}
	}
}

type readCloser struct {
	io.Reader
	io.Closer
}

// closeBodyAfter ends the reading of a response's body after a time, unless the timer is stopped.
func closeBodyAfter(body io.Closer, wait time.Duration) *time.Timer {
	return time.AfterFunc(wait, func() { _ = body.Close() })
}

// maxRetriedBytes is how much is read of a response that is followed by another try.
const maxRetriedBytes = 64 << 10

// detachResponse moves the body of a response into memory, which frees its connection and its permit. A body that is
// long, slow or broken is left out. resp may be nil.
func detachResponse(resp *http.Response) *http.Response {
	if resp == nil {
		return nil
	}
	defer closeBodyAfter(resp.Body, refusalReadTimeout).Stop()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxRetriedBytes))
	_ = resp.Body.Close()
	if err != nil || len(text) == maxRetriedBytes {
		text = nil
		resp.ContentLength = 0
		resp.Header.Del("Content-Length")
		resp.Header.Del("Content-Encoding")
	}
	resp.Body = io.NopCloser(bytes.NewReader(text))
	return resp
}

// discardBody closes the body of a response. It reads one that ends soon, so that the connection can be used again.
func discardBody(body io.ReadCloser) {
	defer closeBodyAfter(body, refusalReadTimeout).Stop()
	_, _ = io.CopyN(io.Discard, body, maxRetriedBytes)
	_ = body.Close()
}

// bodyPeeker reads the body of a response without consuming it.
type bodyPeeker struct {
	body io.Reader
	seen *bytes.Buffer // what the response's body repeats; nil: nothing any more
}

// peekBody returns a reader for use before resp.Body is read. That meets any error again, since the bodies of
// net/http keep theirs.
func peekBody(resp *http.Response) *bodyPeeker {
	p := &bodyPeeker{resp.Body, new(bytes.Buffer)}
	resp.Body = readCloser{io.MultiReader(p.seen, resp.Body), resp.Body}
	return p
}

func (p *bodyPeeker) Read(b []byte) (int, error) {
	if p.seen == nil {
		return p.body.Read(b)
	}
	if p.seen.Len() > maxPageBytes {
		return 0, bytes.ErrTooLarge
	}
	return io.TeeReader(p.body, p.seen).Read(b)
}
