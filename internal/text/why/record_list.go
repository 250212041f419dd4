// SPDX-License-Identifier: Apache-2.0

package why

import (
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Restarted begins a worker's remark on a warm program that has ended, as it does over a bad record. How it has ended follows.
const Restarted = "the warm program was started again: "

// RecordList is the clause of an attempt's detail that names failed records, taken apart. Workers of all releases write
// "failed: NAME (ERROR)" or "2 of 9 records failed: NAME (ERROR), NAME (ERROR)", or the same with "skipped".
type RecordList struct {
	// Name and Error are those of the first of Count records.
	Name, Error string
	Count       uint64
	IsSkipped   bool
	// Rest has the other clauses of the detail, without the restarts that the records have caused.
	Rest string
}

// ParseRecordList returns false for a detail that names no record. It runs in the engine's loop, so it does without
// regular expressions.
func ParseRecordList(detail string) (RecordList, bool) {
	for clause := detail; clause != ""; _, clause, _ = strings.Cut(clause, "; ") {
		head, items, _ := strings.Cut(clause, ": ")
		count, verb := parseListHead(head)
		open := findErrorBracket(items)
		isList := verb == "failed" || verb == "skipped"
		if !isList || open < 0 {
			continue
		}
		rest := detail[:len(detail)-len(clause)] + clausesAfterList(items[open:])
		return RecordList{
			Name: items[:open], Error: bracketedError(items[open+len(" ("):]), Count: count, IsSkipped: verb == "skipped",
			Rest: WithoutRestarts(strings.TrimSuffix(rest, "; ")),
		}, true
	}
	return RecordList{}, false
}

func parseListHead(head string) (count uint64, verb string) {
	counts, verb, isShard := strings.Cut(head, " records ")
	if !isShard {
		return 1, head
	}
	failed, _, _ := strings.Cut(counts, " of ")
	count, err := strconv.ParseUint(failed, 10, 64)
	if err != nil {
		return 0, ""
	}
	return count, verb
}

// findErrorBracket returns the offset of the " (" after the first name, or -1. It passes over the brackets in a name
// such as "cat (1).jpg".
func findErrorBracket(items string) int {
	for at := range len(items) {
		inner, opens := strings.CutPrefix(items[at:], " (")
		if !opens {
			continue
		}
		if end := findClosingBracket(inner); end < 0 || followsItem(inner[end+1:]) {
			return at
		}
	}
	return strings.Index(items, " (")
}

// findClosingBracket returns the offset of the bracket that closes one before text, or -1.
func findClosingBracket(text string) int {
	depth := 1
	for i, r := range text {
		switch r {
		case '(':
			depth++
		case ')':
			depth--
		}
		if depth == 0 {
			return i
		}
	}
	return -1
}

func followsItem(text string) bool {
	return text == "" || slices.ContainsFunc([]string{", ", "; ", " and "}, func(s string) bool { return strings.HasPrefix(text, s) })
}

// bracketedError returns text up to the end of its item. The brackets of an error need not match: it may be cut short,
// or quote one.
func bracketedError(text string) string {
	if end := findClosingBracket(text); end >= 0 && followsItem(text[end+1:]) {
		return text[:end]
	}
	for i, r := range text {
		if r == ')' && followsItem(text[i+1:]) {
			return text[:i]
		}
	}
	return text
}

// clausesAfterList returns what follows the last item. An error may have "); " in it.
func clausesAfterList(items string) string {
	isClosed := func(s string) bool { return strings.Count(s, "(") <= strings.Count(s, ")") }
	for at := range len(items) {
		rest, isClause := strings.CutPrefix(items[at:], "; ")
		endsList := strings.HasSuffix(items[:at], ")") || strings.HasSuffix(items[:at], " more")
		if !isClause || !endsList {
			continue
		}
		if isClosed(items[:at]) || !isClosed(items) {
			return rest
		}
	}
	return ""
}

// WithoutRestarts removes the remarks that begin with Restarted from a detail.
func WithoutRestarts(detail string) string {
	clauses := slices.DeleteFunc(strings.Split(detail, "; "), func(s string) bool { return strings.HasPrefix(s, Restarted) })
	return strings.Join(clauses, "; ")
}

// WithoutSkippedRecords removes from a task's remarks the list of skipped records, and the restarts they caused.
func WithoutSkippedRecords(detail string) string {
	if list, _ := ParseRecordList(detail); list.IsSkipped {
		return list.Rest
	}
	return detail
}

// Pattern is the same for lists whose first errors differ only in numbers, and in the name of the record.
func (l RecordList) Pattern() string {
	return strings.Join(strings.FieldsFunc(strings.ReplaceAll(l.Error, l.Name, ""), unicode.IsDigit), "*")
}

// SplitEnding divides the error of a record, such as "exit code 1: no such city", into how its process has ended and
// the program's words. ending is empty unless it has both.
func SplitEnding(recordError string) (ending, words string) {
	ending, words, _ = strings.Cut(recordError, ": ")
	if words == "" || !strings.HasPrefix(ending, "exit code ") {
		return "", recordError // what a program has printed before a timeout or a signal is not the error
	}
	return ending, words
}
