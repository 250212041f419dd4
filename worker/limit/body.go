// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

const (
	// maxBufferedBody is how much of a request's body is kept, to send it again and to
	// estimate what it costs.
	maxBufferedBody = 1 << 20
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

// discardBody closes the body of a response. It reads one that ends soon, so that the connection can be used again.
func discardBody(body io.ReadCloser) {
	defer closeBodyAfter(body, refusalReadTimeout).Stop()
	_, _ = io.CopyN(io.Discard, body, 64<<10)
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

// countJSONCharacters counts the characters of all strings in a valid JSON value. It includes the
// names of members, since an estimate may be a little high, and leaves out data: URLs.
func countJSONCharacters(v []byte) (n int) {
	for len(v) > 0 {
		start := bytes.IndexByte(v, '"')
		if start < 0 {
			return n
		}
		v = v[start+1:]
		end, count := 0, 0
		for ; end < len(v) && v[end] != '"'; end++ {
			if v[end] == '\\' {
				end++
			}
			if end < len(v) && v[end]&0xC0 != 0x80 {
				count++
			}
		}
		if !bytes.HasPrefix(v, []byte("data:")) {
			n += count
		}
		v = v[min(end+1, len(v)):]
	}
	return n
}

// usageTail is how many bytes at the end of a response are searched for its token usage.
const usageTail = 16 << 10

// tailBuffer keeps the end of what is written to it.
type tailBuffer struct{ b []byte }

func (t *tailBuffer) write(p []byte) {
	if len(p) >= usageTail {
		t.b = append(t.b[:0], p[len(p)-usageTail:]...)
		return
	}
	if len(t.b)+len(p) > 2*usageTail {
		t.b = append(t.b[:0], t.b[len(t.b)-usageTail:]...)
	}
	t.b = append(t.b, p...)
}

// tokenUsage is the token usage that a response reports. A stream reports running totals in several
// events.
type tokenUsage struct {
	Total         uint64 `json:"total_tokens"`
	Input         uint64 `json:"input_tokens"`
	CacheCreation uint64 `json:"cache_creation_input_tokens"` // not included in Input
	Cached        uint64 `json:"cache_read_input_tokens"`     // not included in Input
	Output        uint64 `json:"output_tokens"`
	Prompt        uint64 `json:"prompt_tokens"`
	Completion    uint64 `json:"completion_tokens"`
	Google        uint64 `json:"totalTokenCount"` // in usageMetadata
}

// tokens returns the total; 0: none was reported.
func (u *tokenUsage) tokens() uint64 {
	return max(u.Total, u.Google, u.Input+u.CacheCreation+u.Cached+u.Output, u.Prompt+u.Completion)
}

// isComplete reports whether it covers both input and output tokens.
func (u *tokenUsage) isComplete() bool {
	return u.Total > 0 || u.Google > 0 || u.Input > 0 && u.Output > 0 || u.Prompt > 0 && u.Completion > 0
}

// parseUsage reads every "usage" and "usageMetadata" object. These words do not match inside a JSON
// string, where quotes are escaped.
func (t *tailBuffer) parseUsage() (u tokenUsage) {
	for rest := t.b; ; {
		_, after, ok := bytes.Cut(rest, []byte(`"usage`))
		if !ok {
			return u
		}
		rest = after
		if after, ok = bytes.CutPrefix(rest, []byte(`"`)); !ok {
			if after, ok = bytes.CutPrefix(rest, []byte(`Metadata"`)); !ok {
				continue
			}
		}
		rest = after
		value, ok := bytes.CutPrefix(bytes.TrimSpace(rest), []byte(":"))
		var x tokenUsage
		if !ok || json.NewDecoder(bytes.NewReader(value)).Decode(&x) != nil {
			continue
		}
		u = tokenUsage{
			Total: max(u.Total, x.Total), Input: max(u.Input, x.Input), CacheCreation: max(u.CacheCreation, x.CacheCreation), Cached: max(u.Cached, x.Cached),
			Output: max(u.Output, x.Output), Prompt: max(u.Prompt, x.Prompt), Completion: max(u.Completion, x.Completion), Google: max(u.Google, x.Google),
		}
	}
}
