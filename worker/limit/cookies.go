// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"container/list"
	"encoding/hex"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strings"
	"sync"

	"golang.org/x/net/publicsuffix"

	"github.com/volley-batch/volley/internal/text/sitename"
)

const (
	// sessionPrefix begins the name of a cookie that identifies a client's jar. The rest of the name is random. So a
	// client whose first requests overlap keeps all the sessions that they get.
	sessionPrefix = "volley-session-"
	// replacedPrefix begins the name of an entry of a siteJar that is not sent. Its value is a cookie of the program
	// that the site has replaced or deleted, and which the client goes on sending.
	replacedPrefix = "replaced-"
	// maxCookieBytes bounds one Set-Cookie, maxJarBytes the cookies of one site, and maxStoreBytes all of a process.
	maxCookieBytes, maxJarBytes, maxStoreBytes = 8 << 10, 256 << 10, 8 << 20
	// cookieOverhead is about the bytes that a jar needs for a cookie besides its text.
	cookieOverhead = 512
)

// cookieStore keeps the cookies that sites set during a crawl. A client's own jar cannot: it sees all sites as one
// plain HTTP host, so Domain, Path and Secure mean nothing there. The client gets a session cookie instead, and a
// request with that gets the cookies of its page. A client without a jar has no cookies, and two jars share none.
//
// The zero value is ready. It is safe for concurrent use.
type cookieStore struct {
	mu    sync.Mutex
	jars  map[jarKey]*list.Element
	byUse list.List // of *siteJar, the last used first
	bytes int
	// ownSent has each of the program's own cookies with each origin to which the program has sent it.
	ownSent recentMap[bool]
}

type jarKey struct{ session, site string }

// siteJar has the cookies of one site. Names and values are in hex: package http refuses some that clients take, such as JSON.
type siteJar struct {
	key   jarKey
	jar   *cookiejar.Jar
	sizes map[string]int // in bytes, by host, scope and name
	bytes int
}

// splitCookies divides the Cookie headers of a request into sessions, and the program's own pairs of name and value.
func splitCookies(h http.Header) (sessions, own []string) {
	for pair := range strings.SplitSeq(strings.Join(h.Values("Cookie"), ";"), ";") {
		pair = strings.TrimSpace(pair)
		if strings.HasPrefix(pair, sessionPrefix) {
			sessions = append(sessions, cookieName(pair))
		} else if pair != "" {
			own = append(own, pair)
		}
	}
	return sessions, own
}

func cookieName(pair string) string {
	name, _, _ := strings.Cut(pair, "=")
	return strings.TrimSpace(name)
}

func hasNameOf(pair string) func(string) bool {
	return func(other string) bool { return cookieName(other) == cookieName(pair) }
}

// admitOwnCookies returns those of the program's cookies that a page may get. If another host has led to the page
// (bare), they are those that its origin has had before.
func (s *cookieStore) admitOwnCookies(own []string, page *url.URL, bare bool) (admitted []string) {
	for _, pair := range own {
		rest := "://" + strings.ToLower(page.Host) + " " + pair
		if !bare || s.ownSent.get(hashText(page.Scheme+rest)) || s.ownSent.get(hashText("http"+rest)) {
			s.ownSent.put(hashText(page.Scheme+rest), true)
			admitted = append(admitted, pair)
		}
	}
	return admitted
}

// mergeCookies returns the program's own cookies and the site's for a page. Of two with one name, the later set wins.
func (s *cookieStore) mergeCookies(own, sessions []string, page *url.URL) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	own = slices.Clone(own)
	var stored []string
	for _, session := range sessions {
		e := s.jars[jarKey{session, sitename.Of(page)}]
		earlier := stored
		if e == nil {
			continue
		}
		s.byUse.MoveToFront(e)
		for _, c := range e.Value.(*siteJar).jar.Cookies(page) {
			pair, _ := hex.DecodeString(c.Value) // takeCookies has encoded it
			if strings.HasPrefix(c.Name, replacedPrefix) {
				own = slices.DeleteFunc(own, func(other string) bool { return other == string(pair) })
			} else if !slices.ContainsFunc(earlier, hasNameOf(string(pair))) {
				stored = append(stored, string(pair))
			}
		}
	}
	return append(own, slices.DeleteFunc(stored, func(pair string) bool { return slices.ContainsFunc(own, hasNameOf(pair)) })...)
}

func (s *cookieStore) storeCookie(key jarKey, page *url.URL, c *http.Cookie) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.jars == nil {
		s.jars = map[jarKey]*list.Element{}
	}
	if s.jars[key] == nil {
		jar, _ := cookiejar.New(&cookiejar.Options{PublicSuffixList: publicsuffix.List}) // it never fails
		s.jars[key] = s.byUse.PushFront(&siteJar{key: key, jar: jar, sizes: map[string]int{}})
	}
	j, path := s.jars[key].Value.(*siteJar), c.Path
	if !strings.HasPrefix(path, "/") {
		path = page.Path[:strings.LastIndex(page.Path, "/")+1]
	}
	id := strings.Join([]string{page.Host, c.Domain, path, c.Name}, ";")
	growth := cookieOverhead + len(id) + len(c.Value) - j.sizes[id]
	if j.sizes[id] == 0 && j.bytes+growth > maxJarBytes {
		return
	}
	j.jar.SetCookies(page, []*http.Cookie{c})
	j.sizes[id], j.bytes, s.bytes = j.sizes[id]+growth, j.bytes+growth, s.bytes+growth
	for s.bytes > maxStoreBytes {
		oldest := s.byUse.Remove(s.byUse.Back()).(*siteJar)
		delete(s.jars, oldest.key)
		s.bytes -= oldest.bytes
	}
}
