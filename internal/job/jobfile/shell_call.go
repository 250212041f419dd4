// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/sharding"
)

// valueMarks replaces placeholders by plain words, so that a parser of shell scripts can tell where their values go.
type valueMarks struct {
	// placeholders has the one that each mark stands for, by its number.
	placeholders []sharding.Placeholder
}

// valueMarkRE has the number of the mark as its group.
var valueMarkRE = lazyregexp.New(`VolleyValue(\d+)_`)

func (m *valueMarks) markText(template string) string {
	var marked strings.Builder
	done := 0
	for _, p := range sharding.Placeholders(template) {
		if p.Kind == sharding.PlaceholderValue {
			marked.WriteString(template[done:p.From] + "VolleyValue" + strconv.Itoa(len(m.placeholders)) + "_")
			m.placeholders = append(m.placeholders, p)
			done = p.To
		}
	}
	return marked.String() + template[done:]
}

func (m *valueMarks) markWords(templates []string) (words []string) {
	for _, template := range templates {
		words = append(words, m.markText(template))
	}
	return words
}

func countMarks(texts ...string) int {
	return len(valueMarkRE.FindAllString(strings.Join(texts, " "), -1))
}

var (
	shellProgramRE = lazyregexp.New(`^(.*/)?(ba|da|a|k|mk|z)?sh$`)
	// shellOptionWithValueRE matches those before a word such as pipefail.
	shellOptionWithValueRE = lazyregexp.New(`^([-+][a-zA-Z]*[oO]|--rcfile|--init-file)$`)
	printingCommands       = []string{"echo", "printf"}
)

// shellStart is a shell among the words of a call, as in `timeout 5 bash -c SCRIPT _ ARGUMENT`.
type shellStart struct {
	program string
	// operands follow the options. The first is the script with isInline, and else its file, unless readsInput.
	operands             []string
	isInline, readsInput bool
}

// findShellStarts looks at every word, since any program may start the rest of its line.
func findShellStarts(words []string) (starts []shellStart) {
	if len(words) == 0 || slices.Contains(printingCommands, words[0]) {
		return nil
	}
	for i, word := range words {
		if shellProgramRE.MatchString(word) {
			starts = append(starts, parseShellStart(words[i:]))
		}
	}
	return starts
}

// endsWithInlineScript reports whether the last word of a call is the script of a shell's -c.
func endsWithInlineScript(words []string) bool {
	return slices.ContainsFunc(findShellStarts(words), func(start shellStart) bool { return start.isInline && len(start.operands) == 1 })
}

func parseShellStart(words []string) shellStart {
	start := shellStart{program: path.Base(words[0])}
	i := 1
	for ; i < len(words) && strings.IndexAny(words[i], "-+") == 0; i++ {
		if !strings.HasPrefix(words[i], "--") {
			start.isInline = start.isInline || strings.Contains(words[i], "c")
			start.readsInput = start.readsInput || strings.Contains(words[i], "s")
		}
		if shellOptionWithValueRE.MatchString(words[i]) {
			i++
		}
	}
	start.operands = words[min(i, len(words)):]
	if len(start.operands) == 0 {
		start.isInline = false
		start.readsInput = true
	}
	return start
}

// parseShellScript returns nil for a script with errors, which its shell will report.
func parseShellScript(script string) *syntax.File {
	file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
	if err != nil {
		return nil
	}
	return file
}

// wordsOfCall returns what the program of a statement gets, as far as that is known; nil if it is no simple command.
func wordsOfCall(statement *syntax.Stmt) (words []string) {
	if call, ok := statement.Cmd.(*syntax.CallExpr); ok {
		for _, word := range call.Args {
			words = append(words, unquoteParts(word.Parts, escapeOutsideQuotesRE))
		}
	}
	return words
}

// These have the escaped character as their group, unless it is a line end.
var (
	escapeOutsideQuotesRE = lazyregexp.New(`\\(?:\n|(.))`)
	escapeInQuotesRE      = lazyregexp.New("\\\\(?:\n|([$`\"\\\\]))")
)

// unknownText stands for the result of an expansion.
const unknownText = "unknown"

func unquoteParts(parts []syntax.WordPart, escape *lazyregexp.Regexp) string {
	var text strings.Builder
	for _, part := range parts {
		switch part := part.(type) {
		case *syntax.Lit:
			text.WriteString(escape.ReplaceAllString(part.Value, "$1"))
		case *syntax.SglQuoted:
			text.WriteString(part.Value)
		case *syntax.DblQuoted:
			text.WriteString(unquoteParts(part.Parts, escapeInQuotesRE))
		case *syntax.ParamExp:
			if part.Param != nil && slices.Contains([]string{"SHELL", "BASH"}, part.Param.Value) {
				text.WriteString("sh")
			} else {
				text.WriteString(unknownText)
			}
		default:
			text.WriteString(unknownText)
		}
	}
	return text.String()
}
