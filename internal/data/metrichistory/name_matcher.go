// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// span is a part of a line, in bytes.
type span struct{ start, end int }

// mentionPlace says where a mention stands in its line.
type mentionPlace struct {
	label        string
	name, number span
}

// contextBytes is how much of a line is looked at on each side of a name.
const contextBytes = 200

var (
	betweenWordsOfName = newByteSet(spaceBytes + "_/.:]-")
	partsOfLongerNames = newByteSet(wordBytes + "/@$-")
	betweenWords       = newByteSet(spaceBytes + "\v" + `[](){}'":=,;|`)
	// splitInitials are the first letters of all that isSplitWord accepts.
	splitInitials = newByteSet("tved")
)

// isSplitWord reports whether a word names a part of the data. Those count anywhere before the name, as in
// "[val] epoch 3 loss=2".
func isSplitWord(word string) bool {
	switch word {
	case "train", "val", "valid", "validation", "eval", "evaluation", "dev", "test":
		return true
	}
	return false
}

// isFiller reports whether a word directly before a name leaves it the same metric.
func isFiller(word string) bool {
	switch word {
	case "final", "last", "current", "the", "a", "an", "with", "and", "has", "got", "done", "finished", "complete", "completed",
		"result", "results", "info", "debug", "nan", "inf", "infinity":
		return true
	}
	return false
}

// nameMatcher finds the name of a metric in lower case. What stands between its words does not count.
type nameMatcher struct {
	words    []string
	hasSplit bool
}

func newNameMatcher(name string) nameMatcher {
	name = strings.ToLower(strings.TrimPrefix(name, "metrics."))
	words := strings.FieldsFunc(name, func(r rune) bool { return strings.ContainsRune(" _/.-", r) })
	if len(words) == 0 || strings.HasPrefix(name, "_") {
		words = []string{name}
	}
	return nameMatcher{words, slices.ContainsFunc(words, isSplitWord)}
}

// findName returns where the name first stands in a text. start is negative if it does not.
func (m nameMatcher) findName(text string) (start, end int) {
	for start < len(text) && m.words[0] != "" {
		offset := strings.Index(text[start:], m.words[0])
		if offset < 0 {
			break
		}
		start += offset
		if rest, isName := skipWords(text[start+len(m.words[0]):], m.words[1:]); isName {
			return start, len(text) - len(rest)
		}
		start++
	}
	return -1, -1
}

// skipWords skips the further words of a name, with what stands before each.
func skipWords(text string, words []string) (rest string, ok bool) {
	if len(words) == 0 {
		return text, true
	}
	for gap := len(text) - len(betweenWordsOfName.skip(text)); gap > 0; gap-- { // a word may begin with such a character
		if after, isWord := strings.CutPrefix(text[gap:], words[0]); isWord {
			if rest, ok = skipWords(after, words[1:]); ok {
				return rest, true
			}
		}
	}
	return "", false
}

func (m nameMatcher) isIn(text string) bool {
	start, _ := m.findName(text)
	return start >= 0
}

// findPlaces returns those at which a value follows the name.
func (m nameMatcher) findPlaces(line string) (places []mentionPlace) {
	for from := 0; ; {
		start, end := m.findName(line[from:])
		if start < 0 {
			return places
		}
		name := span{from + start, from + end}
		from = name.end
		before := line[max(0, name.start-contextBytes):name.start]
		if beginsLongerName(before) {
			continue
		}
		if number, isValue := readValue(before, line[from:min(len(line), from+contextBytes)]); isValue {
			places = append(places, mentionPlace{m.readLabel(before), name, span{from + number.start, from + number.end}})
		}
	}
}

// beginsLongerName reports whether the text before "loss" makes it val_loss, val/loss, val.loss or --loss.
func beginsLongerName(before string) bool {
	endsWithLetter := func(s string) bool {
		r, _ := utf8.DecodeLastRuneInString(s)
		return unicode.IsLetter(r)
	}
	if beforeDot, hasDot := strings.CutSuffix(before, "."); hasDot {
		return digits.ends(beforeDot) || endsWithLetter(beforeDot)
	}
	return partsOfLongerNames.ends(before) || endsWithLetter(before)
}

// readLabel returns the last split word before a name, and the word that stands directly before it.
func (m nameMatcher) readLabel(before string) string {
	split := ""
	if !m.hasSplit {
		split = findLastSplitWord(before)
	}
	adjacent := findAdjacentWord(before)
	switch {
	case adjacent == "", adjacent == split, isFiller(adjacent):
		return split
	case split == "":
		return adjacent
	}
	return split + " " + adjacent
}

func findLastSplitWord(text string) string {
	for i := len(text) - 1; i >= 0; i-- {
		if !splitInitials[text[i]] || !isBeforeWord(text[:i]) {
			continue
		}
		rest := letters.skip(text[i:])
		if word := text[i : len(text)-len(rest)]; isSplitWord(word) && isAfterWord(rest) {
			return word
		}
	}
	return ""
}

// findAdjacentWord returns the word of letters that ends a text with one space, unless it is a value, as in "opt=adam ".
func findAdjacentWord(text string) string {
	text, hasSpace := strings.CutSuffix(text, " ")
	if !hasSpace {
		return ""
	}
	front := letters.trimEnd(text)
	if front != "" && front[len(front)-1] >= utf8.RuneSelf {
		front = strings.TrimRightFunc(front, unicode.IsLetter)
	}
	if !isBeforeWord(front) || strings.HasSuffix(front, "=") {
		return ""
	}
	return text[len(front):]
}

// isBeforeWord reports whether what follows a text is a word of its own.
func isBeforeWord(text string) bool {
	if text == "" || text[len(text)-1] < utf8.RuneSelf {
		return text == "" || betweenWords.ends(text)
	}
	r, _ := utf8.DecodeLastRuneInString(text)
	return unicode.IsSpace(r)
}

// isAfterWord reports whether what precedes a text is a word of its own.
func isAfterWord(text string) bool {
	r, _ := utf8.DecodeRuneInString(text)
	return text == "" || betweenWords.begins(text) || unicode.IsSpace(r)
}
