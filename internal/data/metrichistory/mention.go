// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// mention is a metric's name with a value, in a line of a log.
type mention struct {
	// label has the words that make it one of several such metrics, as "val" does in "val loss: 2". Empty: it has none.
	label string
	// number is as printed. Empty: the value would be misread.
	number string
}

// contextBytes is how much of a line is looked at on each side of a name.
const contextBytes = 200

// These are for lines in lower case.
var (
	// partOfLongerName matches the last character before "loss" in val_loss, val/loss or --loss.
	partOfLongerName = lazyregexp.New(`(?:[\pL\d_/@$-]|[\pL\d]\.)$`)
	// afterName has the groups: the sign of an assignment, what wraps the number, the number.
	afterName = lazyregexp.New(`^(?:['"]?\s*([:=])\s*|\s+(?:is:?\s+|of\s+)?)['"]?((?:[a-z][\w.]*\()?\[*)` +
		`([-+]?(?:(?:\d+(?:\.\d+|\.\B|\.?e[-+]?\d+)?|\.\d+)(?:e[-+]?\d+)?|(?:nan|inf|infinity|none|null|n/a)\b))`)
	// notAValue follows a number in source code, or in the name of a file.
	notAValue = lazyregexp.New(`^(?:\s*\*\s*[\w(]|\.[a-z]|_)`)
	// restOfValue follows the first number of 0,3 and 45/50 and 1.5k and 1:30 and "45 of 50" and "2 -> 1".
	restOfValue = lazyregexp.New(`^(?:\pL|[,.:'+-]\d|\s*(?:/|-+>|→|of |out of )\s*[-.\d])`)
	// endOfField follows a whole number that is no part of a sentence: nothing, punctuation, or the next name and value.
	endOfField = lazyregexp.New(`^\s*(?:$|[%,;|)\]]|[\w/]+[\s:=]+[-.\d])`)
	// nameAtEnd follows the number in "0.3 loss 0.9 acc", where values come before their names.
	nameAtEnd    = lazyregexp.New(`^(?:\s+[a-z_]+\s+[\d.]+)*\s+[a-z_]+\s*$`)
	decimalAtEnd = lazyregexp.New(`\.\d+\s+$`)
)

var (
	// splitWords name a part of the data. They count anywhere before the name, as in "[val] epoch 3 loss=2".
	splitWords = strings.Fields("train val valid validation eval evaluation dev test")
	// fillerWords before a name do not make it another metric.
	fillerWords = strings.Fields("final last current the a an with and has got done finished complete completed result results info debug")
)

// nameMatcher finds the mentions of one metric. Letter case does not count, nor what stands between the words of its name.
type nameMatcher struct {
	name     *regexp.Regexp
	hasSplit bool
}

func newNameMatcher(name string) nameMatcher {
	name = strings.ToLower(strings.TrimPrefix(name, "metrics."))
	words := strings.FieldsFunc(name, func(r rune) bool { return strings.ContainsRune(" _/.-", r) })
	if len(words) == 0 || strings.HasPrefix(name, "_") {
		words = []string{name}
	}
	hasSplit := slices.ContainsFunc(words, isSplitWord)
	for i := range words {
		words[i] = regexp.QuoteMeta(words[i])
	}
	return nameMatcher{regexp.MustCompile(strings.Join(words, `[\s_/.:\]-]+`)), hasSplit}
}

func isSplitWord(word string) bool { return slices.Contains(splitWords, word) }

// findMentions returns at most one for each label. Two values under one label cannot be told apart.
func (m nameMatcher) findMentions(line string) (found []mention) {
	line = strings.ReplaceAll(strings.ToLower(line), "−", "-")
	for _, at := range m.name.FindAllStringIndex(line, -1) {
		before := line[max(0, at[0]-contextBytes):at[0]]
		if partOfLongerName.MatchString(before[max(0, len(before)-5):]) { // a character and a dot
			continue
		}
		number, isValue := readValue(before, line[at[1]:min(len(line), at[1]+contextBytes)])
		if !isValue {
			continue
		}
		label := m.readLabel(before)
		if i := slices.IndexFunc(found, func(o mention) bool { return o.label == label }); i < 0 {
			found = append(found, mention{label, number})
		} else if found[i].number != number {
			found[i].number = ""
		}
	}
	return found
}

// readLabel returns the last of the splitWords before a name, and the word that stands directly before it.
func (m nameMatcher) readLabel(before string) string {
	words := strings.FieldsFunc(before, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`[](){}'":=,;|`, r) })
	if len(words) == 0 {
		return ""
	}
	var label []string
	for _, word := range words {
		if isSplitWord(word) && !m.hasSplit {
			label = []string{word}
		}
	}
	last := words[len(words)-1]
	isAdjacent := strings.HasSuffix(before, last+" ") && !strings.HasSuffix(before, "="+last+" ")
	isWord := !strings.ContainsFunc(last, func(r rune) bool { return !unicode.IsLetter(r) }) && !leadingNumber.MatchString(last)
	if isAdjacent && isWord && !slices.Contains(fillerWords, last) {
		label = append(label, last)
	}
	return strings.Join(slices.Compact(label), " ")
}

// readValue returns mention.number, given the text on both sides of a name. isValue is false for "loss=mse" and for prose.
func readValue(before, after string) (number string, isValue bool) {
	match := afterName.FindStringSubmatch(after)
	if match == nil {
		return "", false
	}
	isAssigned := match[1] != ""
	number = match[3]
	rest := after[len(match[0]):]
	isWhole := strings.Trim(number, "+-0123456789") == ""
	switch {
	case notAValue.MatchString(rest):
		return "", false
	case restOfValue.MatchString(rest), !leadingNumber.MatchString(number):
		return "", true
	case strings.HasSuffix(match[2], "[") && !strings.HasPrefix(rest, "]"): // a list
		return "", true
	case isAssigned:
		return number, true
	case nameAtEnd.MatchString(rest) && decimalAtEnd.MatchString(before):
		return "", true
	}
	return number, !isWhole || endOfField.MatchString(rest)
}
