// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestFormat(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ text, spec, want string }{
		// As Python's format.
		{"7", "03d", "007"},
		{"-7", "05", "-0007"},
		{"1234", "03d", "1234"},
		{"7", "+d", "+7"},
		{"7", " d", " 7"},
		{"1234567", ",", "1,234,567"},
		{"1234", "08,d", "0,001,234"},
		{"255", "#06x", "0x00ff"},
		{"65535", "_b", "1111_1111_1111_1111"},
		{"255", "#X", "0XFF"},
		{"65", "c", "A"},
		{"7", "*^4", "*7**"},
		{"-7", "é=4d", "-éé7"},
		{"0.001", ".1e", "1.0e-03"},
		{"2.5", ".0f", "2"},
		{"3", ".2f", "3.00"},
		{"0.256", ".1%", "25.6%"},
		{"-0.001", "z.1f", "0.0"},
		{"1e-05", "f", "0.000010"},
		{"1e-05", "g", "1e-05"},
		{"100000.0", "g", "100000"},
		{"1000000", "G", "1E+06"},
		{"1", "#.3g", "1.00"},
		{"0.12345", ".3", "0.123"},
		{"10.0", ".3", "10.0"},
		{"100.0", ".3", "1e+02"},
		{"1234.5", "010,.1f", "0,001,234.5"},
		{"NaN", ".2f", "nan"},
		{"größe", ">7", "  größe"},
		{"größe", ".3", "grö"},
		{"ab", "_<4s", "ab__"},
		{"123456", ".3s", "123"},
		{"123456789012345678901234567890", "_d", "123_456_789_012_345_678_901_234_567_890"},
		// For text without types.
		{"2.0", "d", "2"},
		{"1e3", "d", "1000"},
		{"007", "02d", "07"},
		{"07", "03", "007"},
		{"3.10", ">5", " 3.10"},
		{" 7", "02d", "07"},
		{"", "03d", ""},
		{"2.5", "03d", "error: not an integer"},
		{"sgd", ".2f", "error: not a number"},
		{"123456", ".3", "error: add s"},
		{"0", "c", "error: such a character"},
	} {
		f, ok := ParseFormat(tt.spec)
		if !ok {
			t.Errorf("%q is refused", tt.spec)
			continue
		}
		got, err := f.Apply(tt.text)
		if reason, fails := strings.CutPrefix(tt.want, "error: "); fails != (err != nil) || fails && !strings.Contains(err.Error(), reason) || !fails && got != tt.want {
			t.Errorf("%q as %s is %q, %v; want %q", tt.text, tt.spec, got, err, tt.want)
		}
	}
	for _, spec := range []string{"", "03q", ".2d", "%03d", "+s", ",x", ".name", "1000d", "1,b:2"} {
		if _, ok := ParseFormat(spec); ok {
			t.Errorf("%q is taken for a format", spec)
		}
	}
}

func TestFormatInTemplates(t *testing.T) {
	t.Parallel()
	seven := func(string) (string, bool) { return "7", true }
	for src, want := range map[string]string{
		"part-{i!:03d}.txt":            "part-007.txt",
		"{i:03d} {i!:03q} ${i!:03d}":   "{i:03d} {i!:03q} ${i!:03d}",
		"{{i!:03d}} {{{i!:03d}}}":      "{i!:03d} {007}",
		`{i!:;>3} "{i!:$>3}" {i!:'>2}`: `';;7' "\$\$7" ''\''7'`,
		"$(({i!:03d} + 1))":            "$((7 + 1))",
	} {
		template, err := ParseShellTemplate(src)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := template.Execute(seven); got != want {
			t.Errorf("%s is %s, %v; want %s", src, got, err, want)
		}
		if got, err := Expand(EscapeTemplate(src), seven); got != src {
			t.Errorf("escaped, %s is %s, %v", src, got, err)
		}
	}
	if got, err := BindTemplate("Ref::a {i!:03d}", false, map[string]string{"a": "{i!:x}"}); got != "{{i!:x}} {i!:03d}" {
		t.Errorf("bound: %s, %v", got, err)
	}
	spec := &volleyv1.JobSpec{Env: []*volleyv1.EnvVar{{Name: "OUT", Value: "{index!:03d}"}}}
	if !PlaceUseOf(spec).GetIndex() || !HasFormats(spec) {
		t.Errorf("the job reads %v, and has formats: %t", PlaceUseOf(spec), HasFormats(spec))
	}
}
