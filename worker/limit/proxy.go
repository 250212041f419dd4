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
)

// Proxy passes the HTTP requests of tasks on, each with a permit. It listens on this
// machine only, from the first Open on; whoever knows the URL of a ProxyRoute is the task.
type Proxy struct {
	log       *slog.Logger
	dial      func(ctx context.Context, network, addr string) (net.Conn, error)
	transport *http.Transport // with no proxy of the worker's, which may have its credentials
	pages     *http.Transport // the same for crawlers
	origins   robotsCache
	typical   answerSizes
	jitter    func(time.Duration) time.Duration // something below it
	pause     time.Duration                     // before a request is sent again that was refused without a word of when

	mu     sync.Mutex
	server *http.Server // nil: it does not listen
	wg     sync.WaitGroup
	hosts  []string                // where it listens, the first for what is new
	tasks  map[string]*proxiedTask // by their keys
}

// proxiedTask is one that makes requests.
type proxiedTask struct {
	routes []*route
	crawl  *crawler        // nil: it fetches no pages
	ctx    context.Context // ends with the task
	stop   context.CancelFunc
	warned atomic.Bool // of connections that cannot be looked into
}

// ProxyRoute is an upstream that a task reaches under a limit, and the URL for that.
type ProxyRoute struct {
	Limit string `json:"limit"`
	// Upstream is the URL that the limit is for, as in https://api.example.com.
	Upstream string `json:"upstream"`
	// Agent is there for a way to all pages, in place of an upstream: the URL of a page
	// follows that of the way. It is the user agent of requests that name none. A task
	// has one such way at most.
	Agent string `json:"agent,omitempty"`
	// URL is what the task uses in its place. Open fills it in, or opens one again
	// that an earlier process had: its task runs on, and knows no other.
	URL string `json:"url"`
}

// NewProxy does nothing yet. It connects to nothing that forbidden names, if that is
// set: the worker may reach more than its tasks.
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
			DisableCompression:    true, // what the task has asked for
		}
	}
	p := &Proxy{
		log:       log,
		dial:      dialer.DialContext,
		transport: transport(),
		pages:     transport(),
		origins:   robotsCache{now: time.Now, known: make(map[string]*robotsEntry)},
		jitter:    mathrand.N[time.Duration],
		pause:     250 * time.Millisecond,
		tasks:     make(map[string]*proxiedTask),
	}
	// Many sites and little for each, some of which never answer.
	p.pages.MaxIdleConns, p.pages.MaxIdleConnsPerHost, p.pages.ResponseHeaderTimeout = 256, 4, time.Minute
	return p
}

// Open lets a task use its ways, and answers with the URL of a proxy for programs that
// know no base URL: see serveForward. The end is that of all that is under way.
func (p *Proxy) Open(who Requester, ways []*ProxyRoute) (forward string, end func(), err error) {
	t := &proxiedTask{}
	var host, key string
	for _, w := range ways {
		if w.URL != "" { // those of a task have one key
			host, key, _ = strings.Cut(strings.TrimPrefix(w.URL, "http://"), "/")
			key, _, _ = strings.Cut(key, "/")
		}
		if w.Agent != "" {
			t.crawl = &crawler{proxy: p, who: who, limit: w.Limit, agent: w.Agent}
			continue
		}
		target, err := url.Parse(w.Upstream)
		if err != nil || target.Host == "" || target.Scheme != "http" && target.Scheme != "https" {
			return "", nil, fmt.Errorf("%s: %q is not the URL of an API, as in https://api.example.com", w.Limit, w.Upstream)
		}
		r := &route{proxy: p, who: who, limit: w.Limit, target: target}
		r.Handler = r.completeProxy(&httputil.ReverseProxy{Rewrite: r.rewrite, ModifyResponse: r.rewriteRedirect})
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
	for _, w := range ways {
		if w.URL = base + w.Limit; w.Agent != "" {
			w.URL = base + crawlPart
			t.crawl.base = w.URL
		}
	}
	t.ctx, t.stop = context.WithCancel(context.Background())
	p.tasks[key] = t
	return "http://task:" + key + "@" + host, func() {
		p.mu.Lock()
		delete(p.tasks, key)
		p.mu.Unlock()
		t.stop()
	}, nil
}

// listen makes the server listen at the address, or at any if it is empty, and answers
// with it. Called under mu.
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
			p.log.Error("requests of tasks are not served any more", "error", err)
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
	p.pages.CloseIdleConnections()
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
	if forward {
		p.serveForward(w, req, t)
		return
	}
	limit, _, _ := strings.Cut(rest, "/")
	if limit == crawlPart && t.crawl != nil {
		t.crawl.ServeHTTP(w, req)
		return
	}
	i := slices.IndexFunc(t.routes, func(r *route) bool { return r.limit == limit })
	if i < 0 {
		writeError(w, http.StatusNotFound, fmt.Sprintf("the task has no URL for a limit %q", limit))
		return
	}
	t.routes[i].ServeHTTP(w, req)
}

// requestError is a mistake of the task.
type requestError struct{ err error }

func (e *requestError) Error() string { return e.err.Error() }

// writeError answers with an error in the JSON form of the most common APIs.
func writeError(w http.ResponseWriter, status int, text string) {
	b, err := json.Marshal(map[string]any{"error": map[string]string{"message": "volley: " + text, "type": "volley"}})
	if err != nil {
		b = nil // no text is refused
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(b, '\n')) // or it has gone
}

// copyBuffers are those between the two connections.
var copyBuffers bufferPool

type bufferPool struct{ pool sync.Pool }

func (b *bufferPool) Get() []byte {
	if p, ok := b.pool.Get().(*[]byte); ok {
		return *p
	}
	return make([]byte, 32<<10)
}

func (b *bufferPool) Put(buf []byte) { b.pool.Put(&buf) }
