// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"
)

// rule is the name of a rule. python_rules.py uses the same names.
type rule string

const (
	manyTerms       rule = "terms"
	mixedOperators  rule = "parentheses"
	manyAssignments rule = "assignments"
	effectInHeader  rule = "header"
	effectInTerm    rule = "effect"
	// A file that does not parse cannot be checked, and must not pass.
	badSyntax rule = "syntax"
)

var advice = map[rule]string{
	manyTerms:       "four or more boolean terms: give parts of the condition a name, or test one thing at a time",
	mixedOperators:  "&& beside || without parentheses: put them around the && part, or give it a name",
	manyAssignments: "several assignments in one statement: write one on each line",
	effectInHeader:  "a side effect in the header of an if or switch: move that statement to the line above",
	effectInTerm:    "a side effect that depends on the terms before it: give it an if or a statement of its own",
	badSyntax:       "the file does not parse: correct its syntax",
}

// finding is an expression or a statement that breaks a rule.
type finding struct {
	Rule rule
	// Lines count from 1, and LastLine is included.
	Line     int
	LastLine int
	// Text is the source of the expression or statement.
	Text string
}

// fingerprint is equal for a finding and its copy in another place, however that is indented or wrapped.
func (f finding) fingerprint() string {
	return string(f.Rule) + " " + strings.Join(strings.Fields(f.Text), "")
}

// message names the place, the code and what to do, in the form that editors can follow.
func (f finding) message(path string) string {
	return fmt.Sprintf("%s:%d: %s\n\t%s", path, f.Line, advice[f.Rule], strings.Join(strings.Fields(f.Text), " "))
}
