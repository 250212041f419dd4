// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/sharding"
)

const decimal = `-?(?:\d+(?:\.\d+)?|\.\d+)(?:[eE][-+]?\d+)?`

var (
	decimalRE = lazyregexp.New(`^` + decimal + `$`)
	// numberRE matches the values that are numbers. 007, +5 and 123e45 are names.
	numberRE = lazyregexp.New(`^-?(((0|[1-9]\d*)(\.\d+)?|\.\d+)([eE][-+]\d\d?)?|[1-9](\.\d+)?[eE]\d\d?)$`)
	// rangeRE has the groups first, last and step.
	rangeRE = lazyregexp.New(`^(` + decimal + `)\.\.(` + decimal + `)(?:(?:\.\.|:)(` + decimal + `))?$`)
	// brokenRangeRE matches 1.., ..5, 1...5 and a..e.
	brokenRangeRE = lazyregexp.New(`^(-?\d[\d.]* ?\.\.[-\d.=<: ]*|\.\.\d+|\w\.\.\w)$`)
	// foreignRangeRE matches the ranges of Slurm and Python, and no date. Its groups are those of rangeRE.
	foreignRangeRE = lazyregexp.New(`^(0|[1-9]\d*)[-:]([1-9]\d*)(?::([1-9]\d*))?$`)
	callRE         = lazyregexp.New(`(?s)^([A-Za-z_]+)\((.*)\)$`)
	// bracketCallRE matches the functions of Guild AI: loguniform[1e-5:1].
	bracketCallRE = lazyregexp.New(`^(log|(log)?uniform|range|linspace)\[.*\]$`)
	// quotedCommaRE matches Hydra's way to keep a comma: "a,b".
	quotedCommaRE = lazyregexp.New(`(^|,)("[^"]*,[^"]*"|'[^']*,[^']*')(,|$)`)
)

// distributions has the key of a job file for each function that takes two numbers.
var distributions = map[string]string{
	"log": "log", "loguniform": "log", "log_uniform": "log",
	"uniform": "float", "float": "float", "interval": "float", "linspace": "float",
	"int": "int", "normal": "normal",
}

// hydraFunctions make several values in Hydra, and have no counterpart here.
var hydraFunctions = []string{"tag", "sort", "shuffle"}

// maxListedValues bounds a range such as 001..100, whose values are listed one by one.
const maxListedValues = 100_000

// parameter is one NAME=VALUES.
type parameter struct {
	name, values string
	// isSampled says that points are drawn, so that an interval needs no steps.
	isSampled bool
	// isAppended says that the program gets it as an option, where True switches something on.
	isAppended bool
}

// spellWith returns the word that gives the parameter other values.
func (p parameter) spellWith(values string) string { return sharding.ShellQuote(p.name + "=" + values) }

func (p parameter) spellAsText() string { return p.spellWith("choice(" + p.values + ")") }

// hasHydraSyntax reports whether a value is a list, a dictionary or a quoted text, as Hydra spells them.
func (p parameter) hasHydraSyntax() bool {
	return slices.ContainsFunc(splitValues(p.values), func(item string) bool { return strings.IndexAny(item, `[{'"`) == 0 })
}

// encodeValues returns the parameter's value in a job file.
func (p parameter) encodeValues() (string, error) {
	items := splitValues(p.values)
	if err := p.checkCommas(items); err != nil {
		return "", err
	}
	if len(items) > 1 {
		return p.encodeList(items), p.checkMixture(items)
	}
	if m := rangeRE.FindStringSubmatch(p.values); m != nil {
		return p.encodeRange(m[1], m[2], m[3])
	}
	if m := callRE.FindStringSubmatch(p.values); m != nil {
		return p.encodeCall(strings.ToLower(m[1]), trimEach(splitValues(m[2])))
	}
	if isGlobOfFiles(p.values) {
		return p.encodeGlob(p.values)
	}
	return p.encodeList(items), p.checkLoneValue()
}

// checkCommas refuses empty values, and commas that may be a part of the text.
func (p parameter) checkCommas(items []string) error {
	trimmed := trimEach(items)
	hasSpaceAfterComma := slices.ContainsFunc(items[1:], func(item string) bool { return strings.HasPrefix(item, " ") })
	switch {
	case strings.Trim(p.values, ", ") == "":
		return fmt.Errorf("it has no value; write its values as in %s", p.spellWith("1,2,3"))
	case slices.Contains(trimmed, ""):
		given := slices.DeleteFunc(trimmed, func(item string) bool { return item == "" })
		return fmt.Errorf("one value is empty; write %s, with no space after a comma", p.spellWith(strings.Join(given, ",")))
	case len(items) > 1 && quotedCommaRE.MatchString(p.values):
		return fmt.Errorf("quotes are a part of a value, and do not protect a comma; write it with a backslash, as in %s", p.spellWith(`a\,b`))
	case hasSpaceAfterComma:
		return fmt.Errorf("for %d values write %s, and for one %s", len(items), p.spellWith(strings.Join(trimmed, ",")), p.spellWith(strings.Join(items, `\,`)))
	}
	return nil
}

