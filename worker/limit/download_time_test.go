// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestTimeLeftForADownload(t *testing.T) {
	t.Parallel()
	const s = time.Second
	for name, c := range map[string]struct {
		progress      downloadProgress
		timeout, left time.Duration
		rule          timeRule
	}{
		"nothing yet":               {downloadProgress{}, 0, 60 * s, stallRule},
		"4 kB a second":             {downloadProgress{bytes: 200_000, elapsed: 50 * s}, 0, 10 * s, rateRule},
		"a fast start is used up":   {downloadProgress{bytes: 800_000, elapsed: 99 * s}, 0, s, rateRule},
		"a large file, a slow line": {downloadProgress{bytes: 1 << 30, elapsed: 24 * time.Hour, hasLength: true}, 0, 60 * s, stallRule},
		"a radio station":           {downloadProgress{bytes: 20 << 20, elapsed: 590 * s}, 0, 10 * s, unsizedRule},
		"no size, a long timeout":   {downloadProgress{bytes: 20 << 20, elapsed: 590 * s}, time.Hour, 60 * s, stallRule},
		"a short timeout":           {downloadProgress{bytes: 1 << 20, elapsed: 4 * s, hasLength: true}, 10 * s, 6 * s, timeoutRule},
		"a second try":              {downloadProgress{elapsed: 4 * s, earlier: 5 * s}, 10 * s, s, timeoutRule},
	} {
		limits := defaultTimeLimits
		limits.timeout = c.timeout
		if left, rule := limits.timeLeft(c.progress); left != c.left || rule != c.rule {
			t.Errorf("%s: got %s by rule %d, want %s by rule %d", name, left, rule, c.left, c.rule)
		}
	}
}

//test:system
func TestDownloadOfAnEndlessBodyEnds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status int
		kind   string
		change func(*downloadTimeLimits)
		want   string
	}{
		{200, "image/png", func(l *downloadTimeLimits) { l.grace = time.Millisecond }, "/live: the server sends less than 8 kB a second"},
		{200, "image/png", func(l *downloadTimeLimits) { l.unsized = time.Millisecond }, "/live: it states no size and has not ended after 1ms"},
		{200, "application/json", func(l *downloadTimeLimits) { l.timeout = time.Millisecond }, "within the job's timeout of 1ms"},
		{302, "text/html", nil, "content: /next"},
		{404, "text/html", nil, "404 Not Found"},
		{403, "application/json", nil, "403 Forbidden"},
		{400, "application/json", nil, "400 Bad Request"},
		{429, "application/json", nil, "content: /live"},
		{502, "text/html", nil, "content: /live"},
	} {
		t.Run(strconv.Itoa(c.status), func(t *testing.T) {
			t.Parallel()
			var tries atomic.Int32
			site := serve(t, false, func(w http.ResponseWriter, req *http.Request) {
				if req.URL.Path == robotsPath {
					return
				}
				if tries.Add(1) > 1 {
					fmt.Fprint(w, req.URL.Path)
					return
				}
				w.Header().Set("Content-Type", c.kind)
				w.Header().Set("Location", "/next")
				w.WriteHeader(c.status)
				for ticks := time.Tick(50 * time.Millisecond); req.Context().Err() == nil; <-ticks {
					fmt.Fprint(w, " ")
					_ = http.NewResponseController(w).Flush()
				}
			})
			d := newTestDownloader(t, &fakeTaker{}, nil)
			if c.change != nil {
				c.change(&d.timeLimits)
			}
			if got := downloadText(t, d, site.URL+"/live"); !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
