// SPDX-License-Identifier: Apache-2.0

package robots

import (
	"fmt"
	"strconv"
	"strings"
)

// delimiters mean something else when they are escaped: in a URL, or in a pattern.
const delimiters = "/?&=*$"

var (
	// escapeSpecial is for URLs: a pattern has %2A and %24 for their * and $ (RFC 9309, 2.2.3).
	escapeSpecial   = strings.NewReplacer("*", "%2A", "$", "%24")
	escapeSlashes   = strings.NewReplacer("/", "%2F", "?", "%3F")
	unescapeSlashes = strings.NewReplacer("%2F", "/", "%3F", "?")
)

// normalizePath gives each octet one spelling, so that a rule matches whether it or the URL escapes
// it (RFC 9309, 2.2.2). Visible ASCII is plain, except for % and #, and all else is escaped in upper case.
// Delimiters stay plain or escaped as they are.
func normalizePath(path string) string {
	var b strings.Builder
	for i := 0; i < len(path); i++ {
		c, wasEscaped := path[i], false
		if c == '%' && i+2 < len(path) {
			if n, err := strconv.ParseUint(path[i+1:i+3], 16, 8); err == nil {
				c, wasEscaped = byte(n), true
				i += 2
			}
		}
		if c <= ' ' || c >= 0x7f || c == '%' || c == '#' || wasEscaped && strings.IndexByte(delimiters, c) >= 0 {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

// normalizePattern is normalizePath for the value of a rule, in which only a $ at the end is special.
func normalizePattern(value string) string {
	value, whole := strings.CutSuffix(normalizePath(value), "$")
	value = replaceInQuery(strings.ReplaceAll(value, "$", "%24"), unescapeSlashes)
	if whole {
		value += "$"
	}
	return value
}

// replaceInQuery applies r to what follows the first question mark.
func replaceInQuery(path string, r *strings.Replacer) string {
	if before, query, ok := strings.Cut(path, "?"); ok {
		return before + "?" + r.Replace(query)
	}
	return path
}
