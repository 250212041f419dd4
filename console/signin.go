// SPDX-License-Identifier: Apache-2.0

package console

import (
	"crypto/rand"
	"crypto/subtle"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

const linkLifetime = time.Minute

// A signInLink is the latest link. Earlier ones are void.
type signInLink struct {
	mu    sync.Mutex
	token string
	// expires is zero once the link is used.
	expires time.Time
}

func (l *signInLink) renew() (token string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.token, l.expires = rand.Text(), time.Now().Add(linkLifetime)
	return l.token
}

// redeem uses the link up, if token is that of the latest.
func (l *signInLink) redeem(token string) (isLatest, isValid bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !isSameSecret(token, l.token) {
		return false, false
	}
	isValid, l.expires = time.Now().Before(l.expires), time.Time{}
	return true, isValid
}

func isSameSecret(given, secret string) bool {
	return secret != "" && subtle.ConstantTimeCompare([]byte(given), []byte(secret)) == 1
}

// isKnownHost reports whether a Host header is one that a foreign site cannot point at this machine through DNS.
// The port does not count, since ssh -L changes it.
func isKnownHost(header string, names []string) bool {
	host := (&url.URL{Host: header}).Hostname()
	isHost := func(name string) bool { return strings.EqualFold(name, host) }
	_, err := netip.ParseAddr(host)
	return err == nil || isHost("localhost") || slices.ContainsFunc(names, isHost)
}

func setProtectionHeaders(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; "+
		"connect-src 'self'; form-action 'self'; base-uri 'self'; frame-ancestors 'none'")
	h.Set("Cache-Control", "no-store")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
}
