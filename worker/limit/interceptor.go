// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/hostpattern"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Interception says for which hosts the forward proxy of a task ends TLS, so that it sees each request.
type Interception struct {
	// Limits has the name of a limit for each pattern of package hostpattern.
	Limits map[string]string
	// Agent is the user agent for the requests of a crawl that have none.
	Agent     string
	Authority *Authority
	Egress    *Egress
	// EarlierURL is the forward proxy that an earlier worker process gave to the task; empty: the task is new.
	EarlierURL string
}

// interceptor limits the requests that one task sends to the real URLs of its job's hosts.
type interceptor struct {
	*Interception
	proxy     *Proxy
	requester Requester
	crawl     *crawler // for hostpattern.Any
}

func newInterceptor(p *Proxy, requester Requester, in *Interception) *interceptor {
	return &interceptor{Interception: in, proxy: p, requester: requester, crawl: &crawler{
		proxy: p, requester: requester, limit: in.Limits[hostpattern.Any], agent: in.Agent, egress: in.Egress,
	}}
}

// interceptsHost reports whether requests to a host and port are for x, which may be nil. A crawl leaves out a host that
// has another way through the proxy.
func (x *interceptor) interceptsHost(host string, hasOtherWay bool) bool {
	if x == nil {
		return false
	}
	return hostpattern.Lookup(x.Limits, host) != "" || (x.crawl.limit != "" && !hasOtherWay)
}

func (x *interceptor) routeTo(target *url.URL) *route {
	limit := hostpattern.Lookup(x.Limits, hostPort(target))
	if limit == "" {
		return x.crawl.routeTo(target)
	}
	return &route{proxy: x.proxy, requester: x.requester, limit: limit, target: target, transport: x.Egress.transport}
}

// ServeHTTP serves a CONNECT, or a request with an absolute URL.
func (x *interceptor) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if req.Method == http.MethodConnect {
		x.serveTunnel(w, req)
	} else {
		x.serveRequest(w, req)
	}
}

func (x *interceptor) serveRequest(w http.ResponseWriter, req *http.Request) {
	defer x.requester.Waits.noteServing()()
	r := x.routeTo(req.URL)
	if r.key != "" {
		x.crawl.serveRealURL(w, req, r)
		return
	}
	r.completeProxy(&httputil.ReverseProxy{Rewrite: keepRequest}).ServeHTTP(w, req)
}

// keepRequest puts back what a reverse proxy removes to protect its own servers.
func keepRequest(pr *httputil.ProxyRequest) {
	pr.Out = withSignature(pr.Out, pr.In)
	pr.Out.URL.RawQuery = pr.In.URL.RawQuery
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
		if values, ok := pr.In.Header[name]; ok {
			pr.Out.Header[name] = values
		}
	}
}

// serveTunnel stands in for the server at the end of a CONNECT. It blocks until the connection or the task has ended.
func (x *interceptor) serveTunnel(w http.ResponseWriter, req *http.Request) {
	ctx := req.Context()
	r := x.routeTo(&url.URL{Scheme: "https", Host: req.Host})
	certificate, err := x.Authority.issueCertificate(hostpattern.Normalize(r.target.Hostname()))
	if err != nil {
		r.serveError(w, req, &requestError{err})
		return
	}
	down, err := acceptTunnel(w)
	if err != nil {
		r.serveError(w, req, err)
		return
	}
	defer func() { _ = down.Close() }()
	defer context.AfterFunc(ctx, func() { _ = down.Close() })()
	head, err := down.in.Peek(contentHeadBytes)
	if err != nil {
		return // the client had no use for it
	}
	switch contentOf(head) {
	case httpContent:
		x.serveConnection(ctx, &singleListener{conn: down, closed: down.closed}, "http", strings.TrimSuffix(req.Host, ":80"))
	case tlsContent:
		if conn, err := x.acceptTLS(ctx, down, certificate, r.limit); err == nil {
			x.serveConnection(ctx, &singleListener{conn: conn, closed: down.closed}, "https", strings.TrimSuffix(req.Host, ":443"))
		}
	case unknownContent:
		_ = r.tunnel(ctx, x.Egress.dialTunnel, req.Host, func() (*bufferedConn, error) { return down, nil }) // the client sees it close
	}
}

// acceptTLS makes the server's handshake, and counts one that the client breaks off in the bill of a limit.
func (x *interceptor) acceptTLS(ctx context.Context, down net.Conn, certificate tls.Certificate, limit string) (net.Conn, error) {
	// HTTP/2 is for clients that have nothing else. It bounds the requests that can wait on a connection.
	conn := tls.Server(down, &tls.Config{Certificates: []tls.Certificate{certificate}, NextProtos: []string{"http/1.1", "h2", "http/1.0"}, MinVersion: tls.VersionTLS12})
	err := conn.HandshakeContext(ctx)
	isEndedByWorker := errors.Is(err, context.Canceled) || errors.Is(err, net.ErrClosed) || x.requester.Waits.isTaskStopped()
	if err != nil && !isEndedByWorker {
		x.requester.addToBill(limit, &volleyv1.Bill{Distrusted: 1})
	}
	return conn, err
}

// serveConnection serves the requests in a tunnel. They go to the tunnel's host, whichever they name.
func (x *interceptor) serveConnection(ctx context.Context, l *singleListener, scheme, host string) {
	server := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			req.URL.Scheme = scheme
			req.URL.Host = host
			req.URL.RawPath = escapeStrayBytes(req.URL.RawPath)
			x.serveRequest(w, req)
		}),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ReadHeaderTimeout: time.Minute,
		ErrorLog:          slog.NewLogLogger(x.proxy.log.Handler(), slog.LevelDebug),
	}
	_ = server.Serve(l) // says only that the connection has ended
}
