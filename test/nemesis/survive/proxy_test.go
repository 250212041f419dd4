// SPDX-License-Identifier: Apache-2.0

package survive

import (
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// What a request to the store is for.
const (
	syncing    = "sync"
	committing = "commit"
	restoring  = "restore"
	collecting = "gc"
	other      = "other"
)

// purpose of a request that a client has sent.
func purpose(client string, r *http.Request) string {
	if client == collecting {
		return collecting
	}
	_, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	block, line := strings.HasPrefix(key, "blocks/"), strings.HasPrefix(key, "lines/")
	switch {
	case block && r.Method == http.MethodGet, line && r.Method == http.MethodGet && !strings.HasSuffix(key, "/head"):
		return restoring
	case block:
		return syncing
	case line && r.Method == http.MethodPut:
		return committing
	}
	return other
}

// trap is something that happens at a request.
type trap struct {
	purpose string
	// after: when the server has done it, before its answer is passed on.
	after bool
	do    func()
	done  chan struct{}
}

// proxy is between clients and the store. It does to requests what a seed draws.
type proxy struct {
	store *url.URL
	pipe  *http.Transport

	mu       sync.Mutex
	rand     *rand.Rand
	share    float64 // of requests to which something happens
	traps    map[string][]*trap
	requests map[string]int // by client
	faults   map[string]int
}

func newProxy(store string, seed uint64) (*proxy, error) {
	u, err := url.Parse(store)
	if err != nil {
		return nil, err
	}
	if u, err = url.Parse(u.Query().Get("endpoint")); err != nil {
		return nil, err
	}
	return &proxy{
		store: u, pipe: &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 64},
		rand: rand.New(rand.NewPCG(seed, 1)), traps: map[string][]*trap{}, requests: map[string]int{}, faults: map[string]int{},
	}, nil
}

// serve is the way of one client, until the test ends.
func (p *proxy) serve(tb testing.TB, client, socket string) {
	tb.Helper()
	l, err := net.Listen("unix", socket)
	if err != nil {
		tb.Fatal(err)
	}
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.pass(client, w, r) })}
	var serving sync.WaitGroup
	serving.Go(func() { _ = srv.Serve(l) }) // it ends with Close
	tb.Cleanup(func() {
		_ = srv.Close()
		serving.Wait()
	})
}

// set is how much of what comes from now on has a fault.
func (p *proxy) set(share float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.share = share
}

// arm has something done at the next request of a client for some purpose.
func (p *proxy) arm(client string, t *trap) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.traps[client] = append(p.traps[client], t)
}

// disarm reports whether the trap was still there.
func (p *proxy) disarm(client string, t *trap) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(p.traps[client], t)
	if i >= 0 {
		p.traps[client] = slices.Delete(p.traps[client], i, i+1)
	}
	return i >= 0
}

func (p *proxy) count(client string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.requests[client]
}

// Faults of a request.
const (
	closed   = "closed"  // before anything
	late     = "late"    // for up to half a second
	broken   = "broken"  // 500
	busy     = "busy"    // 503 SlowDown
	cutBody  = "cut"     // the server gets half of the body
	cutReply = "half"    // the client gets half of the answer
	unheard  = "unheard" // done, and never answered
)

var kinds = []string{closed, late, broken, busy, cutBody, cutReply, unheard}

// draw notes a request, and says what happens to it.
func (p *proxy) draw(client, what string) (fault string, delay time.Duration, t *trap) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests[client]++
	if i := slices.IndexFunc(p.traps[client], func(t *trap) bool { return t.purpose == what }); i >= 0 {
		t = p.traps[client][i]
		p.traps[client] = slices.Delete(p.traps[client], i, i+1)
	}
	if p.rand.Float64() >= p.share {
		return "", 0, t
	}
	fault = kinds[p.rand.IntN(len(kinds))]
	p.faults[fault]++
	return fault, time.Duration(p.rand.Int64N(int64(500 * time.Millisecond))), t
}

func (p *proxy) pass(client string, w http.ResponseWriter, r *http.Request) {
	fault, delay, t := p.draw(client, purpose(client, r))
	if t != nil {
		defer close(t.done)
		if !t.after {
			t.do()
		}
	}
	code := map[string]string{broken: "InternalError", busy: "SlowDown"}[fault]
	switch {
	case fault == closed:
		panic(http.ErrAbortHandler)
	case fault == late:
		_ = clock.Sleep(r.Context(), delay) // if the client has gone, the next step finds out
	case code != "":
		w.Header().Set("Content-Type", "application/xml")
		w.WriteHeader(map[string]int{broken: http.StatusInternalServerError, busy: http.StatusServiceUnavailable}[fault])
		_, _ = io.WriteString(w, "<Error><Code>"+code+"</Code><Message>injected</Message></Error>")
		return
	}
	out := r.Clone(r.Context())
	out.URL.Scheme, out.URL.Host, out.RequestURI = p.store.Scheme, p.store.Host, ""
	if fault == cutBody && r.ContentLength > 1 {
		out.Body = io.NopCloser(io.MultiReader(io.LimitReader(r.Body, r.ContentLength/2), failing{}))
	}
	if r.ContentLength == 0 {
		out.Body = nil // else the length would be taken for unknown
	}
	reply, err := p.pipe.RoundTrip(out)
	if t != nil && t.after {
		t.do()
	}
	if err != nil || fault == unheard {
		if err == nil {
			_ = reply.Body.Close()
		}
		panic(http.ErrAbortHandler) // the server is away, or its answer is lost
	}
	defer reply.Body.Close()
	maps.Copy(w.Header(), reply.Header)
	w.WriteHeader(reply.StatusCode)
	if fault == cutReply && reply.ContentLength > 1 {
		_, _ = io.CopyN(w, reply.Body, reply.ContentLength/2)
		panic(http.ErrAbortHandler)
	}
	if _, err := io.Copy(w, reply.Body); err != nil {
		panic(http.ErrAbortHandler) // or the client would take half for all
	}
}

type failing struct{}

func (failing) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }
