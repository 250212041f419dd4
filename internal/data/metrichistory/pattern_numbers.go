// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"regexp"
	"regexp/syntax"
	"strings"
)

// A group such as ([0-9.]+) is meant to match any number. As written it skips "nan", and takes 1.2 from "1.2e+30",
// so that a task which has diverged keeps a good value. These forms, with GROUP for its content, match the rest.
const (
	withExponent = `(?:GROUP)(?:[eE][-+]?\d+)?`
	orNotFinite  = `[-+]?\b(?i:nan|inf|infinity)\b|` + withExponent
)

// widenValueGroups returns re with the groups of metrics in one of those forms. names is as in Pattern.
func widenValueGroups(re *regexp.Regexp, names []string, form string) *regexp.Regexp {
	tree, err := syntax.Parse(re.String(), syntax.Perl)
	if err != nil {
		return re
	}
	var widen func(*syntax.Regexp)
	widen = func(part *syntax.Regexp) {
		for _, sub := range part.Sub {
			widen(sub)
		}
		if part.Op != syntax.OpCapture || names[part.Cap-1] == "" || names[part.Cap-1] == stepGroup {
			return
		}
		if wider, err := syntax.Parse(strings.Replace(form, "GROUP", part.Sub[0].String(), 1), syntax.Perl); err == nil {
			part.Sub[0] = wider
		}
	}
	widen(tree)
	wider, err := regexp.Compile(tree.String())
	if err != nil || wider.NumSubexp() != re.NumSubexp() {
		return re
	}
	return wider
}

// findRequiredText returns the longest plain text that a pattern has outside of groups and alternatives. Lines without it
// need no search.
func findRequiredText(re *regexp.Regexp) (longest string) {
	tree, err := syntax.Parse(re.String(), syntax.Perl)
	if err != nil || tree.Op != syntax.OpConcat {
		return ""
	}
	for _, part := range tree.Sub {
		isPlain := part.Op == syntax.OpLiteral && part.Flags&syntax.FoldCase == 0
		if text := string(part.Rune); isPlain && len(text) > len(longest) {
			longest = text
		}
	}
	return longest
}

// mayHaveNotFinite spares most lines a second search.
func mayHaveNotFinite(line string) bool {
	line = string(appendLower(make([]byte, 0, len(line)), []byte(line)))
	return strings.Contains(line, "nan") || strings.Count(line, "inf") > strings.Count(line, "info")
}
