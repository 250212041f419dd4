// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/net/http/httpproxy"
)

// Proxy forwards the HTTP requests of tasks, each with a permit. It listens on loopback, from the first
// Open on. The URL of a ProxyRoute contains a secret that identifies the task.
type Proxy struct {
	log            *slog.Logger
	dial           func(ctx context.Context, network, addr string) (net.Conn, error)
	transport      *http.Transport // ignores the worker's HTTP proxy, whose credentials tasks must not use
	crawlTransport *http.Transport // the same for crawlers
	robots         robotsCache
	resources      resourceGuesser
	answerSizes    answerSizes
	jitter         func(time.Duration) time.Duration // returns a random duration below its argument
	retryBackoff   time.Duration                     // first pause before a retry, if the upstream has named none

	mu     sync.Mutex
	server *http.Server // nil: it does not listen
	wg     sync.WaitGroup
	hosts  []string                // addresses it listens on; new tasks get the first
	tasks  map[string]*proxiedTask // by their keys
}

// forwardURLStart precedes the key of a task in the URL of its forward proxy.
const forwardURLStart = "http://task:"

// proxiedTask is a task that uses the proxy.
type proxiedTask struct {
	routes    []*route
	crawl     *crawler        // nil: it fetches no pages
	intercept *interceptor    // nil: its job has no `proxy`
	egress    *Egress         // of its forward proxy
	waits     *Waits          // may be nil
	host      string          // at which it reaches the proxy
	ctx       context.Context // ends with the task
	stop      context.CancelFunc
	warned    atomic.Bool // that HTTPS tunnels are not paced by request
}

// ProxyRoute is an upstream that a task reaches under a limit, and the URL for that.
type ProxyRoute struct {
	Limit string `json:"limit"`
	// Upstream is the URL that the limit is for, as in https://api.example.com.
	Upstream string `json:"upstream"`
	// Agent makes this a crawler's route, which has no Upstream: the task appends a page's URL to URL. It
	// is the user agent for requests that have none. A task has at most one such route.
	Agent string `json:"agent,omitempty"`
	// URL is what the task uses in place of Upstream. Open sets it. If it is already set, by an earlier
	// worker process, Open serves it again, since the running task knows no other.
	URL string `json:"url"`
}

// NewProxy returns a proxy that does not listen yet. It refuses addresses for which forbidden, if set,
// returns true: the worker may have more network access than its tasks.
func NewProxy(log *slog.Logger, forbidden func(netip.AddrPort) bool) *Proxy {
	dialer := &net.Dialer{Timeout: 30 * time.Second}
	if forbidden != nil {
		dialer.Control = func(_, address string, _ syscall.RawConn) error {
			if at, err := netip.ParseAddrPort(address); err != nil || forbidden(at) {
				return &requestError{fmt.Errorf("tasks may not connect to %s", address)}
			}
			return nil
		}
	}
	transport := func() *http.Transport {
		return &http.Transport{
			DialContext:           dialer.DialContext,
			ForceAttemptHTTP2:     true,
			MaxIdleConnsPerHost:   256,
			IdleConnTimeout:       90 * time.Second,
			TLSHandshakeTimeout:   10 * time.Second,
			ExpectContinueTimeout: time.Second,
			DisableCompression:    true, // the task chooses the encoding
		}
	}
	p := &Proxy{
		log:            log,
		dial:           dialer.DialContext,
		transport:      transport(),
		crawlTransport: transport(),
		robots:         robotsCache{now: time.Now, entries: make(map[string]*robotsEntry)},
		jitter:         mathrand.N[time.Duration],
		retryBackoff:   250 * time.Millisecond,
		tasks:          make(map[string]*proxiedTask),
	}
	// Crawlers send few requests each to many sites, some of which never answer.
	p.crawlTransport.MaxIdleConns, p.crawlTransport.MaxIdleConnsPerHost, p.crawlTransport.ResponseHeaderTimeout = 256, 4, time.Minute
	return p
}

// Open serves the routes of a task, and returns the URL of its forward proxy (see serveForward). end
// removes the routes and cancels their requests.
func (p *Proxy) Open(requester Requester, routes []*ProxyRoute) (forward string, end func(), err error) {
	return p.OpenWith(requester, routes, nil)
}

