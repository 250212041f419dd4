// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/protobuf/testing/protocmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// newProxy is a proxy whose task knows the base URL.
func newProxy(t testing.TB, f Taker, upstream *httptest.Server, path string) (base string, end func()) {
	t.Helper()
	return newProxyOf(t, Requester{Taker: f, Job: 3}, upstream, path)
}

func newProxyOf(t testing.TB, requester Requester, upstream *httptest.Server, path string) (base string, end func()) {
	t.Helper()
	p := NewProxy(slog.New(slog.DiscardHandler), nil)
	p.retryBackoff = time.Microsecond
	p.transport.Proxy = nil
	if tr, ok := upstream.Client().Transport.(*http.Transport); ok {
		p.transport.TLSClientConfig = tr.TLSClientConfig
	}
	w := &ProxyRoute{Limit: "llm", Upstream: upstream.URL + path}
	_, end, err := p.Open(requester, []*ProxyRoute{w})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return w.URL, end
}

// serve is an upstream, of HTTP/2 if wanted.
func serve(t testing.TB, http2 bool, h http.HandlerFunc) *httptest.Server {
	t.Helper()
	s := httptest.NewUnstartedServer(h)
	if s.EnableHTTP2 = http2; http2 {
		s.StartTLS()
	} else {
		s.Start()
	}
	t.Cleanup(s.Close)
	return s
}

// client has connections of its own.
func client(t testing.TB) *http.Client {
	t.Helper()
	tr := &http.Transport{}
	t.Cleanup(tr.CloseIdleConnections)
	return &http.Client{Transport: tr, Timeout: patience}
}

func fetch(t *testing.T, c *http.Client, method, url, body string, header ...string) (*http.Response, string) {
	t.Helper()
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i+1 < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(b)
}

// TestProxyNeverExceeds: no request is sent without a permit, whatever becomes of them.
func TestProxyNeverExceeds(t *testing.T) {
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		t.Run(fmt.Sprintf("http2=%t", http2), func(t *testing.T) {
			t.Parallel()
			f := &fakeTaker{late: 20}
			var seen, excess atomic.Int64
			up := serve(t, http2, func(w http.ResponseWriter, req *http.Request) {
				requests := seen.Add(1) // before the permits are counted, or others could overtake between the two
				if _, used, _ := f.counts(); requests > int64(used) {
					excess.Add(1)
					w.WriteHeader(http.StatusTooManyRequests)
				}
				if http2 != (req.ProtoMajor == 2) || req.URL.String() != "/v1/a%2Fb/c?d=e" {
					t.Errorf("%s %s", req.Proto, req.URL)
				}
				_, _ = io.Copy(w, req.Body)
			})
			base, _ := newProxy(t, f, up, "/v1")
			c := client(t)
			done := make(chan string)
			for i := range 8 {
				go func() {
					for range 25 {
						body := strings.Repeat("x", i)
						resp, err := c.Post(base+"/a%2Fb/c?d=e", "text/plain", strings.NewReader(body))
						if err != nil {
							done <- err.Error()
							return
						}
						b, err := io.ReadAll(resp.Body)
						if resp.Body.Close(); err != nil || resp.StatusCode != 200 || string(b) != body {
							done <- fmt.Sprint(resp.Status, string(b), err)
							return
						}
					}
					done <- ""
				}()
			}
			for range 8 {
				if why := <-done; why != "" {
					t.Error(why)
				}
			}
			if _, used, held := f.settled(); excess.Load() != 0 || seen.Load() != 200 || used != 200 || held != 0 {
				t.Errorf("%d requests, %d in excess, %d permits used, %d held", seen.Load(), excess.Load(), used, held)
			}
		})
	}
}

// TestProxyLateAndNoOther: the connection is there, the permit is late, and there is no
// other one: nothing may be written.
func TestProxyLateAndNoOther(t *testing.T) {
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		t.Run(fmt.Sprintf("http2=%t", http2), func(t *testing.T) {
			t.Parallel()
			var seen atomic.Int64
			up := serve(t, http2, func(http.ResponseWriter, *http.Request) { seen.Add(1) })
			f := &fakeTaker{late: 1, only: 1}
			base, _ := newProxy(t, f, up, "")
			resp, text := fetch(t, client(t), "GET", base+"/", "")
			if resp.StatusCode != http.StatusForbidden || !strings.Contains(text, "volley: no more") {
				t.Errorf("%s %s", resp.Status, text)
			}
			up.Close()
			if _, used, held := f.counts(); seen.Load() != 0 || used != 0 || held != 0 {
				t.Errorf("%d requests, %d used, %d held", seen.Load(), used, held)
			}
		})
	}
}

