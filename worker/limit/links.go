// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const (
	// maxPageBytes bounds a page that is searched for links, since it is held in memory.
	maxPageBytes = 16 << 20
	// maxLinkDepth is that of meta.pagination.links.next.
	maxLinkDepth = 4
)

var (
	// linkRE matches the target and the parameters of one link in a Link header (RFC 8288).
	linkRE    = lazyregexp.New(`<([^>]*)>((?:[^<"]|"(?:[^"\\]|\\.)*")*)`)
	pageRelRE = lazyregexp.New(`(?i);\s*rel\s*=\s*(?:["'][\w ]*)?\b(?:next|prev|previous|first|last)\b`)
	// nextPathRE matches the members that lead to the URL of the next page, each after a dot.
	nextPathRE = lazyregexp.New(`(?i)[._:@]next[-_]?(?:page)?[-_.]?(?:url|uri|link|href)?$`)
)

// linkRewriter returns the URL by which a task reaches u through the proxy; empty: there is none. It may change u.
type linkRewriter func(u *url.URL) string

// rewriteHeaderLinks rewrites the headers that clients follow. Other links are data, and stay.
func rewriteHeaderLinks(resp *http.Response, rewrite linkRewriter) {
	resolve := func(link string) string {
		if link == "" {
			return link
		}
		u, err := parseLenientURL(link)
		if err != nil { // a client may still follow it, so a crawler gets a URL that it will refuse
			u = &url.URL{Scheme: "http", Opaque: url.PathEscape(link)}
		}
		return cmp.Or(rewrite(resp.Request.URL.ResolveReference(u)), link)
	}
	for _, name := range []string{"Location", "Operation-Location", "Azure-Asyncoperation"} {
		for i, link := range resp.Header[name] {
			resp.Header[name][i] = resolve(link)
		}
	}
	for i, list := range resp.Header["Link"] {
		for _, m := range linkRE.FindAllStringSubmatch(list, -1) {
			if pageRelRE.MatchString(m[2]) {
				list = strings.Replace(list, m[0], "<"+resolve(m[1])+">"+m[2], 1)
			}
		}
		resp.Header["Link"][i] = list
	}
}

// rewriteBodyLinks rewrites the links to the next page. A body without such links keeps its bytes and its encoding.
func rewriteBodyLinks(resp *http.Response, rewrite linkRewriter) {
	rewritePage := rewriteJSONPage
	if kind := resp.Header.Get("Content-Type"); xmlTypeRE.MatchString(kind) {
		rewritePage = rewriteXMLPage
	} else if !strings.Contains(kind, "json") {
		return
	}
	// Some APIs give the status 206 to every page but the last.
	if resp.StatusCode/100 != 2 || strings.HasPrefix(resp.Header.Get("Content-Range"), "bytes") || resp.ContentLength > maxPageBytes {
		return
	}
	body := peekBody(resp)
	plain, err := decompress(body, resp.Header.Values("Content-Encoding"))
	if err != nil {
		return
	}
	if page := rewritePage(plain, rewrite); page != nil {
		body.seen = nil
		resp.Body, resp.ContentLength = readCloser{io.MultiReader(page, plain), resp.Body}, -1
		dropHeadersOfBytes(resp.Header)
	}
}

// rewriteJSONPage returns what it has read of body with other links; nil: it has none. It waits only for an object
// at the beginning, so streams go on.
func rewriteJSONPage(body io.Reader, rewrite linkRewriter) io.Reader {
	decoder := jsontext.NewDecoder(io.LimitReader(body, maxPageBytes), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if decoder.PeekKind() != '{' {
		return nil
	}
	page, err := decoder.ReadValue()
	if err != nil {
		return nil
	}
	replacements := listLinkReplacements(page, "", maxLinkDepth, rewrite)
	if len(replacements) == 0 {
		return nil
	}
	return io.MultiReader(strings.NewReader(strings.NewReplacer(replacements...).Replace(string(page))), bytes.NewReader(decoder.UnreadBuffer()))
}

// listLinkReplacements returns pairs of old and new JSON strings for the absolute links to the next page in the value
// at path. Arrays hold the user's records, so they are only searched for items such as {"rel": "next", "href": …}.
func listLinkReplacements(value json.RawMessage, path string, depth int, rewrite linkRewriter) (pairs []string) {
	if depth < 0 || !bytes.Contains(value, []byte(`"http`)) {
		return nil
	}
	// Errors are ignored: the JSON is valid, and values of other types are not links.
	switch {
	case value[0] == '{':
		var members map[string]json.RawMessage
		_ = json.Unmarshal(value, &members)
		if string(members["rel"]) == `"next"` || string(members["relation"]) == `"next"` {
			path += ".next"
		}
		for name, member := range members {
			pairs = append(pairs, listLinkReplacements(member, path+"."+name, depth-1, rewrite)...)
		}
	case value[0] == '[' && strings.HasSuffix(strings.TrimSuffix(strings.ToLower(path), "s"), "link"):
		var items []json.RawMessage
		_ = json.Unmarshal(value, &items)
		for _, item := range items {
			pairs = append(pairs, listLinkReplacements(item, path, depth-1, rewrite)...)
		}
	case nextPathRE.MatchString(path):
		var link string
		_ = json.Unmarshal(value, &link)
		if u, err := parseLenientURL(link); err == nil {
			quoted, _ := json.Marshal(rewrite(u))
			if string(quoted) != `""` {
				pairs = []string{string(value), string(quoted)}
			}
		}
	}
	return pairs
}
