// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"slices"
	"strings"
	"unicode"
)

const maxPatternLength = 1024

// filterPattern is a pattern of CloudWatch Logs for unstructured text. Terms match anywhere in a message, and
// case counts.
type filterPattern struct {
	// A message must have all required terms, one of the optional ones if there are any, and no excluded one.
	required, optional, excluded []string
}

// parseFilterPattern reads terms and "quoted phrases", each of which may follow a ? or a -.
func parseFilterPattern(text string) (*filterPattern, error) {
	if len(text) > maxPatternLength {
		return nil, invalidParameter("filterPattern has %d characters, at most %d are allowed", len(text), maxPatternLength)
	}
	p := &filterPattern{}
	if strings.TrimSpace(text) == `" "` { // AWS's way to write "everything"
		return p, nil
	}
	for rest := strings.TrimSpace(text); rest != ""; rest = strings.TrimSpace(rest) {
		terms := &p.required
		switch rest[0] {
		case '?':
			terms, rest = &p.optional, rest[1:]
		case '-':
			terms, rest = &p.excluded, rest[1:]
		}
		var term string
		var ok bool
		if term, rest, ok = cutTerm(rest); !ok {
			return nil, invalidParameter(`Invalid filter pattern %q: Volley supports terms, "quoted phrases", ?term and -term, `+
				"but no patterns for JSON, for fields or with regular expressions. Put other characters in quotes", text)
		}
		*terms = append(*terms, term)
	}
	if len(p.required)+len(p.excluded) > 0 {
		p.optional = nil // as AWS does
	}
	return p, nil
}

// cutTerm splits a term or a quoted phrase off text.
func cutTerm(text string) (term, rest string, ok bool) {
	phrase, quoted := strings.CutPrefix(text, `"`)
	if !quoted {
		end := strings.IndexFunc(text+" ", unicode.IsSpace)
		return text[:end], text[end:], end > 0 && !strings.ContainsAny(text[:end], `"{}[]%*`)
	}
	var b strings.Builder
	for i := 0; i < len(phrase); i++ {
		if phrase[i] == '"' {
			return b.String(), phrase[i+1:], true
		}
		if strings.HasPrefix(phrase[i:], `\"`) || strings.HasPrefix(phrase[i:], `\\`) {
			i++
		}
		b.WriteByte(phrase[i])
	}
	return "", "", false
}

func (p *filterPattern) matches(message string) bool {
	has := func(term string) bool { return strings.Contains(message, term) }
	lacks := func(term string) bool { return !has(term) }
	return !slices.ContainsFunc(p.required, lacks) && !slices.ContainsFunc(p.excluded, has) && (len(p.optional) == 0 || slices.ContainsFunc(p.optional, has))
}