// OpenWith is Open for a task whose forward proxy also has an interception, unless that is nil.
func (p *Proxy) OpenWith(requester Requester, routes []*ProxyRoute, in *Interception) (forward string, end func(), err error) {
	direct := NewEgress(p, nil, httpproxy.Config{})
	t := &proxiedTask{egress: direct, waits: requester.Waits}
	var host, key string
	if in != nil {
		t.intercept = newInterceptor(p, requester, in)
		t.egress = in.Egress
		key, host, _ = strings.Cut(strings.TrimPrefix(in.EarlierURL, forwardURLStart), "@")
	}
	for _, w := range routes {
		if w.URL != "" { // all routes of a task share one key
			host, key, _ = strings.Cut(strings.TrimPrefix(w.URL, "http://"), "/")
			key, _, _ = strings.Cut(key, "/")
		}
		if w.Agent != "" {
			t.crawl = &crawler{proxy: p, requester: requester, limit: w.Limit, agent: w.Agent, egress: direct}
			continue
		}
		target, err := url.Parse(w.Upstream)
		if err != nil || target.Host == "" || target.Scheme != "http" && target.Scheme != "https" {
			return "", nil, fmt.Errorf("%s: %q is not the URL of an API, as in https://api.example.com", w.Limit, w.Upstream)
		}
		r := &route{proxy: p, requester: requester, limit: w.Limit, target: target}
		r.Handler = r.completeProxy(&httputil.ReverseProxy{Rewrite: r.rewrite, ModifyResponse: r.rewriteLinks})
		t.routes = append(t.routes, r)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if host, err = p.listen(host); err != nil {
		return "", nil, err
	}
	key = cmp.Or(key, rand.Text())
	base := "http://" + host + "/" + key + "/"
	for _, r := range t.routes {
		r.base = base + r.limit
	}
	for _, w := range routes {
		if w.URL = base + w.Limit; w.Agent != "" {
			w.URL = base + crawlPart
			t.crawl.base = w.URL
		}
	}
	t.ctx, t.stop = context.WithCancel(context.Background())
	t.host = host
	p.tasks[key] = t
	return forwardURLStart + key + "@" + host, func() {
		p.mu.Lock()
		delete(p.tasks, key)
		p.mu.Unlock()
		t.stop()
	}, nil
}

// listen makes the server listen on host, or on any loopback port if that is empty, and returns the
// address. Called under mu.
func (p *Proxy) listen(host string) (string, error) {
	if host == "" && len(p.hosts) > 0 {
		return p.hosts[0], nil
	}
	if slices.Contains(p.hosts, host) {
		return host, nil
	}
	l, err := net.Listen("tcp", cmp.Or(host, "127.0.0.1:0"))
	if err != nil {
		return "", fmt.Errorf("listen for the requests of tasks: %w", err)
	}
	if p.server == nil {
		p.server = &http.Server{Handler: p, ReadHeaderTimeout: time.Minute, ErrorLog: slog.NewLogLogger(p.log.Handler(), slog.LevelDebug)}
	}
	p.wg.Go(func() {
		if err := p.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			p.log.Error("limit proxy stopped serving", "error", err)
		}
	})
	host = l.Addr().String()
	p.hosts = append(p.hosts, host)
	return host, nil
}

// Close cuts all connections.
func (p *Proxy) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var err error
	if p.server != nil {
		err = p.server.Close()
		p.wg.Wait()
	}
	for _, t := range p.tasks {
		t.stop()
	}
	p.transport.CloseIdleConnections()
	p.crawlTransport.CloseIdleConnections()
	return err
}

