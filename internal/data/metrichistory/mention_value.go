// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// All texts here are in lower case.
var (
	assignmentSigns     = newByteSet(":=")
	openingBrackets     = newByteSet("[")
	dashes              = newByteSet("-")
	partsOfFunctions    = newByteSet(wordBytes + ".")
	startsOfOperands    = newByteSet(wordBytes + "(")
	startsOfNumbers     = newByteSet(digitBytes + "-.")
	partsOfDecimals     = newByteSet(digitBytes + ".")
	withinValues        = newByteSet(",.:'+-")
	endsOfFields        = newByteSet("%,;|)]")
	partsOfFieldNames   = newByteSet(wordBytes + "/")
	partsOfPlainNames   = newByteSet(letterBytes + "_")
	betweenNameAndValue = newByteSet(spaceBytes + ":=")
)

// readValue returns where mention.number is in the text after a name. isValue is false for "loss=mse" and for prose.
func readValue(before, after string) (_ span, isValue bool) {
	value, isAssigned := skipToValue(after)
	number, rest, isInList := cutWrappedNumber(value)
	end := len(after) - len(rest)
	place := span{end - len(number), end}
	switch {
	case number == "", isCodeOrFileName(rest):
		return span{}, false
	case continuesValue(rest), isAbsence(signs.skipOne(number)):
		return span{}, true
	case isInList && !strings.HasPrefix(rest, "]"):
		return span{}, true
	case isAssigned:
		return place, true
	case endsWithDecimal(before) && endsWithName(rest): // values come before their names: "0.3 loss 0.9 acc"
		return span{}, true
	}
	isWhole := digits.skip(signs.skipOne(number)) == ""
	return place, !isWhole || endsField(rest)
}

// skipToValue skips `": "`, "=", " " or " is " after a name. value is empty if there is no such thing.
func skipToValue(after string) (value string, isAssigned bool) {
	if sign := spaces.skip(quotes.skipOne(after)); assignmentSigns.begins(sign) {
		return quotes.skipOne(spaces.skip(sign[1:])), true
	}
	if !spaces.begins(after) {
		return "", false
	}
	value = spaces.skip(after)
	for _, word := range [...]string{"is:", "is", "of"} {
		if rest, ok := strings.CutPrefix(value, word); ok && spaces.begins(rest) {
			return quotes.skipOne(spaces.skip(rest)), false
		}
	}
	return quotes.skipOne(value), false
}

// cutWrappedNumber is cutNumber for one that may stand in brackets or in a call, as in "tensor([0.3])".
func cutWrappedNumber(value string) (number, rest string, isInList bool) {
	inner := value
	if letters.begins(value) {
		if argument, isCall := strings.CutPrefix(partsOfFunctions.skip(value), "("); isCall {
			inner = argument
		}
	}
	number, rest = cutNumber(openingBrackets.skip(inner))
	if number == "" { // the call may be "nan(ind)"
		number, rest = cutNumber(value)
		return number, rest, false
	}
	return number, rest, openingBrackets.begins(inner)
}

// cutNumber returns the number, or the word in place of one, with which a text begins. Empty: there is none.
func cutNumber(text string) (number, rest string) {
	unsigned := signs.skipOne(text)
	rest = skipDecimal(unsigned)
	if len(rest) < len(unsigned) {
		return text[:len(text)-len(rest)], rest
	}
	for _, word := range [...]string{"nan", "inf", "infinity", "none", "null", "n/a", "na"} {
		if rest, ok := strings.CutPrefix(unsigned, word); ok && !partsOfWords.begins(rest) {
			return text[:len(text)-len(rest)], rest
		}
	}
	return "", ""
}

func isAbsence(word string) bool { return slices.Contains([]string{"none", "null", "n/a", "na"}, word) }

// skipDecimal skips 1, 1.5, .5, "1." or 1.e-3, if a text begins with one.
func skipDecimal(text string) string {
	rest := digits.skip(text)
	hasWholePart := len(rest) < len(text)
	fraction, hasPoint := strings.CutPrefix(rest, ".")
	switch {
	case hasPoint && digits.begins(fraction):
		return skipExponent(digits.skip(fraction))
	case !hasWholePart:
		return text
	case !hasPoint:
		return skipExponent(rest)
	case !partsOfWords.begins(fraction):
		return fraction
	}
	if after := skipExponent(fraction); len(after) < len(fraction) {
		return after
	}
	return rest
}

func skipExponent(text string) string {
	if exponent, ok := strings.CutPrefix(text, "e"); ok && digits.begins(signs.skipOne(exponent)) {
		return digits.skip(signs.skipOne(exponent))
	}
	return text
}

// isCodeOrFileName reports whether a number is followed by " * error", ".ckpt" or "_".
func isCodeOrFileName(rest string) bool {
	if factor, ok := strings.CutPrefix(spaces.skip(rest), "*"); ok {
		return startsOfOperands.begins(spaces.skip(factor))
	}
	if extension, ok := strings.CutPrefix(rest, "."); ok {
		return letters.begins(extension)
	}
	return strings.HasPrefix(rest, "_")
}

// continuesValue reports whether a text follows the first number of 0,3 or 45/50 or 1.5k or 1:30 or "45 of 50" or "2 -> 1".
func continuesValue(rest string) bool {
	if rest == "" {
		return false
	}
	if r, _ := utf8.DecodeRuneInString(rest); unicode.IsLetter(r) {
		return true
	}
	if withinValues.begins(rest) && digits.begins(rest[1:]) {
		return true
	}
	link := spaces.skip(rest)
	if dashes.begins(link) {
		second, isArrow := strings.CutPrefix(dashes.skip(link), ">")
		return isArrow && startsOfNumbers.begins(spaces.skip(second))
	}
	for _, word := range [...]string{"/", "→", "of ", "out of "} {
		if link != "" && link[0] == word[0] && strings.HasPrefix(link, word) {
			return startsOfNumbers.begins(spaces.skip(link[len(word):]))
		}
	}
	return false
}

// endsField reports whether a whole number is no part of a sentence: nothing follows, punctuation, or the next name and value.
func endsField(rest string) bool {
	rest = spaces.skip(rest)
	value, _ := skipRuns(rest, partsOfFieldNames, betweenNameAndValue)
	return rest == "" || endsOfFields.begins(rest) || startsOfNumbers.begins(value)
}

// endsWithDecimal reports whether a text ends like "0.3 ".
func endsWithDecimal(text string) bool {
	number := spaces.trimEnd(text)
	return spaces.ends(text) && digits.ends(number) && strings.HasSuffix(digits.trimEnd(number), ".")
}

// endsWithName reports whether a text has names and numbers in turn, with a name first and last.
func endsWithName(text string) bool {
	for {
		afterName, hasName := skipRuns(text, spaces, partsOfPlainNames)
		if !hasName || spaces.skip(afterName) == "" {
			return hasName
		}
		text, _ = skipRuns(afterName, spaces, partsOfDecimals)
	}
}
