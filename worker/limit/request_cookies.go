// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"crypto/rand"
	"encoding/hex"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/sitename"
)

// requestCookies has the cookies of one request for a page, through all its tries.
type requestCookies struct {
	store    *cookieStore
	page     *url.URL
	basePath string   // of the crawler's URL
	sessions []string // of the client's jar
	own      []string // the program's pairs of name and value that the page may get
	// forClient are the Set-Cookie headers of the response to the client.
	forClient []string
}

// setCookieHeader gives req the cookies for its next try.
func (rc *requestCookies) setCookieHeader(req *http.Request) {
	req.Header = req.Header.Clone() // the transport may still read that of the last try
	req.Header.Del("Cookie")
	if pairs := rc.store.mergeCookies(rc.own, rc.sessions, rc.page); len(pairs) > 0 {
		req.Header.Set("Cookie", strings.Join(pairs, "; "))
	}
}

// takeCookies stores the cookies of a response. The client gets copies that a program can read, as it must for a CSRF
// token, under a path that no request has.
func (rc *requestCookies) takeCookies(h http.Header) {
	for _, line := range h.Values("Set-Cookie") {
		pair, attributes, _ := strings.Cut(line, ";")
		pair = strings.TrimSpace(pair)
		c, err := http.ParseSetCookie(hex.EncodeToString([]byte(cookieName(pair))) + "=" + hex.EncodeToString([]byte(pair)) + ";" + attributes)
		if err != nil || len(line) > maxCookieBytes || !strings.Contains(pair, "=") || strings.HasPrefix(pair, sessionPrefix) {
			continue
		}
		c.Expires = parseCookieDate(c.RawExpires)
		if len(rc.sessions) == 0 {
			rc.sessions = []string{sessionPrefix + rand.Text()}
			rc.forClient = append(rc.forClient, rc.sessions[0]+"=1; Path="+rc.basePath)
		}
		rc.storeInSessions(c)
		if i := slices.IndexFunc(rc.own, hasNameOf(pair)); i >= 0 {
			rc.storeInSessions(&http.Cookie{Name: replacedPrefix + c.Name, Value: hex.EncodeToString([]byte(rc.own[i])), Domain: c.Domain, Path: c.Path})
		}
		scope := http.Cookie{Name: "x", Path: rc.basePath + "/cookies/" + url.PathEscape(sitename.Of(rc.page)), Expires: c.Expires, MaxAge: c.MaxAge}
		if !strings.Contains(pair, ",") { // some clients would see two cookies, the first without the path
			rc.forClient = append(rc.forClient, pair+strings.TrimPrefix(scope.String(), "x="))
		}
	}
}

func (rc *requestCookies) storeInSessions(c *http.Cookie) {
	for _, session := range rc.sessions {
		rc.store.storeCookie(jarKey{session, sitename.Of(rc.page)}, rc.page, c)
	}
}
