// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/sharding"
)

var (
	// takesBracesRE matches the call of a program for which {} has a meaning.
	takesBracesRE = lazyregexp.New(`(?s)\bfind\s.*\s-(exec|ok)|\bxargs\s(.*\s)?(-\w*[IiJ]|--replace)|(^|[\s/|(;])(parallel|fd|jq|volley)\s`)
	// loneBracesRE matches {} as a word of a shell script. In single quotes it is more often empty JSON.
	loneBracesRE = lazyregexp.New(`(?:^|[\s<])"?(\{\})"?(?:$|[\s;|&)>])`)
)

// warnOfEmptyBraces warns of a word {} in the program of a map, where users of xargs expect the record.
func warnOfEmptyBraces(r *report, sc scope, root *node) {
	if !sc.isMap {
		return
	}
	warning := finding.PlaceholderNotReplaced.NewWithRemedy("{}", "{} is plain text, not the record", adviseOnRecordPlaceholder(sc))
	var before strings.Builder
	for _, word := range listItems(root.get("command")) {
		if word.text == "{}" && !word.isLiteral && !takesBracesRE.MatchString(before.String()) {
			r.warn(word.location(), warning)
			return
		}
		before.WriteString(word.text + " ")
	}
	run := root.get("run")
	if run == nil || run.isLiteral {
		return
	}
	if script, err := sharding.ScriptOf(run.text); err != nil || !script.Shell {
		return
	}
	text, _, _ := strings.Cut(run.text, "<<") // a here-document is in another language
	for _, at := range loneBracesRE.FindAllStringSubmatchIndex(text, -1) {
		start := text[:at[0]]
		isInQuotes := strings.Count(start, `'`)%2 == 1 || strings.Count(start, `"`)%2 == 1
		if !isInQuotes && !takesBracesRE.MatchString(text[:at[2]]) {
			r.warn(run.locationOf(at[2], at[3]), warning)
			return
		}
	}
}

func adviseOnRecordPlaceholder(sc scope) string {
	switch {
	case sc.manyRecords == servesRecords:
		return "the program gets its records on VOLLEY_SOCKET or on standard input"
	case sc.manyRecords != "" || len(sc.params) == 0:
		return "write {records} for a file with the task's records"
	case slices.Contains(sc.params, "path"):
		return "write {path}"
	case len(sc.params) == 1:
		return "write {" + sc.params[0] + "}"
	}
	return "write the name of a column in the braces, such as {" + sc.params[0] + "}"
}
