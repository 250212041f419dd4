// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	xmlTypeRE = lazyregexp.New(`(?i)/(?:(?:atom|rss|gml)\+)?xml\b`)
	// pagingElementRE matches the elements below the root that describe the page. Others hold the user's records.
	pagingElementRE = lazyregexp.New(`(?i)^(?:channel|links?|paging|pagination|meta|metadata|next.*|href|url)$`)
	nextRelRE       = lazyregexp.New(`(?i)\srel\s*=\s*["']next["']`)
	// xmlLinkRE matches the name of an attribute, if any, and as much of a URL as needs no escapes.
	xmlLinkRE = lazyregexp.New(`(?:([\w-]+)\s*=\s*["']|^\s*|^<!\[CDATA\[\s*)(https?://[\w.:\[\]-]+/[\w./~%-]*)`)
)

// rewriteXMLPage is rewriteJSONPage for XML. It waits for the end of the body, or for maxPageBytes of it.
func rewriteXMLPage(body io.Reader, rewrite linkRewriter) io.Reader {
	page, err := io.ReadAll(io.LimitReader(body, maxPageBytes))
	if err != nil || !bytes.Contains(page, []byte("next")) && !bytes.Contains(page, []byte("Next")) {
		return nil
	}
	var out bytes.Buffer
	var path []string
	for decoder := newASCIIDecoder(page); decoder.InputOffset() < int64(len(page)); {
		start := decoder.InputOffset()
		token, err := decoder.Token()
		element, opens := token.(xml.StartElement)
		isRecord := opens && len(path) > 0 && (len(path) > maxLinkDepth || !pagingElementRE.MatchString(element.Name.Local))
		switch _, closes := token.(xml.EndElement); {
		case isRecord:
			err = decoder.Skip()
		case opens:
			path = append(path, element.Name.Local)
		case closes:
			path = path[:len(path)-1]
		}
		if err != nil {
			return nil
		}
		text := string(page[start:decoder.InputOffset()])
		if !isRecord {
			text = rewriteXMLToken(text, strings.Join(path, "."), rewrite)
		}
		out.WriteString(text)
	}
	if bytes.Equal(out.Bytes(), page) {
		return nil
	}
	return &out
}

// newASCIIDecoder finds the tokens of a page at their own offsets, in any encoding that extends ASCII.
func newASCIIDecoder(page []byte) *xml.Decoder {
	ascii := bytes.Clone(page)
	for i, b := range ascii {
		if b >= utf8.RuneSelf {
			ascii[i] = '_'
		}
	}
	decoder := xml.NewDecoder(bytes.NewReader(ascii))
	decoder.Strict, decoder.CharsetReader = false, func(_ string, r io.Reader) (io.Reader, error) { return r, nil }
	return decoder
}

// rewriteXMLToken rewrites the link to the next page in the tag or text of the element at path.
func rewriteXMLToken(text, path string, rewrite linkRewriter) string {
	if nextRelRE.MatchString(text) {
		path += ".next"
	}
	for _, m := range xmlLinkRE.FindAllStringSubmatch(text, -1) {
		if u, err := parseLenientURL(m[2]); err == nil && nextPathRE.MatchString(strings.TrimSuffix(path+"."+m[1], ".")) {
			return strings.Replace(text, m[0], strings.TrimSuffix(m[0], m[2])+cmp.Or(rewrite(u), m[2]), 1)
		}
	}
	return text
}
