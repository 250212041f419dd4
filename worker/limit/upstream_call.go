// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// upstreamCall is a request on its way, and its permit.
type upstreamCall struct {
	route  *route
	wants  Request
	cost   *requestCost // nil: of a connection
	ctx    context.Context
	cancel context.CancelCauseFunc
	permit Permit
	used   bool
	begun  time.Time // when it was sent
	err    error     // why it could not be
}

// takePermit waits for a permit. A request under no limit gets noPermit.
func (c *upstreamCall) takePermit() (Permit, error) {
	if c.route.limit == "" {
		return noPermit{}, nil
	}
	p, err := c.route.who.takePermit(c.ctx, c.wants)
	if e, ok := errors.AsType[*RefusedError](err); ok && e.MaxGuess > 0 && c.wants.Guessed {
		// The limit allows less than was guessed: as much as it does is guess enough.
		c.cost.capTokens(e.MaxGuess)
		c.wants.Limits[0].Costs = c.cost.costs
		return c.route.who.takePermit(c.ctx, c.wants)
	}
	return p, err
}

// noPermit is a permit where none is needed.
type noPermit struct{}

func (noPermit) Use() error            { return nil }
func (noPermit) Tokens() []uint64      { return nil }
func (noPermit) Lost() <-chan struct{} { return nil }
func (noPermit) Release()              {}

// gotConn uses the permit. The transport calls it for each connection on which it is
// about to write the request, and writes when it returns. Where there is no permit after
// all, what keeps it from writing is the end of the context on a connection of HTTP/2,
// and that of the connection on others.
func (c *upstreamCall) gotConn(info httptrace.GotConnInfo) {
	if c.err = c.usePermit(); c.err == nil {
		return
	}
	c.cancel(c.err)
	if t, ok := info.Conn.(*tls.Conn); !ok || t.ConnectionState().NegotiatedProtocol != "h2" {
		_ = info.Conn.Close()
	}
}

// usePermit uses the permit, or takes another if it has expired or was used before.
func (c *upstreamCall) usePermit() error {
	again := c.used // the connection was a dead one, and the request may have been read
	c.used = true
	for {
		if !again {
			err := c.permit.Use()
			if err == nil {
				c.begun = time.Now()
				if lost := c.permit.Lost(); lost != nil {
					go c.cancelWhenLost(lost)
				}
				return nil
			}
			if !errors.Is(err, ErrLate) {
				return err
			}
		}
		again = false
		c.permit.Release()
		p, err := c.takePermit()
		if err != nil {
			return err
		}
		c.permit = p
	}
}

// errLost ends a request whose slot somebody else may have by now.
var errLost = errors.New("the slot of this request was lost: the worker could not renew it")

func (c *upstreamCall) cancelWhenLost(lost <-chan struct{}) {
	select {
	case <-lost:
		c.cancel(errLost)
	case <-c.ctx.Done():
	}
}

func (c *upstreamCall) end() {
	c.cancel(nil)
	c.permit.Release()
}

// wrapResponseBody holds the permit until the body is closed, and reads from the body what the request
// has cost.
func (c *upstreamCall) wrapResponseBody(resp *http.Response) {
	if rw, ok := resp.Body.(io.ReadWriteCloser); ok && resp.StatusCode == http.StatusSwitchingProtocols {
		resp.Body = &upgradedConn{rw, c}
		return
	}
	if resp.StatusCode >= http.StatusBadRequest {
		c.reportUnused(false) // who refuses or fails asks for no money
		resp.Body = &responseBody{ReadCloser: resp.Body, call: c}
		return
	}
	kind := resp.Header.Get("Content-Type")
	f := &responseBody{ReadCloser: resp.Body, call: c, stream: strings.HasPrefix(kind, "text/event-stream")}
	if resp.Header.Get("Content-Encoding") == "" && (strings.Contains(kind, "json") || f.stream) {
		f.tail = &tailBuffer{}
	}
	resp.Body = f
}

// upgradedConn is a connection that is not of HTTP any more.
type upgradedConn struct {
	io.ReadWriteCloser
	call *upstreamCall
}

func (u *upgradedConn) Close() error {
	defer u.call.end()
	return u.ReadWriteCloser.Close()
}

// responseBody is the body of an answer.
type responseBody struct {
	io.ReadCloser
	call   *upstreamCall
	tail   *tailBuffer // nil: it has no usage
	stream bool        // of events
	whole  bool        // all of it was read
}

func (f *responseBody) Read(p []byte) (int, error) {
	n, err := f.ReadCloser.Read(p)
	if f.tail != nil {
		f.tail.write(p[:n])
	}
	f.whole = f.whole || errors.Is(err, io.EOF)
	return n, err
}

func (f *responseBody) Close() error {
	defer f.call.end()
	if f.tail != nil {
		u := f.tail.parseUsage()
		f.tail = nil
		if f.call.cost != nil && f.call.cost.guessed && f.whole && !f.stream && u.tokens() == 0 {
			f.call.route.noteAnswerSize(f.call.cost, 0)
			f.call.reportUnused(true) // it is no language model that was asked
		} else {
			f.call.reportTokens(u, f.whole)
		}
	}
	return f.ReadCloser.Close()
}

// reportTokens tells the limit how many tokens a request has cost, if that is not what it was
// taken for. Of an answer that was not read to its end nobody knows whether it is all.
func (c *upstreamCall) reportTokens(u tokenUsage, whole bool) {
	cost := u.tokens()
	if cost == 0 {
		return
	}
	s := Signal{Key: c.route.key, Guess: c.wants.Guessed}
	s.addActualCost(c.wants.Limits[0], c.permit, []*volleyv1.Cost{{Dimension: tokensDimension, Amount: cost}})
	if whole && u.isComplete() && c.cost != nil {
		c.route.noteAnswerSize(c.cost, cost)
	}
	if len(s.More) > 0 || len(s.Less) > 0 && whole && u.isComplete() {
		c.route.who.sendSignal(c.route.limit, s)
	}
}

// reportUnused tells the limit that a request has cost nothing of what it was taken for.
func (c *upstreamCall) reportUnused(guess bool) {
	if c.cost == nil || len(c.cost.costs) == 0 {
		return
	}
	c.route.who.sendSignal(c.route.limit, Signal{Key: c.route.key, Less: c.cost.costs, Permit: c.permit, Guess: guess})
}
