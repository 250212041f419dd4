// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

func TestBindText(t *testing.T) {
	t.Parallel()
	values := map[string]string{"in": "A", "in-file": "B", "again": "Ref::in", "empty": ""}
	for text, want := range map[string]string{
		"Ref::in":                   "A",
		"--x=Ref::in.txt,Ref::in":   "--x=A.txt,A",
		"Ref::in-file Ref::in-f":    "B A-f",
		"Ref::in-files Ref::input":  "A-files Ref::input",
		"Ref::again":                "Ref::in",
		"[Ref::empty] Ref:: Ref::-": "[] Ref:: Ref::-",
	} {
		if got := BindText(text, values); got != want {
			t.Errorf("%q is %q, want %q", text, got, want)
		}
	}
}

func expandIndex(t interface{ Fatal(...any) }, template *Template, err error) string {
	if err != nil {
		t.Fatal(err)
	}
	text, err := template.Execute(func(name string) (string, bool) { return "7", name == "index" || name == "x" })
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// TestBoundValuesAreNoPlaceholders: whatever braces a value and the text around it have, the worker gets both as they are.
func TestBoundValuesAreNoPlaceholders(t *testing.T) {
	t.Parallel()
	pieces := func(from ...string) *rapid.Generator[string] {
		return rapid.Map(rapid.SliceOfN(rapid.SampledFrom(from), 0, 8), func(list []string) string { return strings.Join(list, "") })
	}
	rapid.Check(t, func(t *rapid.T) {
		src := pieces("{", "}", "{index}", "{{x}}", "${x}", "Ref::a", " ").Draw(t, "template")
		values := map[string]string{"a": pieces("{", "}", "index", "$", "{index}").Draw(t, "value")}
		bound, err := BindTemplate(src, false, values)
		if err != nil && strings.HasSuffix(values["a"], "$") {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		before, err := ParseTemplate(strings.ReplaceAll(src, "Ref::a", "@"))
		want := strings.ReplaceAll(expandIndex(t, before, err), "@", values["a"])
		after, err := ParseTemplate(bound)
		if got := expandIndex(t, after, err); got != want {
			t.Fatalf("%q gives %q, want %q", bound, got, want)
		}
	})
}

func TestBoundValuesAreNoCode(t *testing.T) {
	t.Parallel()
	const script = `printf '%s|' Ref::a "<Ref::a>" '<Ref::a>' {index}Ref::a "$(printf '%s.' Ref::a)" # Ref::a
cat <<END
Ref::a
END
`
	var all, want strings.Builder
	for _, v := range []string{"", "plain", "two  words", `'; echo x; '`, `"; echo x; "`, "$(echo x) `echo x` $HOME", `\`, "{index} {{a}} ${x}", "a\nEND\nb", "*"} {
		bound, err := BindTemplate(script, true, map[string]string{"a": v})
		if err != nil {
			t.Fatal(err)
		}
		template, err := ParseShellTemplate(bound)
		all.WriteString(expandIndex(t, template, err))
		want.WriteString(v + "|<" + v + ">|<" + v + ">|7" + v + "|" + v + ".|" + v + "\n")
	}
	got, err := exec.CommandContext(t.Context(), "/bin/sh", "-c", all.String()).CombinedOutput()
	if diff := cmp.Diff(want.String(), string(got)); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
	for script, want := range map[string]string{
		`echo "$Ref::a"`:     "after $",
		"echo `Ref::a`":      "give Ref::a to a variable in `env`",
		"echo $((Ref::a+1))": "the value of Ref::a is not an integer",
	} {
		if _, err := BindTemplate(script, true, map[string]string{"a": "(x)"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", script, err, want)
		}
	}
}
