// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/andybalholm/brotli"
	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/testing/protocmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// web is a crawler's URL, and all the sites there are.
type web struct {
	base string
	// passed is by how much the crawler's clock has been moved.
	passed atomic.Int64
	client *http.Client
	waits  Waits
}

func newWeb(t *testing.T, f Taker, sites http.HandlerFunc) *web {
	t.Helper()
	s := serve(t, false, sites)
	p := NewProxy(slog.New(slog.DiscardHandler), nil)
	p.retryBackoff = time.Microsecond
	p.jitter = func(most time.Duration) time.Duration {
		if most != 2*time.Millisecond && most != maxSpacing/10 {
			t.Errorf("a jitter of up to %s", most)
		}
		return 0
	}
	p.crawlTransport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, network, s.Listener.Addr().String())
	}
	p.crawlTransport.DialTLSContext = p.crawlTransport.DialContext // https without a certificate
	w := &web{client: client(t)}
	w.client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	p.robots.now = func() time.Time { return time.Now().Add(time.Duration(w.passed.Load())) }
	way := &ProxyRoute{Limit: "web", Agent: "volley-crawler/1 (+a@b)"}
	if _, _, err := p.Open(Requester{Taker: f, Job: 3, Waits: &w.waits}, []*ProxyRoute{way}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	w.base = way.URL
	return w
}

func TestCrawl(t *testing.T) {
	t.Parallel()
	const robots = "User-agent: *\nDisallow: /private\nCrawl-delay: 0.02\n\nUser-agent: mybot\nCrawl-delay: 90\n"
	f := &fakeTaker{asked: make(chan Request, 9)}
	x := newWeb(t, f, func(w http.ResponseWriter, req *http.Request) {
		switch req.URL.Path {
		case "/robots.txt":
			fmt.Fprint(w, robots)
		case "/near":
			http.Redirect(w, req, "/b?c=d", http.StatusFound)
		case "/far":
			http.Redirect(w, req, "https://example.org/b", http.StatusFound)
		default:
			fmt.Fprintf(w, "%s %s %s%s%s", req.Host, req.URL, req.UserAgent(), req.Header["Authorization"], req.Header["Referer"])
		}
	})
	const page = "/http://www.Example.co.uk/a%2Fb?c=%zz"
	const ours = "volley-crawler/1 (+a@b)"
	for _, tt := range []struct {
		name, path string
		header     []string
		status     int
		want       string // in the answer, or in where it leads
	}{
		{"robots.txt itself", "/http://example.co.uk/robots.txt", nil, 200, robots},
		{"a page", page, nil, 200, "www.Example.co.uk /a%2Fb?c=%zz " + ours + "[][]"},
		{"a lost slash", "/http:/example.co.uk", nil, 200, "example.co.uk / "},
		{"a library", page, []string{"User-Agent", "python-requests/2.32"}, 200, ours},
		{"its own name", page, []string{"User-Agent", "zebot/1.0", "Authorization", "x"}, 200, " zebot/1.0[x][]"},
		{"from another page", page, []string{"Referer", x.base + "/-/http://a.b/c"}, 200, "[][http://a.b/c]"},
		{"disallowed", "/http://example.co.uk/private?x", nil, 403, "volley: http://example.co.uk/robots.txt does not allow volley-crawler/1 to fetch /private?x: Disallow: /private\""},
		{"allowed to this one", "/http://example.co.uk/private", []string{"User-Agent", "Mozilla/5.0 (compatible; MyBot/2; +x)"}, 200, "MyBot"},
		{"redirected", "/http://example.co.uk/near", nil, 302, x.base + "/http://example.co.uk/b?c=d"},
		{"sent elsewhere", "/http://example.co.uk/far", nil, 302, x.base + "/https://example.org/b"},
		{"with a password", "/http://example.co.uk/far", []string{"Authorization", "x"}, 302, x.base + "/-/https://example.org/b"},
		{"with its own cookie", "/http://example.co.uk/far", []string{"Cookie", "a=b"}, 302, x.base + "/-/https://example.org/b"},
		{"from elsewhere", "/-/http://example.co.uk/", []string{"Authorization", "secret"}, 200, ours + "[][]"},
		{"no page", "", nil, 400, "$VOLLEY_CRAWL_URL/https://example.com/page"},
		{"no scheme", "/example.com/a", nil, 400, "with its scheme"},
		{"a file", "/file:///etc/passwd", nil, 400, "with its scheme"},
		{"a password", "/http://a:b@example.com/", nil, 400, "without a password"},
	} {
		resp, text := fetch(t, x.client, "GET", x.base+tt.path, "", tt.header...)
		if at := resp.Header.Get("Location"); at != "" {
			text = at
		}
		if resp.StatusCode != tt.status || !strings.Contains(text, tt.want) {
			t.Errorf("%s: %s %s\nwant %d %s", tt.name, resp.Status, text, tt.status, tt.want)
		}
		for len(f.asked) > 0 {
			use := (<-f.asked).Limits[0]
			spacing := int64(20)
			if strings.Contains(tt.name, "this one") {
				spacing = maxSpacing.Milliseconds()
			}
			if use.GetSpacingMs() == 0 {
				spacing = 0 // of robots.txt
			}
			want := &volleyv1.LimitUse{Name: "web", Key: "example.co.uk", SpacingMs: spacing}
			if diff := cmp.Diff(want, use, protocmp.Transform()); diff != "" {
				t.Errorf("%s: %s", tt.name, diff)
			}
		}
	}
}

