// SPDX-License-Identifier: Apache-2.0

package sitename

import (
	"cmp"
	"net"
	"net/netip"
	"net/url"
	"strings"

	"golang.org/x/net/idna"
	"golang.org/x/net/publicsuffix"
)

// Of returns the registered domain of a page, or else its host and port.
func Of(page *url.URL) string {
	host := strings.ToLower(strings.TrimSuffix(page.Hostname(), "."))
	if _, err := netip.ParseAddr(host); err == nil || !strings.Contains(host, ".") {
		port := cmp.Or(page.Port(), map[string]string{"http": "80", "https": "443"}[page.Scheme])
		return net.JoinHostPort(host, port)
	}
	if ascii, err := idna.Lookup.ToASCII(host); err == nil {
		host = ascii
	}
	if site, err := publicsuffix.EffectiveTLDPlusOne(host); err == nil {
		return site
	}
	return host
}

// OriginOf returns what precedes the path in a text; empty: it is no URL of a web page.
func OriginOf(text string) string {
	text = strings.TrimSpace(text)
	scheme, rest, isURL := strings.Cut(text, "://")
	isWeb := strings.EqualFold(scheme, "http") || strings.EqualFold(scheme, "https")
	if !isURL || !isWeb {
		return ""
	}
	if end := strings.IndexAny(rest, "/?#"); end >= 0 {
		return text[:len(text)-len(rest)+end]
	}
	return text
}

// OfOrigin is Of for a result of OriginOf; empty: it names no host.
func OfOrigin(origin string) string {
	page, err := url.Parse(origin)
	if err != nil || page.Hostname() == "" {
		return ""
	}
	return Of(page)
}