// TestProxyHeedsShouldRetry: some servers say whether to send a request again, whatever its status.
func TestProxyHeedsShouldRetry(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		header, should string
		status         int
		tries          int64
	}{
		{"X-Should-Retry", "false", 429, 1}, // the quota of a month is spent
		{"X-Should-Retry", "true", 500, 2},
		{"Stripe-Should-Retry", "true", 409, 2},
		{"Stripe-Should-Retry", "false", 503, 1},
	} {
		var seen atomic.Int64
		up := serve(t, false, func(w http.ResponseWriter, _ *http.Request) {
			if w.Header().Set(tt.header, tt.should); seen.Add(1) == 1 {
				w.WriteHeader(tt.status)
			}
		})
		base, _ := newProxy(t, &fakeTaker{}, up, "")
		if fetch(t, client(t), http.MethodPost, base+"/", "x"); seen.Load() != tt.tries {
			t.Errorf("%s: %s with %d: sent %d times, want %d", tt.header, tt.should, tt.status, seen.Load(), tt.tries)
		}
	}
}

// TestProxySendsAgain: what was refused is sent again with its whole body, until it is
// served or the tries are over.
func TestProxySendsAgain(t *testing.T) {
	t.Parallel()
	large := strings.Repeat("0123456789abcdef", maxBufferedBody/16)
	for _, tt := range []struct {
		name, method, body string
		status             int
		header             string // Retry-After
		refusals, tries    int64
		want               int
		signals            int
	}{
		{"refused", "POST", `{"a": 1}`, 429, "0.007", 2, 3, 200, 2},
		{"busy", "POST", `{"a": 1}`, 503, "0.007", 1, 2, 200, 1},
		{"largest that is kept", "POST", large, 429, "0.007", 1, 2, 200, 1},
		{"too large to keep", "POST", large + "x", 429, "0.007", 1, 1, 429, 1},
		{"always", "POST", "x", 429, "0.007", 99, maxTries, 429, maxTries},
		{"broken, may be served", "POST", "x", 503, "", 1, 1, 503, 0},
		{"broken, idempotent", "PUT", "x", 503, "", 1, 2, 200, 0},
		{"error of its own", "GET", "", 500, "", 1, 1, 500, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			var seen atomic.Int64
			up := serve(t, false, func(w http.ResponseWriter, req *http.Request) {
				b, err := io.ReadAll(req.Body)
				if err != nil || string(b) != tt.body || req.ContentLength != int64(len(tt.body)) {
					t.Errorf("a body of %d bytes, want %d: %v", len(b), len(tt.body), err)
				}
				if seen.Add(1) <= tt.refusals {
					if tt.header != "" {
						w.Header().Set("Retry-After", tt.header)
					}
					w.WriteHeader(tt.status)
				}
			})
			f := &fakeTaker{}
			base, _ := newProxy(t, f, up, "")
			if resp, _ := fetch(t, client(t), tt.method, base+"/", tt.body); resp.StatusCode != tt.want || seen.Load() != tt.tries {
				t.Errorf("%s after %d tries, want %d after %d", resp.Status, seen.Load(), tt.want, tt.tries)
			}
			f.mu.Lock()
			defer f.mu.Unlock()
			if len(f.signals["llm"]) != tt.signals {
				t.Errorf("signals %+v, want %d", f.signals, tt.signals)
			}
			for _, s := range f.signals["llm"] {
				if !s.Refused || s.Hold != 7*time.Millisecond {
					t.Errorf("signal %+v", s)
				}
			}
		})
	}
}

