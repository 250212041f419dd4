// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/sharding"
)

// formatted is a text in braces that begins with a name, such as {index:03d}.
type formatted struct {
	// written is the name in the job file, and alias that in templates; empty: the job has no such name.
	written, alias string
	// spec follows the colon.
	spec string
	// whyText is a hint, if the braces stay text although name and spec are valid.
	whyText             string
	isValid, makesWords bool
}

var (
	// fStringStart matches the text before a field of a Python f-string, formatCall that after a field
	// of str.format.
	fStringStart = lazyregexp.New(`(^|[^-\w.%/])[rR]?[fF][rR]?(("|""")[^"]*|('|'{3})[^']*)$`)
	formatCall   = lazyregexp.New(`^[^"'\n]*["']\.format\(`)
	// almostFormat matches what follows a name if a format, a member or a sum was probably meant.
	almostFormat = lazyregexp.New(`^(:[^\s"'$:]{0,10}[0-9%][^\s"'$:]{0,10}|![rsa]|\.[a-zA-Z_][\w.]*|\[\w+\]|[-+*/%][0-9]+)$`)
)

// isPythonField reports whether braces in text belong to Python code.
func isPythonField(text string, b braced) bool {
	const nearby = 200 // bytes
	return fStringStart.MatchString(text[max(0, b.from-nearby):b.from]) || formatCall.MatchString(text[b.to:min(len(text), b.to+nearby)])
}

// parseFormatted reads braces of text as a name and a format. Job files without formats had such braces
// as code, which keeps its meaning: {size:10} for jq, f"{count:5d}" for Python.
func parseFormatted(sc scope, text string, b braced) formatted {
	name, spec, _ := strings.Cut(b.name, ":")
	f := formatted{written: name, alias: sc.aliasOf(name), spec: spec}
	format, isValid := sharding.ParseFormat(spec)
	if format.MakesWords() && sc.meansAllParams(name) {
		f.alias = name
	}
	f.isValid, f.makesWords = isValid, format.MakesWords()
	switch {
	case !f.isValid:
	case f.makesWords && !sc.meansAllParams(name) && !slices.Contains(sc.params, f.alias):
		f.whyText = "the format " + spec + " is for parameters"
	case f.makesWords:
		if !sharding.StandsAlone(text[:b.from], text[b.to:]) {
			f.whyText = "to make words it must stand alone: as an item of command, or outside quotes in run"
		}
	case isPythonField(text, b):
		f.whyText = "it is left to Python's own formatting; for Volley's, put it into a plain string"
	case json.Valid([]byte(spec)), spec[0] == ' ' && len(spec) <= len(" n"):
		f.whyText = fmt.Sprintf("it reads like JSON; for a format add an alignment: {%s:>%s}", name, spec)
	}
	return f
}

// isPlaceholder reports whether the braces are filled in, or halved if they are doubled.
func (f formatted) isPlaceholder() bool { return f.alias != "" && f.isValid && f.whyText == "" }

// warnOfPlainBraces warns of braces that stay text although they look like a placeholder with a format.
func warnOfPlainBraces(r *report, sc scope, n *node) {
	for _, b := range bracedTexts(n.text) {
		if _, isColumn := sc.columns.aliasOf(b.name); isColumn || !b.isValue() || sc.isLate(b.name) {
			continue
		}
		hint, f := "", parseFormatted(sc, n.text, b)
		switch owner := leadingIdentifier(b.name); {
		case f.isPlaceholder():
		case f.alias != "" && f.isValid:
			hint = f.whyText
		case sharding.ValidName(f.spec) && sharding.StandsAlone(n.text[:b.from], n.text[b.to:]) && (f.alias != "" || sc.meansAllParams(f.written)):
			hint = "the formats that make words are argparse, hydra and words"
		case f.alias != "" && almostFormat.MatchString(b.name[len(f.written):]), sc.aliasOf(owner) != "" && almostFormat.MatchString(b.name[len(owner):]):
			if !isPythonField(n.text, b) && sc.columns.nearest(b.name) == "" {
				hint = "braces take a name and, after a colon, a format as in Python: {index:03d}"
			}
		case f.isValid && f.whyText == "" && sharding.ValidName(strings.ReplaceAll(f.written, ".", "_")) && strings.ContainsAny(f.spec, "0123456789"),
			f.makesWords && sharding.StandsAlone(n.text[:b.from], n.text[b.to:]):
			hint = fmt.Sprintf("tasks have no placeholder {%s}", clip(f.written, 60))
		}
		if hint != "" {
			r.warn(n.locationOf(b.from, b.to), finding.PlaceholderNotReplaced.NewWithRemedy(b.name, fmt.Sprintf("{%s} is plain text", clip(b.name, 60)), hint))
		}
	}
}

// formatUse is a placeholder with a format, and the diagnostic that points at it, without a message.
type formatUse struct {
	name   string
	format sharding.Format
	at     Diagnostic
}

// maxFormattedPoints bounds the points that are tried at submit. A later one fails its task.
const maxFormattedPoints = 10_000

// checkFormats reports the formats that do not fit a value of the sweep.
func checkFormats(r *report, uses []formatUse, space *sharding.Space) {
	for i, point := range space.Points(0) {
		if i == maxFormattedPoints || len(uses) == 0 {
			return
		}
		var fitting []formatUse
		for _, use := range uses {
			value, _ := point.Get(use.name)
			_, err := use.format.Apply(value.String())
			if use.format.MakesWords() {
				_, err = use.format.AppendWords(nil, point, use.name)
			}
			if err != nil {
				use.at.Message = err.Error()
				r.add(use.at)
			} else {
				fitting = append(fitting, use)
			}
		}
		uses = fitting
	}
}
