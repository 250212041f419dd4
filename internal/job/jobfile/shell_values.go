// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// expandMarkedVariables replaces each variable of a script that has been assigned a text with marks by that text.
func expandMarkedVariables(file *syntax.File) {
	texts := markedVariables{}
	for n := range syntax.Preorder(file) {
		switch n := n.(type) {
		case *syntax.Assign:
			if n.Name != nil && n.Value != nil {
				texts.assign(n.Name.Value, n.Value)
			}
		case *syntax.WordIter:
			texts.assign(n.Name.Value, n.Items...)
		case *syntax.Word:
			texts.expand(n.Parts)
		}
	}
}

// markedVariables has the values that contain marks, by name.
type markedVariables map[string]string

// assign takes the first of the words that has a mark.
func (v markedVariables) assign(name string, words ...*syntax.Word) {
	for _, word := range words {
		v.expand(word.Parts)
		if text := unquoteParts(word.Parts, escapeOutsideQuotesRE); countMarks(text) > 0 {
			v[name] = text
			return
		}
	}
	delete(v, name)
}

func (v markedVariables) expand(parts []syntax.WordPart) {
	for i, part := range parts {
		switch part := part.(type) {
		case *syntax.DblQuoted:
			v.expand(part.Parts)
		case *syntax.ParamExp:
			if part.Param != nil && v[part.Param.Value] != "" && keepsValue(part) {
				parts[i] = &syntax.SglQuoted{Value: v[part.Param.Value]}
			}
		}
	}
}

// keepsValue is true for $f, and for ${f%.txt}, which only drops an extension.
func keepsValue(p *syntax.ParamExp) bool {
	if p.Exp != nil {
		return p.Exp.Op == syntax.RemSmallSuffix
	}
	isEdited := p.Slice != nil || p.Repl != nil
	return !isEdited && !p.Length && !p.Excl
}

// xargsReplaceRE matches the option -I of xargs. Its group has the word to replace, unless that follows.
var xargsReplaceRE = lazyregexp.New(`^(?:-[0rt]*I|--replace=)(.*)$`)

// expandXargs returns the words of a call with the marks of its input where `xargs -I` puts the lines.
func expandXargs(words []string, input string) []string {
	marks := strings.Join(valueMarkRE.FindAllString(input, -1), " ")
	if marks == "" || len(words) == 0 || path.Base(words[0]) != "xargs" {
		return words
	}
	i := slices.IndexFunc(words[:len(words)-1], xargsReplaceRE.MatchString)
	if i < 0 {
		return words
	}
	replaced := xargsReplaceRE.FindStringSubmatch(words[i])[1]
	if replaced == "" {
		i++
		replaced = words[i]
	}
	expanded := slices.Clone(words[:i+1])
	for _, word := range words[i+1:] {
		expanded = append(expanded, strings.ReplaceAll(word, replaced, marks))
	}
	return expanded
}