// TestCrawlAsksOnce: however many want its pages, a site is asked once for its rules, and
// by the next one when the first has gone.
func TestCrawlAsksOnce(t *testing.T) {
	t.Parallel()
	var asked, pages atomic.Int64
	arrived := make(chan struct{})
	x := newWeb(t, &fakeTaker{}, func(_ http.ResponseWriter, req *http.Request) {
		if req.URL.Path != robotsPath {
			pages.Add(1)
		} else if asked.Add(1) == 1 {
			arrived <- struct{}{}
			<-req.Context().Done()
		}
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	get := func(ctx context.Context) {
		req, err := http.NewRequestWithContext(ctx, "GET", x.base+"/http://example.com/a", nil)
		if err == nil {
			var resp *http.Response
			if resp, err = x.client.Do(req); err == nil {
				err = resp.Body.Close()
			}
		}
		done <- err
	}
	go get(ctx)
	<-arrived
	for range 20 {
		go get(t.Context())
	}
	cancel()
	failed := 0
	for range 21 {
		if err := <-done; err != nil {
			failed++
		}
	}
	if failed != 1 || asked.Load() != 2 || pages.Load() != 20 {
		t.Errorf("%d failed, robots.txt was read %d times, and %d pages; want 1, 2, 20", failed, asked.Load(), pages.Load())
	}
}

// TestCrawlRules: what becomes of a site by the answer for its robots.txt, and until when.
func TestCrawlRules(t *testing.T) {
	t.Parallel()
	const rules = "User-agent: *\nDisallow: /"
	closed := func(w http.ResponseWriter) { fmt.Fprint(w, rules) }
	packed := func(encoding, text string) func(http.ResponseWriter, *http.Request) {
		return func(w http.ResponseWriter, _ *http.Request) {
			if encoding != "" {
				w.Header().Set("Content-Encoding", encoding)
			}
			fmt.Fprint(w, text)
		}
	}
	for _, tt := range []struct {
		name   string
		answer func(http.ResponseWriter, *http.Request)
		status int
		until  time.Duration
	}{
		{"there is none", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(404) }, 200, maxRobotsTTL},
		{"it fails", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(500) }, 503, robotsRetryAfter},
		{"it is too busy", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(429) }, 503, robotsRetryAfter},
		{"it wants a pause", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "7200")
			w.WriteHeader(503)
		}, 503, 2 * time.Hour},
		{"it cuts off", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, 503, robotsRetryAfter},
		{"for an hour", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Cache-Control", "public, max-age=3600")
			closed(w)
		}, 403, time.Hour},
		{"not to be kept", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Cache-Control", "no-store")
			closed(w)
		}, 403, minRobotsTTL},
		{"elsewhere", func(w http.ResponseWriter, req *http.Request) {
			if req.Host == "example.org" {
				closed(w)
				return
			}
			http.Redirect(w, req, "http://example.org/robots.txt", http.StatusMovedPermanently)
		}, 403, maxRobotsTTL},
		{"round and round", func(w http.ResponseWriter, req *http.Request) {
			http.Redirect(w, req, "/robots.txt?x", http.StatusMovedPermanently)
		}, 200, maxRobotsTTL},
		{"gzip", packed("gzip", pack(t, "gzip", rules)), 403, maxRobotsTTL},
		{"gzip that is not said", packed("", pack(t, "gzip", rules)), 403, maxRobotsTTL},
		{"gzip that is not done", packed("gzip", rules), 403, maxRobotsTTL},
		{"zlib", packed("deflate", pack(t, "zlib", rules)), 403, maxRobotsTTL},
		{"deflate", packed("Deflate", pack(t, "deflate", rules)), 403, maxRobotsTTL},
		{"brotli", packed("br", pack(t, "br", rules)), 403, maxRobotsTTL},
		{"zstd", packed("zstd", pack(t, "zstd", rules)), 403, maxRobotsTTL},
		{"twice", packed("br, gzip", pack(t, "gzip", pack(t, "br", rules))), 403, maxRobotsTTL},
		{"nothing, compressed", packed("gzip", ""), 200, maxRobotsTTL},
		{"half of it", packed("gzip", pack(t, "gzip", rules)[:20]), 503, robotsRetryAfter},
		{"an unknown encoding", packed("lzma", rules), 503, robotsRetryAfter},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			var asked atomic.Int64
			x := newWeb(t, &fakeTaker{}, func(w http.ResponseWriter, req *http.Request) {
				if req.URL.Path == robotsPath {
					asked.Add(1)
					tt.answer(w, req)
				}
			})
			before := int64(0)
			for _, step := range []struct {
				passes time.Duration
				asks   bool
			}{{0, true}, {tt.until - time.Minute, false}, {time.Minute, true}} {
				x.passed.Add(int64(step.passes))
				resp, text := fetch(t, x.client, "GET", x.base+"/http://example.com/a", "")
				if resp.StatusCode != tt.status || (resp.Header.Get("Retry-After") != "") != (tt.status == 503) {
					t.Errorf("%s %s %s, want %d", resp.Status, resp.Header, text, tt.status)
				}
				if now := asked.Load(); now > before != step.asks {
					t.Errorf("%s later: asked %d times, and %d before", step.passes, now, before)
				} else {
					before = now
				}
			}
		})
	}
}

