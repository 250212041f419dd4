// SPDX-License-Identifier: Apache-2.0

package syntaxerror

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

var jsonRules = []rule{
	{`unexpected end`, "the text ends too early", "close each quote and bracket"},
	{`'\\[nr]' in string`, "a quote is not closed", "add the closing quote"},
	{`escape`, "a backslash begins no escape", "double it"},
	{`in string`, "a tab or a control character inside quotes", `write \t for a tab`},
	{`'\\''`, "text in single quotes", "JSON has only double quotes"},
	{`'[#/]'`, "a comment, or text without quotes", "remove it, or put it in double quotes"},
	{`'([\]},])' looking for beginning`, "nothing stands before a `$1`", "remove the last comma, or add the value"},
	{`beginning of object key`, "a key without quotes", "put it in double quotes"},
	{`after object key:value pair|after array element`, "a comma or a closing bracket is missing", ""},
	{`after object key`, "a key lacks its `:`", ""},
	{`after top-level value`, "more text follows the end", "put all into one pair of brackets"},
	{`numeric literal|'[.+]' looking`, "a number is incomplete", "write it like 0.5 or 1e-3"},
	{`beginning of value|in literal`, "text without quotes", "put it in double quotes, or write true, false or null"},
}

// ExplainJSON rewords an error of encoding/json about text.
func ExplainJSON(text string, err error) *Error {
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return &Error{Problem: fmt.Sprintf("%s cannot be a JSON %s", cmp.Or(mismatch.Field, "it"), mismatch.Value)}
	}
	syntax, ok := errors.AsType[*json.SyntaxError](err)
	if !ok {
		return &Error{Problem: strings.TrimPrefix(err.Error(), "json: ")}
	}
	if strings.TrimSpace(text) == "" {
		return &Error{Problem: "it is empty"}
	}
	end := min(int(syntax.Offset), len(text))
	refused, size := utf8.DecodeLastRuneInString(text[:end])
	line := 1 + strings.Count(text[:end-size], "\n")
	return cmp.Or(explainLookalike(line, refused), applyRules(jsonRules, line, syntax.Error()))
}
