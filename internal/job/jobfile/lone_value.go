// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/sharding"
)

// Parts of the patterns below. An integer has no leading zero, as the parts of a date have.
const (
	spelledInteger = `(0|-?[1-9]\d*)`
	spelledNumber  = `(-?\d*\.?\d+(?:[eE][-+]?\d+)?)`
	spelledWord    = `[\pL\d_./+-][\pL\d_./:+-]*`
	spelledWords   = `(` + spelledWord + `(?: *, *` + spelledWord + `)+)`
	spelledBounds  = `\( *` + spelledNumber + ` *, *` + spelledNumber + ` *\)`
)

// sweepSpellings are how other tools write several values. The first rule that matches decides.
var sweepSpellings = []struct {
	pattern *lazyregexp.Regexp
	// ours is the spelling of a job file, with the pattern's groups. Empty: the text is one value.
	ours string
	// mustAscend: the first group is below the second, which it is not in 2027-12 or 16:9.
	mustAscend bool
}{
	{pattern: lazyregexp.New(`^(1\d|2[0-3]):[0-5]\d$`)}, // a time of day
	{pattern: lazyregexp.New(`^` + spelledInteger + `(?: *\.\.\.? *|-|:)` + spelledInteger + `$`), ours: "{int: [$1,$2]}", mustAscend: true},
	{pattern: lazyregexp.New(`^` + spelledNumber + `\.\.` + spelledNumber + `$`), ours: "{float: [$1,$2],steps: 5}", mustAscend: true},
	{pattern: lazyregexp.New(`^range\( *(\d+) *\)$`), ours: "{range: [0,$1]}"},
	{pattern: lazyregexp.New(`^range\( *(-?\d+(?: *, *-?\d+){1,2}) *\)$`), ours: "{range: [$1]}"},
	{pattern: lazyregexp.New(`^log(?:_?uniform)?` + spelledBounds + `$`), ours: "{log: [$1,$2],steps: 5}"},
	{pattern: lazyregexp.New(`^(?:uniform|interval|float)` + spelledBounds + `$`), ours: "{float: [$1,$2],steps: 5}"},
	{pattern: lazyregexp.New(`^int` + spelledBounds + `$`), ours: "{int: [$1,$2]}"},
	{pattern: lazyregexp.New(`^choice\( *(.+?) *\)$`), ours: "[$1]"},
	{pattern: lazyregexp.New(`^` + spelledWords + `,?$`), ours: "[$1]"},
}

var (
	spacedNumbersRE = lazyregexp.New(`^` + spelledNumber + `( +` + spelledNumber + `)+$`)
	spacedCommaRE   = lazyregexp.New(` *, *`)
)

// respellAsSweep returns how a job file writes the list or the range that text spells, or "" if it spells none.
func respellAsSweep(text string) string {
	if spacedNumbersRE.MatchString(text) {
		text = strings.Join(strings.Fields(text), ",")
	}
	for _, rule := range sweepSpellings {
		match := rule.pattern.FindStringSubmatch(text)
		if match == nil {
			continue
		}
		if rule.mustAscend && !isNumberBelow(match[1], match[2]) {
			return ""
		}
		return spacedCommaRE.ReplaceAllString(rule.pattern.ReplaceAllString(text, rule.ours), ", ")
	}
	return ""
}

func isNumberBelow(first, second string) bool {
	low, _ := strconv.ParseFloat(first, 64) // a pattern has matched both
	high, _ := strconv.ParseFloat(second, 64)
	return low < high
}

// warnOfLoneValue warns if the only value of a parameter is unquoted text that spells several.
func warnOfLoneValue(r *report, n *node, name string) {
	if n.kind != kindString || n.style != stylePlain {
		return
	}
	spelling := respellAsSweep(n.text)
	if spelling == "" {
		return
	}
	asText := strconv.Quote(n.text)
	key, value, _ := strings.Cut(n.src.line(n.line), "=")
	if n.src.name == "--set" && value == n.text { // a shell would take the quotes and split at the spaces
		spelling = sharding.ShellQuote(key + "=" + spelling)
		asText = sharding.ShellQuote(key + "=" + asText)
	}
	message := fmt.Sprintf("%s has one value, the text %q", name, clip(n.text, 60))
	r.warn(n.location(), finding.ValueNotSwept.New(name, message, "spelling", spelling, "as_text", asText))
}
