// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func newTestDownloader(t *testing.T, taker Taker, forbidden func(netip.AddrPort) bool) *Downloader {
	t.Helper()
	p := NewProxy(slog.New(slog.DiscardHandler), forbidden)
	p.retryBackoff = time.Microsecond
	d, err := NewDownloader(p, Requester{Taker: taker, Job: 3}, "web", "volley-crawler/1", 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		d.Close()
		_ = p.Close()
	})
	return d
}

// downloadText returns the content of a URL, or the error.
func downloadText(t *testing.T, d *Downloader, link string) string {
	t.Helper()
	out, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	if err := d.Download(t.Context(), link, out); err != nil {
		return err.Error()
	}
	content, _ := os.ReadFile(out.Name())
	return "content: " + string(content)
}

func TestDownloader(t *testing.T) {
	t.Parallel()
	var tries atomic.Int32
	site := serve(t, false, func(w http.ResponseWriter, req *http.Request) {
		path := req.URL.Path
		if fault, isOnce := strings.CutPrefix(path, "/once"); isOnce {
			if tries.Add(1) == 1 {
				path = fault
			}
		}
		switch path {
		case "/robots.txt":
			fmt.Fprint(w, "User-agent: *\nDisallow: /private\n")
		case "/404", "/429", "/500", "/503":
			w.WriteHeader(map[string]int{"/404": 404, "/429": 429, "/500": 500, "/503": 503}[path])
		case "/moved":
			http.Redirect(w, req, "/a", http.StatusFound)
		case "/sloppy":
			w.Header().Set("Location", "/a b.jpg?x=c d&t=猫")
			w.WriteHeader(http.StatusFound)
		case "/loop":
			http.Redirect(w, req, "/loop", http.StatusFound)
		case "/mail":
			http.Redirect(w, req, "mailto:ann", http.StatusFound)
		case "/cut":
			w.Header().Set("Content-Length", "900")
			fmt.Fprint(w, strings.Repeat("x", 99))
		case "/large":
			_ = http.NewResponseController(w).Flush()
			fmt.Fprint(w, strings.Repeat("x", 2<<20))
		case "/stalls":
			_ = http.NewResponseController(w).Flush()
			<-req.Context().Done()
		default:
			fmt.Fprint(w, req.URL.RequestURI())
		}
	})
	taker := &fakeTaker{asked: make(chan Request, 200)}
	d := newTestDownloader(t, taker, nil)
	d.maxBytes = 1 << 20
	for path, want := range map[string]string{
		"/a b%.jpg?q=c d#top": "content: /a%20b%25.jpg?q=c%20d",
		"/moved":              "content: /a",
		"/a?t=猫&s=%2F+|<":     "content: /a?t=%E7%8C%AB&s=%2F+|%3C",
		"/sloppy":             "content: /a%20b.jpg?x=c%20d&t=%E7%8C%AB",
		"/once/429":           "content: /once/429",
		"/once/500":           "content: /once/500",
		"/once/503":           "content: /once/503",
		"/once/cut":           "content: /once/cut",
		"/404":                "/404: 404 Not Found",
		"/500":                "/500: 500 Internal Server Error",
		"/cut":                "cut off: unexpected EOF",
		"/loop":               "it redirects more than 10 times",
		"/mail":               "it redirects to something other than HTTP",
		"/large":              "it has more than 1 MiB",
		"/private":            "Disallow: /private",
	} {
		tries.Store(0)
		if got := downloadText(t, d, site.URL+path); !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
	if use := (<-taker.asked).Limits[0]; use.GetName() != "web" || "http://"+use.GetKey() != site.URL {
		t.Errorf("a permit of %v", use)
	}
	d.timeLimits.stall = time.Millisecond
	if got := downloadText(t, d, site.URL+"/stalls"); !strings.Contains(got, "has sent nothing") {
		t.Error(got)
	}
}

func TestDownloaderReachesOnlyWhatTasksMay(t *testing.T) {
	t.Parallel()
	closed := serve(t, false, func(http.ResponseWriter, *http.Request) { t.Error("the closed server has got a request") })
	open := serve(t, false, func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/moved" {
			http.Redirect(w, req, closed.URL+"/a", http.StatusFound)
		}
	})
	d := newTestDownloader(t, &fakeTaker{}, func(at netip.AddrPort) bool { return "http://"+at.String() == closed.URL })
	for _, link := range []string{closed.URL + "/a", open.URL + "/moved"} {
		if got := downloadText(t, d, link); !strings.Contains(got, "tasks may not connect to") {
			t.Errorf("%s: %s", link, got)
		}
	}
}
