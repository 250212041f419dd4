// SPDX-License-Identifier: Apache-2.0

package shellscript

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	innerShellRE   = lazyregexp.New(`^(ba)?sh -l?c$`)
	escapeRE       = lazyregexp.New(`\\(.)`)
	quotedEscapeRE = lazyregexp.New("\\\\([$`\"\\\\])")
)

// planInnerShell makes the script of `sh -c SCRIPT` or `bash -c SCRIPT` strict.
func planInnerShell(text string, call *syntax.CallExpr) []edit {
	all := wordsOf(call)
	words := withoutWrappers(all)
	if len(words) < 3 || slices.Contains(all, "xargs") { // which would replace parts of the checks
		return nil
	}
	if !innerShellRE.MatchString(path.Base(words[0]) + " " + words[1]) {
		return nil
	}
	word := call.Args[len(all)-len(words)+2]
	inner := &innerScript{outer: text}
	if !inner.add(word.Parts, false) {
		return nil
	}
	strict := Strict(inner.text)
	if strict == inner.text {
		return nil
	}
	quoted := "'" + strings.NewReplacer(append(inner.expansions, "'", `'"'"'`)...).Replace(strict) + "'"
	return []edit{{int(word.Pos().Offset()), int(word.End().Offset()), quoted}}
}

// innerScript is a word as the inner shell gets it, with stand-ins for what the outer shell expands.
type innerScript struct {
	outer, text string
	// expansions has pairs of a stand-in and what takes its place between single quotes.
	expansions []string
}

// add reports false for parts that cannot be quoted anew.
func (s *innerScript) add(parts []syntax.WordPart, isQuoted bool) bool {
	for _, part := range parts {
		switch part := part.(type) {
		case *syntax.Lit:
			escapes := escapeRE
			if isQuoted {
				escapes = quotedEscapeRE
			}
			s.text += escapes.ReplaceAllString(part.Value, "$1")
		case *syntax.SglQuoted:
			if part.Dollar {
				return false
			}
			s.text += part.Value
		case *syntax.DblQuoted:
			if !s.add(part.Parts, true) {
				return false
			}
		default:
			if !isQuoted {
				return false
			}
			standIn := fmt.Sprintf("%%volley%d%%", len(s.expansions)) // no plain word, so no note quotes it
			s.text += standIn
			s.expansions = append(s.expansions, standIn, `'"`+sourceOf(s.outer, part)+`"'`)
		}
	}
	return true
}
