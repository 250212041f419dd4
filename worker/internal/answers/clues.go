// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"net/http"
	"slices"
	"strings"
	"unicode"
)

const (
	// excerptBytes is how much is noted of each end of a text. A cursor stands before the items or after them.
	excerptBytes = 2 << 10
	// A value of tokenBytes is no part of a longer word by chance.
	tokenBytes = 8
)

// clues show whether a GET has taken a value, such as the id of a cursor, from the answer to another.
type clues struct {
	values []string // of the request's path, query, headers and body
	answer string   // an excerpt
}

func newClues(req *http.Request, body []byte) *clues {
	values := append(strings.Split(req.URL.Path, "/"), strings.Split(excerptOf(body), `"`)...)
	for _, some := range req.URL.Query() {
		values = append(values, some...)
	}
	for _, some := range req.Header {
		values = append(values, some...)
	}
	return &clues{values: values}
}

func (c *clues) noteAnswer(header, body []byte) { c.answer = excerptOf(header) + excerptOf(body) }

// suppliesValueOf reports whether the answer has a value of a later request that its own request did not have.
func (c *clues) suppliesValueOf(later *clues) bool {
	return slices.ContainsFunc(later.values, func(value string) bool { return !slices.Contains(c.values, value) && c.mentions(value) })
}

// mentions compares words, since JSON, HTML and URLs each escape the signs between them in their own way.
func (c *clues) mentions(value string) bool {
	words := splitWords(value)
	isMissing := func(word string) bool { return !strings.Contains(c.answer, word) }
	if len(words) == 0 || slices.ContainsFunc(words, isMissing) {
		return false
	}
	return len(value) >= tokenBytes || slices.Contains(splitWords(c.answer), words[0])
}

func splitWords(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
}

func excerptOf(text []byte) string {
	if len(text) <= 2*excerptBytes {
		return string(text)
	}
	return string(text[:excerptBytes]) + " " + string(text[len(text)-excerptBytes:])
}
