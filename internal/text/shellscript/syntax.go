// SPDX-License-Identifier: Apache-2.0

package shellscript

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// wrapperPrograms start the program that follows their options.
var wrapperPrograms = []string{"command", "env", "exec", "git", "nice", "nohup", "setsid", "stdbuf", "sudo", "time", "timeout", "xargs"}

// parse returns nil with an error.
func parse(text string) (*syntax.File, error) {
	file, err := syntax.NewParser().Parse(strings.NewReader(text), "")
	if err != nil {
		return nil, err
	}
	return file, nil
}

func sourceOf(text string, n syntax.Node) string { return text[n.Pos().Offset():n.End().Offset()] }

func isPipe(command syntax.Command) bool {
	binary, ok := command.(*syntax.BinaryCmd)
	return ok && (binary.Op == syntax.Pipe || binary.Op == syntax.PipeAll)
}

func isAnd(command syntax.Command) bool {
	binary, ok := command.(*syntax.BinaryCmd)
	return ok && binary.Op == syntax.AndStmt
}

func readsStatus(root syntax.Node) bool {
	for n := range syntax.Preorder(root) {
		if expansion, ok := n.(*syntax.ParamExp); ok && expansion.Param != nil && expansion.Param.Value == "?" {
			return true
		}
	}
	return false
}

func hasBackground(root syntax.Node) bool {
	for n := range syntax.Preorder(root) {
		if statement, ok := n.(*syntax.Stmt); ok && statement.Background {
			return true
		}
	}
	return false
}

// wordsOf returns the words of a simple command without their quotes, and "" for one that the shell expands.
func wordsOf(n syntax.Node) (words []string) {
	if call, ok := n.(*syntax.CallExpr); ok {
		for _, word := range call.Args {
			words = append(words, plainText(word.Parts))
		}
	}
	return words
}

func plainText(parts []syntax.WordPart) string {
	var text strings.Builder
	for _, part := range parts {
		switch part := part.(type) {
		case *syntax.Lit:
			text.WriteString(part.Value)
		case *syntax.SglQuoted:
			text.WriteString(part.Value)
		case *syntax.DblQuoted:
			text.WriteString(plainText(part.Parts))
		default:
			return ""
		}
	}
	return text.String()
}

// withoutWrappers returns the words from the program that does the work.
func withoutWrappers(words []string) []string {
	for i, word := range words {
		isOption := i > 0 && (strings.IndexAny(word, "-0123456789") == 0 || strings.Contains(word, "="))
		if !isOption && !slices.Contains(wrapperPrograms, path.Base(word)) {
			return words[i:]
		}
	}
	return nil
}

// programOf returns the name of the program of a simple command, or "".
func programOf(n syntax.Node) string {
	words := withoutWrappers(wordsOf(n))
	if len(words) == 0 || words[0] == "" {
		return ""
	}
	return path.Base(words[0])
}