// checkMixture refuses a range or distribution among other values.
func (p parameter) checkMixture(items []string) error {
	const mostListed = 20
	for i, item := range items {
		call := callRE.FindStringSubmatch(item)
		isFunction := call != nil && (distributions[call[1]] != "" || call[1] == "range")
		if !isFunction && !rangeRE.MatchString(item) && !brokenRangeRE.MatchString(item) {
			continue
		}
		listed := []string{"…"}
		if r, err := parseIntegerRange(strings.Split(item, "..")); err == nil && r.countValues() <= mostListed {
			listed = r.listValues()
		}
		all := strings.Join(slices.Concat(items[:i], listed, items[i+1:]), ",")
		return fmt.Errorf("it mixes a list and a range; list all values, as in %s, or give one range, as in %s", p.spellWith(all), p.spellWith(item))
	}
	return nil
}

// checkLoneValue refuses what other tools read as several values.
func (p parameter) checkLoneValue() error {
	meant := ""
	fields := strings.FieldsFunc(p.values, func(r rune) bool { return r == ' ' || r == ';' || r == '\n' })
	inner := strings.Trim(p.values, "[]{}()")
	isBracketed := len(inner) == len(p.values)-2 && !strings.ContainsAny(inner, ":[](){}")
	switch m := foreignRangeRE.FindStringSubmatch(p.values); {
	case m != nil:
		meant = strings.TrimSuffix(strings.Join(m[1:], ".."), "..")
	case brokenRangeRE.MatchString(p.values):
		return fmt.Errorf("a range has a number at each end, as in %s; for this text write %s", p.spellWith("1..5"), p.spellAsText())
	case strings.HasPrefix(p.values, "@") && isRegularFile(p.values[1:]):
		return fmt.Errorf(`for the lines of that file write "%s=$(paste -sd, %s)", and for this text %s`, p.name, sharding.ShellQuote(p.values[1:]), p.spellAsText())
	case bracketCallRE.MatchString(p.values):
		meant = strings.NewReplacer("[", "(", "]", ")", ":", ",").Replace(p.values)
	case len(fields) > 1 && areDecimals(fields):
		meant = strings.Join(fields, ",")
	case isBracketed && (len(splitValues(inner)) > 1 || rangeRE.MatchString(inner)):
		meant = strings.Join(trimEach(splitValues(inner)), ",")
	default:
		return nil
	}
	return fmt.Errorf("for several values write %s, and for this one %s", p.spellWith(meant), p.spellAsText())
}

func (p parameter) encodeRange(first, last, step string) (string, error) {
	r, err := parseIntegerRange([]string{first, last, step})
	if errors.Is(err, strconv.ErrSyntax) && step != "" {
		if values := listDecimals(first, last, step); values != nil {
			return p.encodeList(values), nil
		}
	}
	switch {
	case errors.Is(err, strconv.ErrSyntax) && p.isSampled && step == "":
		return fmt.Sprintf("{float: [%s, %s]}", first, last), nil
	case errors.Is(err, strconv.ErrSyntax):
		return "", fmt.Errorf("a range of fractions needs a step, as in 0..1..0.25; for 5 evenly spaced values write %s, or draw from %s with --trials 20",
			p.spellWith("uniform("+first+","+last+",5)"), p.spellWith("uniform("+first+","+last+")"))
	case errors.Is(err, errEmptyRange):
		return "", fmt.Errorf("%w; write %s", err, p.spellWith(fmt.Sprintf("%d..%d", min(r.first, r.last), max(r.first, r.last))))
	case err != nil:
		return "", errors.New("its numbers are too large")
	case r.digits > 0 && r.countValues() > maxListedValues:
		return "", fmt.Errorf("a range with leading zeros may have %d values; leave the zeros out, and write {%s:0%dd} in the command", maxListedValues, p.name, r.digits)
	case r.digits > 0:
		return `["` + strings.Join(r.listValues(), `", "`) + `"]`, nil
	case r.step > 1:
		return fmt.Sprintf("{range: [%d, %d, %d]}", r.first, r.last+1, r.step), nil
	}
	return fmt.Sprintf("{int: [%d, %d]}", r.first, r.last), nil
}

