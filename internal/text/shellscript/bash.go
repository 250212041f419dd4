// SPDX-License-Identifier: Apache-2.0

package shellscript

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// BashLauncher is a script for sh that has bash run its $0, or sh where there is no bash. That of BusyBox knows much of it.
const BashLauncher = `if command -v bash >/dev/null; then exec bash -c "$0" "$@"; fi; exec /bin/sh -c "$0" "$@"`

var bashCommands = []string{"source", "declare", "typeset", "let", "shopt", "pushd", "popd", "mapfile", "readarray", "disown"}

var bashVariables = []string{"RANDOM", "SECONDS", "BASH_SOURCE", "BASHPID", "PIPESTATUS", "EPOCHSECONDS", "EPOCHREALTIME", "EUID", "OSTYPE"}

// NeedsBash reports whether a script has syntax or commands that bash knows, and sh need not.
func NeedsBash(text string) bool {
	file, err := parse(text)
	if err != nil {
		return false
	}
	if _, err := syntax.NewParser(syntax.Variant(syntax.LangPOSIX)).Parse(strings.NewReader(text), ""); err != nil {
		return true
	}
	for n := range syntax.Preorder(file) {
		if isOfBash(n) {
			return true
		}
	}
	return false
}

// isOfBash is for what sh parses too, with another meaning.
func isOfBash(n syntax.Node) bool {
	switch n := n.(type) {
	case *syntax.TestClause, *syntax.LetClause:
		return true
	case *syntax.DeclClause:
		return slices.Contains(bashCommands, n.Variant.Value)
	case *syntax.Redirect:
		return n.Op == syntax.RdrAll || n.Op == syntax.AppAll
	case *syntax.ArithmCmd:
		return true
	case *syntax.SglQuoted:
		return n.Dollar
	case *syntax.ParamExp:
		return n.Param != nil && slices.Contains(bashVariables, n.Param.Value)
	case *syntax.Word:
		return hasBraceExpansion(n)
	}
	words := wordsOf(n)
	if len(words) == 0 {
		return false
	}
	switch words[0] {
	case "set":
		return slices.Contains(words, "pipefail")
	case "[", "test":
		return slices.Contains(words, "==")
	case "echo":
		return len(words) > 1 && slices.Contains([]string{"-e", "-ne", "-en"}, words[1])
	}
	return slices.Contains(bashCommands, words[0])
}

// hasBraceExpansion is true for {1..3} and {train,val} outside quotes.
func hasBraceExpansion(word *syntax.Word) bool {
	split := &syntax.Word{Parts: slices.Clone(word.Parts)}
	syntax.SplitBraces(split)
	return slices.ContainsFunc(split.Parts, func(part syntax.WordPart) bool {
		_, isBraces := part.(*syntax.BraceExp)
		return isBraces
	})
}
