// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"time"
)

// maxHeaderBytes ends an answer whose header does not end.
const maxHeaderBytes = 1 << 20

// errNoAnswer says that not one byte has come. The server may have closed the connection while it was idle.
var errNoAnswer = errors.New("the server has not answered")

// directConn is a connection of a directClient. It has one request at a time.
type directConn struct {
	client    *directClient
	raw       net.Conn
	limit     io.LimitedReader // between raw and in
	in        *bufio.Reader
	out       *bufio.Writer
	idleSince time.Time
}

// roundTrip closes the connection if it fails. Else the answer's body closes it or gives it back.
func (c *directConn) roundTrip(request *http.Request) (*http.Response, error) {
	body := &directBody{conn: c, stop: context.AfterFunc(request.Context(), func() { _ = c.raw.Close() })}
	answer, err := c.readAnswerTo(request)
	if err != nil {
		return nil, errors.Join(err, body.Close())
	}
	c.limit.N = math.MaxInt64
	// After a status of 1xx another answer follows.
	body.Reader, body.keepAlive = answer.Body, !answer.Close && answer.StatusCode >= http.StatusOK
	answer.Body = body
	return answer, nil
}

func (c *directConn) readAnswerTo(request *http.Request) (*http.Response, error) {
	c.limit.N = maxHeaderBytes
	err := request.Write(c.out)
	if err == nil {
		err = c.out.Flush()
	}
	if err == nil {
		_, err = c.in.Peek(1)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoAnswer, err)
	}
	return http.ReadResponse(c.in, request)
}

// directBody is the body of an answer. Unlike that of net/http, it does not read what is left when it is closed.
type directBody struct {
	io.Reader
	conn      *directConn // nil: it is closed
	stop      func() bool // keeps the request's context from closing conn
	keepAlive bool
	isRead    bool
}

func (b *directBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	b.isRead = errors.Is(err, io.EOF)
	return n, err
}

func (b *directBody) Close() error {
	conn := b.conn
	if b.conn = nil; conn == nil {
		return nil
	}
	if b.stop() && b.isRead && b.keepAlive && conn.in.Buffered() == 0 {
		conn.client.putIdle(conn)
		return nil
	}
	return conn.raw.Close()
}
