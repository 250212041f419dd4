// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"net/url"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	// urlPartsRE matches what precedes the query, the query, and the fragment.
	urlPartsRE = lazyregexp.New(`(?s)^([^?#]*)([^#]*)(.*)$`)
	// absoluteRE matches a link with a scheme or a host.
	absoluteRE = lazyregexp.New(`^([a-zA-Z][a-zA-Z0-9+.-]*:|//)`)
)

// parseLenientURL is url.Parse for the URLs that sites write and clients accept, such as /50%-off.
func parseLenientURL(link string) (*url.URL, error) {
	m := urlPartsRE.FindStringSubmatch(strings.TrimSpace(link))
	path, query, fragment := escapeStrayBytes(m[1]), strings.ReplaceAll(m[2], "\t", "%09"), escapeStrayBytes(m[3])
	if path != "" && path[0] != '/' && !absoluteRE.MatchString(path) {
		path = "./" + path // the first segment may have a colon
	}
	return url.Parse(path + query + fragment)
}

// PathOfURL returns the unescaped path that a Downloader asks for; empty: the URL has none, or is not valid.
func PathOfURL(link string) string {
	page, err := parseLenientURL(link)
	if err != nil {
		return ""
	}
	return page.Path
}

// escapeQuery escapes what may not be sent in a query. Like a browser it leaves the rest, which a signature may cover.
func escapeQuery(query string) string {
	var b strings.Builder
	for i := range len(query) {
		if c := query[i]; c <= ' ' || c > '~' || strings.IndexByte(`"<>`, c) >= 0 {
			b.WriteString(url.PathEscape(query[i : i+1]))
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

// escapeStrayBytes escapes what a path may not have, and keeps its escapes. With one such byte, package url would
// refuse the path or encode it anew, which turns %2F into a slash.
func escapeStrayBytes(path string) string {
	var b strings.Builder
	for i := range len(path) {
		c := path[i]
		isStray := c <= ' ' || c > '~' || strings.IndexByte("\"<>\\^`{|}", c) >= 0
		if c == '%' {
			_, err := url.PathUnescape(path[i:min(i+3, len(path))])
			isStray = err != nil
		}
		if isStray {
			b.WriteString(url.PathEscape(path[i : i+1]))
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}
