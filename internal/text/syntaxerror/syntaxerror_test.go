// SPDX-License-Identifier: Apache-2.0

package syntaxerror

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	goccy "github.com/goccy/go-yaml"
	"github.com/pelletier/go-toml/v2"
	"go.yaml.in/yaml/v3"
)

// checkMistakes gives each text to the real parser, so that a new wording of a library fails here.
func checkMistakes(t *testing.T, parse func([]byte, any) error, explain func(string, error) *Error, wants map[string]string) {
	t.Helper()
	for text, want := range wants {
		err := parse([]byte(text), new(map[string]any))
		if err == nil {
			t.Errorf("%q is accepted", text)
		} else if got := explain(text, err).Error(); !strings.Contains(got, want) {
			t.Errorf("%q: got %q for %q, want %q", text, got, err, want)
		}
	}
}

func TestExplainYAML(t *testing.T) {
	t.Parallel()
	wants := map[string]string{
		"a:\n\tb: 1\n":            "line 2: a tab in the indentation; YAML indents with spaces",
		"a:\n  b: 1\n\tc: 2\n":    "line 3: a tab",
		"a: 1\nb:\u00a02\nc: 3\n": "line 2: the line has a no-break space (U+00A0)",
		"a: 1\nb: “x: y”\n":       "line 2: “ is a typographic quote",
		"a: 1\nb: \"x”\n":         "line 2: ” is a typographic quote",
		"a: 1\nb: @x\n":           "line 2: a value must not begin with @",
		"a: 1\nb: x: y\n":         "line 2: a `: ` inside a value",
		"a: 1\nb: 'x\n":           "line 2: a quote is not closed",
		"a: 1\nb: [1, 2\n":        "line 2: a comma or a closing `]`",
		"a: 1\nb\nc: 3\n":         "line 2: a key lacks",
		"a:\n    b: 1\n  c: 2\n":  "line 3: a line here or below does not fit",
		"a: 1\nb: \"C:\\data\"\n": "line 2: a backslash",
	}
	checkMistakes(t, yaml.Unmarshal, ExplainYAML, wants)
	checkMistakes(t, goccy.Unmarshal, ExplainYAML, wants)
	checkMistakes(t, yaml.Unmarshal, ExplainYAML, map[string]string{
		"a: *.txt": "must not begin with *", "a: *b": "*b refers to no anchor", "a: \xff": "not UTF-8", "a: > 1": "follows a | or >",
	})
}

func TestExplainJSON(t *testing.T) {
	t.Parallel()
	checkMistakes(t, json.Unmarshal, ExplainJSON, map[string]string{
		"":                  "it is empty",
		"[]":                "it cannot be a JSON array",
		"{\n\"a\":\u00a01}": "line 2: the line has a no-break space",
		"{\"a\": \"b\n}":    "line 1: a quote is not closed",
		`{“a”: 1}`:          "typographic quote",
		`{"a": −1}`:         "typographic dash",
		`{'a': 1}`:          "single quotes",
		`{a: 1}`:            "a key without quotes",
		`{"a": 1,}`:         "remove the last comma",
		`{"a": 1 "b": 2}`:   "a comma or",
		`{"a" 1}`:           "lacks its `:`",
		`{"a": True}`:       "text without quotes",
		`{"a": .5}`:         "a number is incomplete",
		`{"a": "\d"}`:       "a backslash",
		`{"a": 1`:           "ends too early",
		`{} {}`:             "more text follows",
		`# a`:               "a comment",
	})
}

func TestExplainTOML(t *testing.T) {
	t.Parallel()
	checkMistakes(t, toml.Unmarshal, ExplainTOML, map[string]string{
		"a = 1\nb =\u00a02\n": "line 2: the line has a no-break space (U+00A0); replace it",
		"a\u00a0= 1\n":        "no-break space",
		"\u00a0a = 1\n":       "no-break space",
		"a = 'é'\u00a0\n":     "no-break space",
		"a = 1\u200b\n":       "zero-width space",
		"a = “b”\n":           "typographic quote",
		"a = \"b\n":           "a quote is not closed",
		"a: 1\n":              "lacks its `=`",
		"a = adam\n":          "text without quotes",
		"a = none\n":          "text without quotes",
		"a =\n":               "a value is missing",
		"a = .5\n":            "a number is incomplete",
		"a = 1 2\n":           "more text follows",
		"a = [1 2]\n":         "a closing `]`",
		"[a\n":                "lacks its `]`",
		"; a\n":               "begin a comment with #",
		"a = 1\na = 2\n":      "the key a is there twice",
	})
}

func TestExplainRegexp(t *testing.T) {
	t.Parallel()
	for pattern, want := range map[string]string{
		`(a`: "a closing `)` is missing", `a)`: "closes nothing", `(?<=a)b`: "`(?<=` looks ahead", `a(?!b)`: "`(?!` looks ahead",
		`*a`: "`*` repeats nothing", `(a)\1`: "`\\1` is not supported", `(?P<a b>c)`: "no valid name", `a\`: "ends with a backslash",
	} {
		_, err := regexp.Compile(pattern)
		if got := ExplainRegexp(err); got == nil || !strings.Contains(got.Error(), want) {
			t.Errorf("%s: got %v, want %q", pattern, got, want)
		}
	}
}
