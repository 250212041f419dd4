// SPDX-License-Identifier: Apache-2.0

package syntaxerror

import (
	"fmt"
	"regexp"

	"github.com/volley-batch/volley/internal/text"
)

// Error is a mistake in a text.
type Error struct {
	// Line counts from 1. It is 0 if the place is not known.
	Line int
	// Problem says what is wrong, and Hint what to do. Hint may be empty.
	Problem, Hint string
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return e.Sentence()
	}
	return fmt.Sprintf("line %d: %s", e.Line, e.Sentence())
}

// Sentence is the error without its place.
func (e *Error) Sentence() string {
	if e.Hint == "" {
		return e.Problem
	}
	return e.Problem + "; " + e.Hint
}

// rule rewords the messages of a parser that match pattern. $1 in problem is the pattern's group.
type rule struct{ pattern, problem, hint string }

// maxMessageBytes bounds a parser's message, which may quote a key of any length.
const maxMessageBytes = 200

// applyRules uses the first rule that matches. Patterns are compiled here, because few runs need one.
func applyRules(rules []rule, line int, message string) *Error {
	message = text.Clip(message, maxMessageBytes)
	for _, r := range rules {
		pattern := regexp.MustCompile(r.pattern)
		if match := pattern.FindStringSubmatchIndex(message); match != nil {
			return &Error{line, string(pattern.ExpandString(nil, r.problem, message, match)), r.hint}
		}
	}
	return &Error{Line: line, Problem: message}
}
