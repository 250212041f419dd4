// SPDX-License-Identifier: Apache-2.0

package crawl

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// linksPerPage is to how many new pages one links. As many links lead back to the first pages, as a menu does.
const linksPerPage = 10

// filler brings a page to about 10 KB.
var filler = strings.Repeat("<p>Lorem ipsum dolor sit amet, consectetur adipiscing elit, sed do eiusmod tempor.</p>\n", 110)

// site serves a tree of pages, and logs the requests.
type site struct {
	origin  string
	pages   int
	latency time.Duration

	mu       sync.Mutex
	arrivals []time.Time // with that of robots.txt
	fetches  []int       // by page
}

// startSites serves sites until the benchmark ends. The first is the slow one.
func startSites(b *testing.B, count, pages int) []*site {
	sites := make([]*site, count)
	for n := range sites {
		listener, err := net.Listen("tcp", fmt.Sprintf("127.0.%d.%d:0", 1+n/250, 1+n%250))
		if err != nil {
			b.Fatal(err)
		}
		s := &site{origin: "http://" + listener.Addr().String(), pages: pages, latency: *latency, fetches: make([]int, pages)}
		if n == 0 {
			s.latency = *slowLatency
		}
		server := &http.Server{Handler: s, ReadHeaderTimeout: time.Minute}
		go func() { _ = server.Serve(listener) }() // until it is closed
		b.Cleanup(func() { _ = server.Close() })
		sites[n] = s
	}
	return sites
}

func (s *site) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	page, err := strconv.Atoi(strings.TrimPrefix(req.URL.Path, "/page/"))
	isPage := err == nil && page >= 0 && page < s.pages
	s.mu.Lock()
	s.arrivals = append(s.arrivals, time.Now())
	if isPage {
		s.fetches[page]++
	}
	s.mu.Unlock()
	time.Sleep(s.latency)
	text := []byte("User-agent: *\nDisallow: /private\n")
	switch {
	case isPage:
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		text = s.renderPage(page)
	case req.URL.Path != "/robots.txt":
		w.WriteHeader(http.StatusNotFound)
	}
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	_, _ = w.Write(text) // a page that is lost shows as a missing result
}

func (s *site) renderPage(page int) []byte {
	text := append(make([]byte, 0, 2*len(filler)), `<html><body><a href="https://elsewhere.example/">a friend</a>`...)
	for n := range linksPerPage {
		for _, target := range []int{n, page*linksPerPage + n + 1} {
			if target < s.pages {
				text = fmt.Appendf(text, `<a href="/page/%d">next</a>`, target)
			}
		}
	}
	return append(text, filler...)
}

// leastTime is how long the site takes at a rate if the crawler itself takes no time. It reads robots.txt first, and
// learns of a page from the answer that links to it.
func (s *site) leastTime(rate int) time.Duration {
	spacing := time.Second / time.Duration(rate)
	asked := make([]time.Duration, s.pages)
	asked[0] = max(spacing, s.latency)
	for page := 1; page < s.pages; page++ {
		asked[page] = max(asked[page-1]+spacing, asked[(page-1)/linksPerPage]+s.latency)
	}
	return asked[s.pages-1] + s.latency
}

// mostInOneSecond returns the most requests that have arrived in any second.
func (s *site) mostInOneSecond() (most int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first := 0
	for last, at := range s.arrivals {
		for at.Sub(s.arrivals[first]) >= time.Second {
			first++
		}
		most = max(most, last-first+1)
	}
	return most
}

// lastArrival is zero if no request has come.
func (s *site) lastArrival() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.arrivals) == 0 {
		return time.Time{}
	}
	return s.arrivals[len(s.arrivals)-1]
}

// firstMissingPage returns -1 if all were fetched.
func (s *site) firstMissingPage() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Index(s.fetches, 0)
}
