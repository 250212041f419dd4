// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"os/exec"
	"strings"
	"testing"
)

func TestWords(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		value                  Value
		words, argparse, hydra string // joined by |
	}{
		{Value{}, "", "", ""},
		{JSONValue("null"), "", "", "x=null"},
		{StringValue("null"), "null", "--x=null", "x='null'"},
		{BoolValue(true), "true", "--x", "x=true"},
		{BoolValue(false), "false", "", "x=false"},
		{FloatValue(-1e-5), "-1e-05", "--x=-1e-05", "x=-1e-05"},
		{StringValue(""), "", "--x=", "x=''"},
		{StringValue("12"), "12", "--x=12", "x='12'"},
		{StringValue("-a  $(id),*"), "-a|$(id),*", "--x=-a  $(id),*", "x='-a  $(id),*'"},
		{StringValue(`a\'b\c\`), "refused", `--x=a\'b\c\`, `x='a\\\'b\c\\'`},
		{JSONValue(`[]`), "", "--x", "x=[]"},
		{JSONValue(`["a b",-1e-05,"",[1]]`), "a b|-0.00001||[1]", "--x|a b|-0.00001||[1]", "x=['a b',-1e-05,'',[1]]"},
		{JSONValue(`["--amp"]`), "--amp", "refused", "x=['--amp']"},
		{JSONValue(`{"b":"c","a":null}`), `{"b":"c","a":null}`, `--x={"b":"c","a":null}`, "x={b:c,a:null}"},
		{JSONValue(`{"a,b":1}`), `{"a,b":1}`, `--x={"a,b":1}`, "refused"},
	} {
		point, _ := NewPoint([]string{"x"}, []Value{tt.value})
		for format, want := range map[string]string{"words": tt.words, "argparse": tt.argparse, "hydra": tt.hydra} {
			word, _ := ParseTemplate("{x!:" + format + "}")
			words, err := word.AppendWords(nil, point)
			if got := strings.Join(words, "|"); (err != nil) != (want == "refused") || err == nil && got != want {
				t.Errorf("%s as %s: %q, %v; want %q", tt.value, format, got, err, want)
			}
			if err != nil {
				continue
			}
			script, _ := ParseShellTemplate("printf '%s|' {args!:" + format + "} end")
			line, _ := script.AppendPoint(nil, point, nil)
			if out, err := exec.Command("/bin/sh", "-c", string(line)).Output(); string(out) != strings.Join(append(words, "end|"), "|") {
				t.Errorf("%s prints %q, %v; want the words %q", line, out, err, words)
			}
		}
	}
}

func TestFormatsThatPassFalse(t *testing.T) {
	t.Parallel()
	point, _ := NewPoint([]string{"a", "b", "c", "d"}, []Value{BoolValue(true), BoolValue(false), IntValue(0), JSONValue("null")})
	for format, want := range map[string]string{"negatable": "--a --no-b --c=0", "explicit": "--a=True --b=False --c=0"} {
		template, _ := ParseTemplate("{args!:" + format + "}")
		words, err := template.AppendWords(nil, point)
		if err != nil || strings.Join(words, " ") != want {
			t.Errorf("%s: %q, %v; want %s", format, words, err, want)
		}
	}
}
