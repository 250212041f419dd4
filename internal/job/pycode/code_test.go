// SPDX-License-Identifier: Apache-2.0

package pycode

import (
	"strings"
	"testing"
)

func TestWhatIsNoChange(t *testing.T) {
	t.Parallel()
	for name, pair := range map[string][2]string{
		"comment":               {"x = 1\n", "# why\nx = 1  # it's \"so\n    # more\n"},
		"blank lines":           {"if x:\n  y\n", "\nif x:  \n\n \t\n  y"},
		"Windows":               {"x = '''a\nb'''\n", "x = '''a\r\nb'''\r\n"},
		"in brackets":           {"f(\n1,\n)", "f(  # one\n\n1,  # two\n)"},
		"after a string":        {"x = '#' + r'\\'#'", "x = '#' + r'\\'#' # c"},
		"after nested quotes":   {`f"{d["#"]!r:'>{w}} {{"`, `f"{d["#"]!r:'>{w}} {{" # c`},
		"after a named char":    {`f"\N{NUMBER SIGN}{x:#x}"`, `f"\N{NUMBER SIGN}{x:#x}" # c`},
		"name that ends in f":   {`x if"{"else y`, `x if"{"else y # c`},
		"below the first line":  {"#!/bin/python\nx", "#!/bin/python\n# c\n#! important\nx"},
		"below a block":         {"# /// script\n# ///\nx", "# /// script\n# ///\n# c\nx"},
		"for the type checker":  {"x = f()", "x = f()  # type: ignore[attr]"},
		"late word on encoding": {"x\ny\n", "x\ny\n# encoding: one-hot\n"},
	} {
		a := Digest([]byte(pair[0]))
		if b := Digest([]byte(pair[1])); a != b || a == [DigestSize]byte{} {
			t.Errorf("%s: %q has the digest %x, and %q has %x", name, pair[0], a, pair[1], b)
		}
	}
}

func TestWhatIsAChange(t *testing.T) {
	t.Parallel()
	for name, pair := range map[string][2]string{
		"indentation":           {"if x:\n  y\nz", "if x:\n  y\n  z"},
		"commented out":         {"x\ny", "x\n# y"},
		"in a string":           {"'a # b'", "'a # c'"},
		"after an escape":       {`'\' # b'`, `'\' # c'`},
		"blank line in string":  {"'''a\nb'''", "'''a\n\nb'''"},
		"blanks in string":      {"'''a\nb'''", "'''a \nb'''"},
		"continued string":      {"'a\\\n# b'", "'a\\\n# c'"},
		"in nested quotes":      {`f"{d["# a"]}"`, `f"{d["# b"]}"`},
		"in a template":         {`t'{d['# a']}'`, `t'{d['# b']}'`},
		"after a raw backslash": {`rf"\{d["# a"]}"`, `rf"\{d["# b"]}"`},
		"blank after backslash": {"x = \\\n1", "x = \\\n\n1"},
		"comment after that":    {"x = \\\n1", "x = \\\n# c\n1"},
		"space after backslash": {"x = \\\n1", "x = \\ \n1"},
		"interpreter":           {"#!/bin/python3\nx", "#!/bin/python3 -O\nx"},
		"interpreter moved":     {"#!/bin/python3\nx", "\n#!/bin/python3\nx"},
		"encoding":              {"# coding: utf-8\n'é'", "# coding: latin-1\n'é'"},
		"encoding moved":        {"# coding: latin-1\n'é'", "\n\n# coding: latin-1\n'é'"},
		"dependencies":          {"# /// script\n# dependencies = ['a']\n# ///", "# /// script\n# dependencies = ['b']\n# ///"},
		"gap in dependencies":   {"# /// script\n# a = 1\n# ///", "# /// script\n\n# a = 1\n# ///"},
		"Slurm":                 {"#SBATCH --array=1-2\nx", "#SBATCH --array=1-3\nx"},
		"TorchScript":           {"def f(x):\n  # type: (int) -> int\n  x", "def f(x):\n  # type: (float) -> float\n  x"},
	} {
		if a := Digest([]byte(pair[0])); a == Digest([]byte(pair[1])) {
			t.Errorf("%s: %q and %q both have the digest %x", name, pair[0], pair[1], a)
		}
	}
}

func TestTextThatCannotBeFollowed(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"'a\nb'", "'''a", `f"{a"`, `'\`, "x # a\ry", "\xff\xfex\x00", "# coding: shift_jis\nx", strings.Repeat(`f"{`, 100_000)} {
		if d := Digest([]byte(text)); d != [DigestSize]byte{} {
			t.Errorf("%.40q has the digest %x", text, d)
		}
	}
}

func FuzzCodeOf(f *testing.F) {
	f.Add("x = f'{a!r:>{b}}' # c\n\n'''#\n'''\n")
	f.Fuzz(func(t *testing.T, text string) {
		code, ok := codeOf(text)
		if ok && len(code) > len(text)+len("\n") {
			t.Errorf("%q has the longer code %q", text, code)
		}
	})
}