func (p parameter) encodeCall(function string, args []string) (string, error) {
	key := distributions[function]
	isMeantAsFunction := slices.Contains(hydraFunctions, function) || (len(args) > 1 && areDecimals(args))
	switch {
	case function == "choice" && slices.Contains(args, ""):
		return "", fmt.Errorf("one value is empty; write its values as in %s", p.spellWith("a,b"))
	case function == "choice":
		return p.encodeList(args), nil
	case function == "glob":
		return p.encodeGlob(strings.Join(args, ","))
	case function == "range" && len(args) == 1:
		return "{range: [0, " + p.encodeValue(args[0]) + "]}", nil
	case function == "range" && areDecimals(args) && strings.ContainsAny(strings.Join(args, ""), ".eE"):
		return p.encodeFractions(args)
	case function == "range":
		return "{range: " + p.encodeList(args) + "}", nil
	case key == "" && isMeantAsFunction:
		return "", fmt.Errorf("%s is none of log, uniform, int, normal, range, glob and choice; for this text write %s", function, p.spellAsText())
	case key == "":
		return p.encodeList(splitValues(p.values)), nil
	case len(args) < 2 || len(args) > 3 || !areDecimals(args):
		return "", fmt.Errorf("%s takes two numbers, as in %s; for this text write %s", function, p.spellWith(function+"(1,100)"), p.spellAsText())
	case len(args) == 3:
		return fmt.Sprintf("{%s: [%s, %s], steps: %s}", key, args[0], args[1], args[2]), nil
	case !p.isSampled && key != "int":
		return "", fmt.Errorf("say how many values to try: add --trials 20, or write %s for a grid of 5", p.spellWith(function+"("+strings.Join(args, ",")+",5)"))
	}
	return fmt.Sprintf("{%s: [%s, %s]}", key, args[0], args[1]), nil
}

// encodeFractions is range(FIRST,END,STEP) as Hydra and NumPy have it: END is left out.
func (p parameter) encodeFractions(args []string) (string, error) {
	var values []string
	if len(args) == 3 {
		values = listDecimals(args[0], args[1], args[2])
	}
	end, _ := strconv.ParseFloat(args[1], 64) // it is a decimal
	values = slices.DeleteFunc(values, func(value string) bool {
		number, _ := strconv.ParseFloat(value, 64)
		return number == end
	})
	if len(values) == 0 {
		return "", fmt.Errorf("a range of fractions rises in steps, and is written without exponents, as in %s", p.spellWith("range(0.1,0.5,0.1)"))
	}
	return p.encodeList(values), nil
}

func (p parameter) encodeGlob(pattern string) (string, error) {
	if err := sharding.CheckGlob(pattern); err != nil {
		return "", err
	}
	paths := matchPaths(pattern)
	if len(paths) == 0 || pattern == "*" { // for Hydra, a lone star is all options of a group
		return "", fmt.Errorf("it matches no files of one kind; write a pattern as in %s, or list the values", p.spellWith("glob(conf/*.yaml)"))
	}
	return p.encodeList(paths), nil
}

func (p parameter) encodeList(items []string) string {
	encoded := make([]string, len(items))
	for i, item := range items {
		encoded[i] = p.encodeValue(item)
	}
	return "[" + strings.Join(encoded, ", ") + "]"
}

// encodeValue quotes all that is text.
func (p parameter) encodeValue(item string) string {
	isList := strings.HasPrefix(item, "[") && json.Valid([]byte(item)) && !strings.ContainsAny(item, "\r\n")
	shapesOption := isList || slices.Contains([]string{"True", "False", "null"}, item)
	isPlain := numberRE.MatchString(item) || item == "true" || item == "false"
	if isPlain || (p.isAppended && shapesOption) {
		return item
	}
	return strconv.Quote(item)
}

// splitValues splits at the commas that are outside of closed brackets, and have no backslash before them.
func splitValues(text string) (items []string) {
	closedAt := map[int]int{}
	var open []int
	for i, r := range text {
		if strings.ContainsRune("([{", r) {
			open = append(open, i)
		} else if strings.ContainsRune(")]}", r) && len(open) > 0 {
			closedAt[open[len(open)-1]] = i
			open = open[:len(open)-1]
		}
	}
	from := 0
	for i := 0; i <= len(text); i = max(i, closedAt[i]) + 1 {
		if i == len(text) || (text[i] == ',' && !strings.HasSuffix(text[:i], `\`)) {
			items = append(items, strings.ReplaceAll(text[from:i], `\,`, ","))
			from = i + 1
		}
	}
	return items
}

// isGlobOfFiles is false for a star alone, and for .*, which are patterns for the program. So is [12], which
// does not look like a path.
func isGlobOfFiles(text string) bool {
	if !sharding.IsGlob(text) || !strings.ContainsAny(text, "*/.") || len(text) < len("*.c") {
		return false
	}
	return len(matchPaths(text)) > 0
}

// listDecimals counts exactly, so that 0..0.3..0.1 ends at 0.3. It returns nil for a range that is empty or too long.
func listDecimals(first, last, step string) (values []string) {
	if strings.ContainsAny(first+last+step, "eE") {
		return nil
	}
	at, _ := new(big.Rat).SetString(first) // rangeRE has matched all three
	end, _ := new(big.Rat).SetString(last)
	by, _ := new(big.Rat).SetString(step)
	for ; by.Sign() > 0 && at.Cmp(end) <= 0; at.Add(at, by) {
		if len(values) == maxListedValues {
			return nil
		}
		digits, _ := at.FloatPrec()
		values = append(values, at.FloatString(digits))
	}
	return values
}

func trimEach(items []string) (trimmed []string) {
	for _, item := range items {
		trimmed = append(trimmed, strings.TrimSpace(item))
	}
	return trimmed
}

func areDecimals(items []string) bool {
	return !slices.ContainsFunc(items, func(item string) bool { return !decimalRE.MatchString(item) })
}
