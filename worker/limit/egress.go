// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/net/http/httpproxy"
	"golang.org/x/net/proxy"
)

// Egress is how the proxy reaches servers for a task: with the roots that the task trusts, and through the HTTP proxy
// that it would have used itself. Tasks that agree in both may share one, and so their connections.
type Egress struct {
	transport, crawlTransport *http.Transport
	// robots is not the worker's if roots or proxy are the task's, which could forge the rules for other jobs.
	robots     *robotsCache
	dialDirect dialFunc
	roots      *x509.CertPool                   // nil: the system's
	nextProxy  func(*url.URL) (*url.URL, error) // returns nil for a direct connection
}

type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// NewEgress returns one that trusts the certificates in ownRoots, which is PEM, besides those of the system. Its
// connections close when they have been idle for a while.
func NewEgress(p *Proxy, ownRoots []byte, next httpproxy.Config) *Egress {
	e := &Egress{transport: p.transport, crawlTransport: p.crawlTransport, robots: &p.robots, dialDirect: p.dial, nextProxy: next.ProxyFunc()}
	if len(ownRoots) == 0 && next.HTTPProxy == "" && next.HTTPSProxy == "" {
		return e
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool() // the task's may do
	}
	roots.AppendCertsFromPEM(ownRoots)
	e.roots = roots
	e.transport = e.cloneTransport(p.transport)
	e.crawlTransport = e.cloneTransport(p.crawlTransport)
	e.robots = &robotsCache{now: time.Now, entries: make(map[string]*robotsEntry)}
	return e
}

func (e *Egress) cloneTransport(shared *http.Transport) *http.Transport {
	own := shared.Clone()
	own.TLSClientConfig = &tls.Config{RootCAs: e.roots, MinVersion: tls.VersionTLS12}
	own.Proxy = func(req *http.Request) (*url.URL, error) { return e.nextProxy(req.URL) }
	return own
}

// dialTunnel opens the far end of a tunnel.
func (e *Egress) dialTunnel(ctx context.Context, network, addr string) (net.Conn, error) {
	next, err := e.nextProxy(&url.URL{Scheme: "https", Host: addr})
	if err != nil {
		return nil, err
	}
	if next == nil {
		return e.dialDirect(ctx, network, addr)
	}
	open := openHTTPTunnel
	nextAddr := hostPort(next)
	if strings.HasPrefix(next.Scheme, "socks") {
		open = openSOCKSTunnel
		nextAddr = net.JoinHostPort(next.Hostname(), cmp.Or(next.Port(), "1080"))
	}
	conn, err := e.dialDirect(ctx, network, nextAddr)
	if err != nil {
		return nil, fmt.Errorf("the task's own proxy: %w", err)
	}
	if next.Scheme == "https" {
		conn = tls.Client(conn, &tls.Config{RootCAs: e.roots, ServerName: next.Hostname(), MinVersion: tls.VersionTLS12})
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	tunnel, err := open(conn, next, addr)
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("the task's own proxy %s: %w", next.Host, err)
	}
	return tunnel, nil
}

// openHTTPTunnel asks the proxy next, which is at the other end of conn, for a connection to addr.
func openHTTPTunnel(conn net.Conn, next *url.URL, addr string) (net.Conn, error) {
	req := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: addr}, Host: addr, Header: http.Header{}}
	if next.User != nil {
		password, _ := next.User.Password()
		req.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(next.User.Username()+":"+password)))
	}
	if err := req.Write(conn); err != nil {
		return nil, err
	}
	in := bufio.NewReader(io.LimitReader(conn, http.DefaultMaxHeaderBytes))
	resp, err := http.ReadResponse(in, req) //nolint:bodyclose // the body is the tunnel
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("it answers %s", resp.Status)
	}
	return newBufferedConn(conn, in), nil
}

func openSOCKSTunnel(conn net.Conn, next *url.URL, addr string) (net.Conn, error) {
	socks, err := proxy.FromURL(next, connectedDialer{conn})
	if err != nil {
		return nil, err
	}
	return socks.Dial("tcp", addr)
}

// connectedDialer returns a connection that is open already.
type connectedDialer struct{ conn net.Conn }

func (d connectedDialer) Dial(string, string) (net.Conn, error) { return d.conn, nil }