// pack compresses a text as a server may.
func pack(t *testing.T, encoding, text string) string {
	t.Helper()
	var b strings.Builder
	var w io.WriteCloser
	var err error
	switch encoding {
	case "gzip":
		w = gzip.NewWriter(&b)
	case "zlib":
		w = zlib.NewWriter(&b)
	case "deflate":
		w, err = flate.NewWriter(&b, flate.BestSpeed)
	case "br":
		w = brotli.NewWriter(&b)
	case "zstd":
		w, err = zstd.NewWriter(&b)
	}
	if err == nil {
		_, err = io.WriteString(w, text)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// TestCrawlKnownRules: those that were read hold on while the site says nothing.
func TestCrawlKnownRules(t *testing.T) {
	t.Parallel()
	var down atomic.Bool
	x := newWeb(t, &fakeTaker{}, func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == robotsPath && down.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	for range 2 {
		if resp, text := fetch(t, x.client, "GET", x.base+"/http://example.com/a", ""); resp.StatusCode != 200 {
			t.Errorf("%s %s", resp.Status, text)
		}
		x.passed.Add(int64(maxRobotsTTL))
		down.Store(true)
	}
}

// TestCrawlRefused: one site that has had enough holds up itself alone.
func TestCrawlRefused(t *testing.T) {
	t.Parallel()
	var seen atomic.Int64
	f := &fakeTaker{}
	x := newWeb(t, f, func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path != robotsPath && seen.Add(1) == 1 {
			w.Header().Set("Retry-After", "0.009")
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	if resp, text := fetch(t, x.client, "GET", x.base+"/http://a.example.com/a", ""); resp.StatusCode != 200 {
		t.Errorf("%s %s", resp.Status, text)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	want := map[string][]Signal{"web": {{Refused: true, Reason: "503 Service Unavailable", Job: 3, Hold: 9 * time.Millisecond, Key: "example.com"}}}
	if diff := cmp.Diff(want, f.signals); diff != "" {
		t.Error(diff)
	}
}

// TestCrawlForbidden: neither pages nor their rules are a way around the sandbox, and
// nothing is learned of a site by that.
func TestCrawlForbidden(t *testing.T) {
	t.Parallel()
	up := serve(t, false, func(http.ResponseWriter, *http.Request) { t.Error("it was reached") })
	p := NewProxy(slog.New(slog.DiscardHandler), func(netip.AddrPort) bool { return true })
	w := &ProxyRoute{Limit: "web", Agent: "x"}
	if _, _, err := p.Open(Requester{Taker: &fakeTaker{}}, []*ProxyRoute{w}); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/", "/robots.txt", "/"} {
		if resp, text := fetch(t, client(t), "GET", w.URL+"/"+up.URL+path, ""); resp.StatusCode != 400 || !strings.Contains(text, "tasks may not connect to") {
			t.Errorf("%s %s", resp.Status, text)
		}
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
}

// TestForget: what is known of sites does not grow without end.
func TestForget(t *testing.T) {
	t.Parallel()
	o := robotsCache{entries: make(map[string]*robotsEntry)}
	for i := range 1000 {
		x := &robotsEntry{}
		o.entries[fmt.Sprint(i)] = x
		o.resize(x, 500<<10)
		if o.entries[fmt.Sprint(i)] != x {
			t.Fatal("the newest is forgotten")
		}
	}
	sum := 0
	for _, x := range o.entries {
		sum += x.size
	}
	if sum != o.size || sum > maxRobotsCacheBytes || sum < maxRobotsCacheBytes-500<<10 {
		t.Errorf("%d sites of %d bytes, counted as %d", len(o.entries), sum, o.size)
	}
}

func TestOneFailureOfRobotsFailsNoPage(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(http.ResponseWriter){
		"500":    func(w http.ResponseWriter) { w.WriteHeader(500) },
		"429":    func(w http.ResponseWriter) { w.WriteHeader(429) },
		"closed": func(http.ResponseWriter) { panic(http.ErrAbortHandler) },
		"cut": func(w http.ResponseWriter) {
			w.Header().Set("Content-Length", "99")
			fmt.Fprint(w, "User-agent: *")
		},
	} {
		var asked atomic.Int64
		x := newWeb(t, &fakeTaker{}, func(w http.ResponseWriter, _ *http.Request) {
			if asked.Add(1) == 1 {
				fail(w)
			}
		})
		if resp, text := fetch(t, x.client, "GET", x.base+"/http://a.test/a", ""); resp.StatusCode != 200 || asked.Load() != 3 {
			t.Errorf("%s: %s %s after %d requests", name, resp.Status, text, asked.Load())
		}
	}
}
