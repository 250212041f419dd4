// SPDX-License-Identifier: Apache-2.0

package robots

import (
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	compatibleRE = lazyregexp.New(`(?i)\bcompatible; *([^/;) ]+)`)
	commentRE    = lazyregexp.New(`\([^)]*\)`)
	// browserRE matches the products that browsers name (MDN, "User-Agent").
	browserRE = lazyregexp.New(`(?i)^(mozilla|applewebkit|chrome|chromium|headlesschrome|crios|edg|edge|firefox|gecko|like|mobile|msie|opr|safari|trident|ubuntu|version)(/|$)`)
	productRE = lazyregexp.New(`^[A-Za-z][\w.-]*(/|$)`)
)

// CrawlerName returns the product in a User-Agent header by which robots.txt knows the crawler. That is the
// first, unless it presents itself as a browser: then the one after "compatible;", or the first that no
// browser has.
func CrawlerName(userAgent string) string {
	if m := compatibleRE.FindStringSubmatch(userAgent); m != nil && !browserRE.MatchString(m[1]) {
		return m[1]
	}
	first, _, _ := strings.Cut(userAgent, " ")
	if !browserRE.MatchString(first) {
		return first
	}
	for product := range strings.FieldsSeq(commentRE.ReplaceAllString(userAgent, " ")) {
		if productRE.MatchString(product) && !browserRE.MatchString(product) {
			return product
		}
	}
	return first
}
