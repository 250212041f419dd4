// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"net/url"
	"strings"
)

// normalizeURL returns a URL without the white space around it, and with the usual spelling of its scheme. Spark and
// Hadoop write s3a://, s3n:// and file:/path. Other text is returned as it is, since a path may begin with a space.
func normalizeURL(text string) string {
	trimmed := strings.TrimSpace(text)
	scheme, rest, _ := strings.Cut(trimmed, ":")
	if !strings.HasPrefix(rest, "/") {
		return text
	}
	hasHost := strings.HasPrefix(rest, "//")
	switch usual := strings.ToLower(scheme); {
	case usual == "file" && !hasHost:
		return "file://" + rest
	case !hasHost:
		return text
	case usual == "s3a", usual == "s3n":
		return "s3:" + rest
	case usual != scheme:
		return usual + ":" + rest
	}
	return trimmed
}

// pathOfFileURL returns the path in a normalized file:// URL, unless that names another host. Hadoop escapes nothing,
// so ? and # belong to the path, and a path with a stray % is taken as it is written.
func pathOfFileURL(text string) (path string, isLocal bool) {
	path = strings.TrimPrefix(strings.TrimPrefix(text, "file://"), "localhost")
	if !strings.HasPrefix(path, "/") {
		return "", false
	}
	if unescaped, err := url.PathUnescape(path); err == nil {
		return unescaped, true
	}
	return path, true
}
