// SPDX-License-Identifier: Apache-2.0

package syntaxerror

import (
	"errors"
	"regexp/syntax"
)

// regexpRules are for a syntax.ErrorCode, a colon, and the refused part of the pattern.
var regexpRules = []rule{
	{`^missing closing (.)`, "a closing `$1` is missing", "add it, or put a backslash before a bracket that is text"},
	{`^unexpected \)`, "a `)` closes nothing", `write \) for the character`},
	{`^invalid.*: (\(\?<?[=!])`, "`$1` looks ahead or behind, which is not supported", "match that text outside the group"},
	{`^invalid named capture`, "a group has no valid name", "write (?P<name>…) with letters, digits and _"},
	{`^missing argument.*: (.*)`, "`$1` repeats nothing", "write .* for any text, or put a backslash before the character"},
	{`^trailing backslash`, "it ends with a backslash", "double it"},
	{`^invalid[^:]*: (.*)`, "`$1` is not supported", "the syntax is that of RE2"},
}

// ExplainRegexp rewords an error of package regexp, and returns any other as it is.
func ExplainRegexp(err error) error {
	refusal, ok := errors.AsType[*syntax.Error](err)
	if !ok {
		return err
	}
	return applyRules(regexpRules, 0, refusal.Code.String()+": "+refusal.Expr)
}