// TestProxyStreams: each event arrives before the next one is made, and what all has
// cost is told at the end.
func TestProxyStreams(t *testing.T) {
	t.Parallel()
	next := make(chan struct{})
	up := serve(t, true, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for i := range 3 {
			fmt.Fprintf(w, "data: {\"n\": %d, \"usage\": null}\n\n", i)
			_ = http.NewResponseController(w).Flush()
			<-next
		}
		fmt.Fprint(w, "data: {\"usage\": {\"total_tokens\": 250}}\n\ndata: [DONE]\n\n")
	})
	f := &fakeTaker{asked: make(chan Request, 1), told: make(chan struct{}, 1)}
	base, _ := newProxy(t, f, up, "")
	resp, err := client(t).Post(base+"/v1/chat/completions", "application/json",
		strings.NewReader(`{"max_tokens": 100, "messages": [{"role": "user", "content": "say \"hello\""}], "stream": true}`))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	in := bufio.NewReader(resp.Body)
	for i := range 3 {
		line, err := in.ReadString('\n')
		if err != nil || !strings.Contains(line, fmt.Sprint(i)) {
			t.Fatalf("event %d: %q %v", i, line, err)
		}
		next <- struct{}{}
		if line, err = in.ReadString('\n'); err != nil {
			t.Fatal(line, err)
		}
	}
	if _, err := io.Copy(io.Discard, in); err != nil {
		t.Fatal(err)
	}
	<-f.told
	want := Request{Job: 3, Limits: []*volleyv1.LimitUse{{Name: "llm", Costs: []*volleyv1.Cost{{Dimension: "tokens", Amount: 107}}}}}
	if diff := cmp.Diff(want, <-f.asked, protocmp.Transform(), cmpopts.IgnoreFields(Request{}, "Risk")); diff != "" {
		t.Error(diff)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	more := map[string][]Signal{"llm": {{Job: 3, More: []*volleyv1.Cost{{Dimension: "tokens", Amount: 143}}}}}
	if diff := cmp.Diff(more, f.signals, protocmp.Transform()); diff != "" {
		t.Error(diff)
	}
}

// TestProxyClientGone: nobody waits for a permit any more, or for an answer.
func TestProxyClientGone(t *testing.T) {
	t.Parallel()
	reached, ended := make(chan struct{}), make(chan struct{})
	up := serve(t, false, func(_ http.ResponseWriter, req *http.Request) {
		reached <- struct{}{}
		<-req.Context().Done()
		close(ended)
	})
	f := &fakeTaker{gate: make(chan struct{}), asked: make(chan Request), gone: make(chan struct{})}
	base, end := newProxy(t, f, up, "")
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	get := func(ctx context.Context) {
		req, err := http.NewRequestWithContext(ctx, "GET", base, nil)
		if err == nil {
			var resp *http.Response
			if resp, err = client(t).Do(req); err == nil {
				_ = resp.Body.Close()
			}
		}
		done <- err
	}
	go get(ctx)
	<-f.asked
	cancel()
	<-f.gone
	<-done //nolint:errcheck // it has ended
	// The end of the task is that of its requests.
	go get(t.Context())
	<-f.asked
	f.gate <- struct{}{}
	<-reached
	end()
	<-ended
	<-done //nolint:errcheck // it has ended
	if resp, _ := fetch(t, client(t), "GET", base, ""); resp.StatusCode != http.StatusNotFound {
		t.Errorf("%s for a task that has ended", resp.Status)
	}
}

// TestProxySlotLost: the request ends at once; one that can be repeated is, with
// another slot.
func TestProxySlotLost(t *testing.T) {
	t.Parallel()
	f := &fakeTaker{slots: true}
	var seen atomic.Int64
	up := serve(t, false, func(_ http.ResponseWriter, req *http.Request) {
		if seen.Add(1)%2 == 1 {
			f.mu.Lock()
			close(f.lost[len(f.lost)-1])
			f.mu.Unlock()
			_, _ = io.Copy(io.Discard, req.Body)
			<-req.Context().Done()
		}
	})
	base, _ := newProxy(t, f, up, "")
	if resp, _ := fetch(t, client(t), "GET", base, ""); resp.StatusCode != 200 || seen.Load() != 2 {
		t.Errorf("%s after %d tries", resp.Status, seen.Load())
	}
	if resp, text := fetch(t, client(t), "POST", base, "x"); resp.StatusCode != 502 || !strings.Contains(text, "slot of this request was lost") {
		t.Errorf("%s %s", resp.Status, text)
	}
}

