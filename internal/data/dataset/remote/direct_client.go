// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// maxIdle is how long unused connections are kept. Servers close them sooner or later.
const maxIdle = 15 * time.Second

// directClient sends GET requests to one server, over HTTP/1.1 and in the caller's goroutine. http.Transport
// hands each request to two other goroutines and back, which costs more CPU time than a small object's
// transfer. Requests are written and answers read by net/http all the same.
type directClient struct {
	transport *http.Transport // the SDK's, for its dialer with timeouts and for its certificates
	address   string
	tls       *tls.Config // nil: plain HTTP

	mu     sync.Mutex
	idle   []*directConn // the one that was used last at the end
	expiry *time.Timer   // runs while there are idle ones
}

// clientLike returns the cheapest client that reaches the server as the SDK's client has with sent.
func clientLike(client s3.HTTPClient, sent *http.Request) s3.HTTPClient {
	buildable, ok := client.(*awshttp.BuildableClient)
	if !ok {
		return client
	}
	t := buildable.GetTransport()
	if proxy, err := t.Proxy(sent); proxy != nil || err != nil {
		return client
	}
	c, port := &directClient{transport: t}, "80"
	if sent.URL.Scheme == "https" {
		c.tls, port = t.TLSClientConfig.Clone(), "443"
		c.tls.ServerName, c.tls.NextProtos = cmp.Or(c.tls.ServerName, sent.URL.Hostname()), nil
	}
	c.address = net.JoinHostPort(sent.URL.Hostname(), cmp.Or(sent.URL.Port(), port))
	return c
}

// Do implements s3.HTTPClient. It follows no redirect.
func (c *directClient) Do(request *http.Request) (*http.Response, error) {
	if conn := c.takeIdle(); conn != nil {
		answer, err := conn.roundTrip(request)
		if !errors.Is(err, errNoAnswer) || request.Context().Err() != nil {
			return answer, err
		}
	}
	raw, err := c.transport.DialContext(request.Context(), "tcp", c.address)
	if err != nil {
		return nil, err
	}
	if c.tls != nil {
		raw = tls.Client(raw, c.tls) // the first write shakes hands
	}
	conn := &directConn{client: c, raw: raw, limit: io.LimitedReader{R: raw}, out: bufio.NewWriter(raw)}
	conn.in = bufio.NewReaderSize(&conn.limit, c.transport.ReadBufferSize)
	return conn.roundTrip(request)
}

func (c *directClient) takeIdle() (conn *directConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if last := len(c.idle) - 1; last >= 0 {
		conn, c.idle[last], c.idle = c.idle[last], nil, c.idle[:last]
	}
	return conn
}

func (c *directClient) putIdle(conn *directConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn.idleSince, c.idle = time.Now(), append(c.idle, conn)
	if c.expiry == nil {
		c.expiry = time.AfterFunc(maxIdle, c.closeExpired)
	}
}

func (c *directClient) closeExpired() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.idle) > 0 && time.Since(c.idle[0].idleSince) >= maxIdle {
		_ = c.idle[0].raw.Close()
		c.idle[0], c.idle = nil, c.idle[1:]
	}
	if len(c.idle) == 0 {
		c.expiry = nil
		return
	}
	c.expiry.Reset(maxIdle - time.Since(c.idle[0].idleSince))
}
