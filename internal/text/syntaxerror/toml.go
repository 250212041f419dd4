// SPDX-License-Identifier: Apache-2.0

package syntaxerror

import (
	"cmp"
	"errors"
	"strings"
	"unicode/utf8"
)

var tomlRules = []rule{
	{`strings cannot have new lines|unterminated|not terminated`, "a quote is not closed", "add the closing quote"},
	{`escape|character after \\`, "a backslash in double quotes begins no escape", "double it, or use single quotes"},
	{`expected '=' after key`, "a key lacks its `=`", "write `key = value`, with quotes around a key that has spaces"},
	{`expected ',' or '(.)'`, "a comma or a closing `$1` is missing", ""},
	{`expected '(]+)' to close`, "the name of a table lacks its `$1`", ""},
	{`is incomplete`, "a bracket is not closed", ""},
	{`expected value|U\+00(?:0A|0D|23).* at start of value`, "a value is missing", `write "" for empty text`},
	{`'\.' at start of value|decimal point|exponent`, "a number is incomplete", "write it like 0.5 or 1e-3"},
	{`at start of value|expected keyword|must be quoted`, "text without quotes", "put it in quotes, or write true or false"},
	{`expected newline`, "more text follows the value", "put the whole value in quotes, or begin a comment with #"},
	{`at start of key`, "a key or a [table] belongs here", "put a key with other characters in quotes, and begin a comment with #"},
	{`^((?:key|table) .*?) (?:is already defined|already exists)`, "the $1 is there twice", "remove one"},
}

// tomlPosition is an error that knows its place. Both numbers count from 1, and the column counts bytes.
type tomlPosition interface {
	error
	Position() (line, column int)
}

// ExplainTOML rewords an error of the TOML library about text.
func ExplainTOML(text string, err error) *Error {
	message := strings.TrimPrefix(err.Error(), "toml: ")
	located, ok := errors.AsType[tomlPosition](err)
	if !ok {
		return applyRules(tomlRules, 0, message)
	}
	line, column := located.Position()
	for range line - 1 {
		_, text, _ = strings.Cut(text, "\n")
	}
	refused, _ := utf8.DecodeRuneInString(text[min(max(column-1, 0), len(text)):])
	return cmp.Or(explainLookalike(line, refused), applyRules(tomlRules, line, message))
}