func TestProxyAnswers(t *testing.T) {
	t.Parallel()
	up := serve(t, false, func(w http.ResponseWriter, req *http.Request) {
		switch req.URL.Path {
		case "/api/old":
			http.Redirect(w, req, "/api/new?x=1", http.StatusFound)
		case "/api/away":
			http.Redirect(w, req, "https://example.com/api/new", http.StatusFound)
		default:
			fmt.Fprint(w, req.URL, " ", req.Header.Get(costHeader), req.Header.Get("X-Forwarded-For"))
		}
	})
	f := &fakeTaker{asked: make(chan Request, 9)}
	base, _ := newProxy(t, f, up, "/api")
	if _, text := fetch(t, client(t), "GET", base+"/old", ""); text != "/api/new?x=1 " {
		t.Errorf("a redirection leads to %q", text)
	}
	<-f.asked
	<-f.asked
	if _, text := fetch(t, client(t), "GET", base, "", costHeader, "tokens=5, bytes=7"); text != "/api " {
		t.Errorf("the base URL is that of %q", text)
	}
	want := []*volleyv1.Cost{{Dimension: "tokens", Amount: 5}, {Dimension: "bytes", Amount: 7}}
	if diff := cmp.Diff(want, (<-f.asked).Limits[0].GetCosts(), protocmp.Transform()); diff != "" {
		t.Error(diff)
	}
	c := client(t)
	c.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	if resp, _ := fetch(t, c, "GET", base+"/away", ""); resp.Header.Get("Location") != "https://example.com/api/new" {
		t.Errorf("a redirection elsewhere leads to %q", resp.Header.Get("Location"))
	}
	if resp, text := fetch(t, c, "GET", base, "", costHeader, "lots"); resp.StatusCode != 400 || !strings.Contains(text, costHeader) {
		t.Errorf("a bad header: %s %s", resp.Status, text)
	}
	if resp, _ := fetch(t, c, "GET", strings.Replace(base, "/llm", "x/llm", 1), ""); resp.StatusCode != 404 {
		t.Errorf("a guessed address: %s", resp.Status)
	}
	if resp, text := fetch(t, c, "GET", base+"x", ""); resp.StatusCode != 404 || !strings.Contains(text, `"llmx\"`) {
		t.Errorf("another limit: %s %s", resp.Status, text)
	}
	none, _ := newProxy(t, nil, up, "")
	if resp, text := fetch(t, c, "GET", none, ""); resp.StatusCode != 403 || !strings.Contains(text, "this worker has no limits") {
		t.Errorf("without limits: %s %s", resp.Status, text)
	}
}

func TestOpenRefuses(t *testing.T) {
	t.Parallel()
	p := NewProxy(slog.New(slog.DiscardHandler), nil)
	for _, bad := range []string{"", "api.example.com", "ftp://x", "http://", "http://a b"} {
		if _, _, err := p.Open(Requester{}, []*ProxyRoute{{Limit: "a", Upstream: bad}}); err == nil {
			t.Errorf("%q is taken for the URL of an API", bad)
		}
	}
	if p.server != nil {
		t.Error("it listens, for nobody")
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
}

// TestWayOpensAgain: a task that outlives the worker's process finds the next one where
// it knows the first, which has others by then.
func TestWayOpensAgain(t *testing.T) {
	t.Parallel()
	up := serve(t, false, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "served") })
	var old ProxyRoute
	for process := range 2 {
		p := NewProxy(slog.New(slog.DiscardHandler), nil)
		fresh := ProxyRoute{Limit: "a", Upstream: up.URL}
		for _, w := range []*ProxyRoute{&fresh, &old} {
			w.Upstream = up.URL
			was := w.URL
			if _, _, err := p.Open(Requester{Taker: &fakeTaker{}}, []*ProxyRoute{w}); err != nil || was != "" && was != w.URL {
				t.Fatalf("process %d: %q became %q: %v", process, was, w.URL, err)
			}
			if _, text := fetch(t, client(t), "GET", w.URL, ""); text != "served" {
				t.Errorf("process %d: %s: %s", process, w.URL, text)
			}
		}
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestProxyForbidden: the worker is no way around what is kept from tasks.
func TestProxyForbidden(t *testing.T) {
	t.Parallel()
	up := serve(t, false, func(http.ResponseWriter, *http.Request) { t.Error("it was reached") })
	at := netip.MustParseAddrPort(up.Listener.Addr().String())
	p := NewProxy(slog.New(slog.DiscardHandler), func(a netip.AddrPort) bool { return a == at })
	w := &ProxyRoute{Limit: "a", Upstream: up.URL}
	if _, _, err := p.Open(Requester{Taker: &fakeTaker{}}, []*ProxyRoute{w}); err != nil {
		t.Fatal(err)
	}
	if resp, text := fetch(t, client(t), "GET", w.URL, ""); resp.StatusCode != 400 || !strings.Contains(text, "tasks may not connect to "+at.String()) {
		t.Errorf("%s %s", resp.Status, text)
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
}