func (p *Proxy) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	forward := req.URL.IsAbs() || req.Method == http.MethodConnect
	key, rest, _ := strings.Cut(strings.TrimPrefix(req.URL.Path, "/"), "/")
	if forward {
		key = proxyKey(req)
	}
	p.mu.Lock()
	t := p.tasks[key]
	p.mu.Unlock()
	if t == nil {
		status := http.StatusNotFound
		if forward {
			status = http.StatusProxyAuthRequired
			w.Header().Set("Proxy-Authenticate", `Basic realm="volley"`)
		}
		writeError(w, status, "no running task has this address: it is in VOLLEY_LIMIT_URL_… and VOLLEY_LIMIT_PROXY, and ends with the task")
		return
	}
	ctx, cancel := context.WithCancel(req.Context())
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	req = req.WithContext(ctx)
	req.URL.RawPath = escapeStrayBytes(req.URL.RawPath)
	if req.Method != http.MethodConnect { // a tunnel stays open between its requests
		defer t.waits.noteServing()()
	}
	if forward {
		p.serveForward(w, req, t)
		return
	}
	limit, _, _ := strings.Cut(rest, "/")
	if limit == crawlPart && t.crawl != nil {
		t.crawl.ServeHTTP(w, req)
		return
	}
	i := slices.IndexFunc(t.routes, func(r *route) bool { return r.limit == strings.TrimSuffix(limit, hostRootMark) })
	if i < 0 {
		writeError(w, http.StatusNotFound, fmt.Sprintf("the task has no URL for a limit %q", limit))
		return
	}
	t.routes[i].ServeHTTP(w, req)
}

// requestError is an error in the task's request.
type requestError struct{ err error }

func (e *requestError) Error() string { return e.err.Error() }

// writeError answers with an error in the JSON form of the most common APIs.
func writeError(w http.ResponseWriter, status int, text string) {
	b, err := json.Marshal(map[string]any{"error": map[string]string{"message": "volley: " + text, "type": "volley"}})
	if err != nil {
		b = nil // cannot happen: any string can be marshalled
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(b, '\n')) // an error means that the client has gone
}

// copyBuffers are shared by all reverse proxies.
var copyBuffers bufferPool

type bufferPool struct{ pool sync.Pool }

func (b *bufferPool) Get() []byte {
	if p, ok := b.pool.Get().(*[]byte); ok {
		return *p
	}
	return make([]byte, 32<<10)
}

func (b *bufferPool) Put(buf []byte) { b.pool.Put(&buf) }

// proxyKey returns the password in Proxy-Authorization, which identifies the task.
func proxyKey(req *http.Request) string {
	h := http.Header{"Authorization": req.Header["Proxy-Authorization"]}
	_, key, _ := (&http.Request{Header: h}).BasicAuth()
	return key
}

// serveForward is a forward proxy. Requests to intercepted hosts and to the host of a limit's upstream are limited,
// and all others are passed on. Of HTTPS to an upstream it sees only connections: each takes one permit, however
// many requests it carries.
func (p *Proxy) serveForward(w http.ResponseWriter, req *http.Request, t *proxiedTask) {
	host := hostPort(req.URL)
	if req.Method == http.MethodConnect {
		host = req.Host
	}
	i := slices.IndexFunc(t.routes, func(r *route) bool { return strings.EqualFold(hostPort(r.target), host) })
	isForProxy := host == t.host // a base URL or a crawl prefix, which takes its own permit
	if !isForProxy && t.intercept.interceptsHost(host, i >= 0) {
		t.intercept.ServeHTTP(w, req)
		return
	}
	r := &route{proxy: p, target: req.URL} // under no limit
	if i >= 0 {
		r = t.routes[i]
	}
	if req.Method == http.MethodConnect {
		if i >= 0 && t.warned.CompareAndSwap(false, true) {
			p.log.Warn("HTTPS through VOLLEY_LIMIT_PROXY is not paced by requests: only its connections are; name the host in the job's `proxy`", "job", r.requester.Job, "limit", r.limit, "host", host)
		}
		r.serveConnect(w, req, t.egress.dialTunnel)
		return
	}
	h := r.completeProxy(&httputil.ReverseProxy{Rewrite: keepRequest})
	if i < 0 {
		h.Transport = signedTransport{t.egress.transport}
	}
	h.ServeHTTP(w, req)
}

// hostPort returns the host and port of a URL, with the scheme's default port.
func hostPort(u *url.URL) string {
	port := u.Port()
	if port == "" {
		port = map[string]string{"http": "80", "https": "443"}[u.Scheme]
	}
	return net.JoinHostPort(u.Hostname(), port)
}
