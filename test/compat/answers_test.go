// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/testscript"
)

// answer is what the release printed for a command: JSON, or else text.
type answer struct {
	Command string `json:"command"`
	Output  any    `json:"output"`
}

// answers are those of one script, in its order.
type answers struct {
	list    []answer // not compared yet; with -record, recorded so far
	ignored []string
}

// openAnswers reads the file. With -record it writes the file when the test has passed.
func openAnswers(t *testing.T, path string) *answers {
	t.Helper()
	a := &answers{}
	if *recorded != "" {
		t.Cleanup(func() { a.write(t, path) })
		return a
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(text) {
		var next answer
		if err := decodeJSON(line, &next); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		a.list = append(a.list, next)
	}
	return a
}

func (a *answers) write(t *testing.T, path string) {
	t.Helper()
	if t.Failed() {
		return
	}
	var text bytes.Buffer
	for _, next := range a.list {
		if err := json.NewEncoder(&text).Encode(next); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(path, text.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

// ignore is `ignore KEY…`: the members of JSON objects that following answers are recorded and compared
// without, mostly because they differ from run to run.
func (a *answers) ignore(_ *testscript.TestScript, _ bool, keys []string) { a.ignored = keys }

// ownNoteRE matches the lines that Volley adds to a task's log. They are for people, and may change.
var ownNoteRE = regexp.MustCompile(`(?m)^\[volley\] .*\n`)

// check is `answer ARGS…`: `volley ARGS…` prints all that the release printed.
func (a *answers) check(ts *testscript.TestScript, _ bool, args []string) {
	// Not by ts.Exec, which would bury a difference under thousands of lines of JSON.
	cmd := exec.Command(volley, args...)
	cmd.Dir = ts.MkAbs(".")
	for _, name := range []string{"PATH", "HOME", "XDG_CONFIG_HOME", "VOLLEY_ADDR"} {
		cmd.Env = append(cmd.Env, name+"="+ts.Getenv(name))
	}
	var printed, notes bytes.Buffer
	cmd.Stdout, cmd.Stderr = &printed, &printed
	if slices.Contains(args, "json") { // a program reads standard output only
		cmd.Stderr = &notes
	}
	if err := cmd.Run(); err != nil {
		ts.Fatalf("%v\n%s%s", err, &printed, &notes)
	}
	out := printed.Bytes()
	got := answer{Command: strings.Join(args, " "), Output: ownNoteRE.ReplaceAllString(string(out), "")}
	if slices.Contains(args, "json") {
		got.Output = nil
		ts.Check(decodeJSON(out, &got.Output))
	}
	if *recorded != "" {
		deleteKeys(got.Output, a.ignored)
		a.list = append(a.list, got)
		return
	}
	if len(a.list) == 0 || a.list[0].Command != got.Command {
		ts.Fatalf("this is not the next command that was recorded; see testdata/README.md")
	}
	deleteKeys(a.list[0].Output, a.ignored)
	if found := differences("", a.list[0].Output, got.Output); len(found) > 0 {
		ts.Fatalf("the release answered otherwise:\n%s", strings.Join(found, "\n"))
	}
	a.list = a.list[1:]
}

// decodeJSON keeps numbers exact.
func decodeJSON(text []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return d.Decode(v)
}

func deleteKeys(v any, keys []string) {
	switch v := v.(type) {
	case map[string]any:
		maps.DeleteFunc(v, func(key string, _ any) bool { return slices.Contains(keys, key) })
		for _, member := range v {
			deleteKeys(member, keys)
		}
	case []any:
		for _, element := range v {
			deleteKeys(element, keys)
		}
	}
}

// differences lists where got lacks or changes something of want. Objects may have gained members.
func differences(path string, want, got any) []string {
	var found []string
	switch want := want.(type) {
	case map[string]any:
		if got, ok := got.(map[string]any); ok {
			for _, key := range slices.Sorted(maps.Keys(want)) {
				if member, ok := got[key]; ok {
					found = append(found, differences(path+"."+key, want[key], member)...)
				} else {
					found = append(found, path+"."+key+" is missing")
				}
			}
			return found
		}
	case []any:
		if got, ok := got.([]any); ok && len(got) == len(want) {
			for i := range want {
				found = append(found, differences(fmt.Sprintf("%s[%d]", path, i), want[i], got[i])...)
			}
			return found
		}
	default:
		if want == got {
			return nil
		}
	}
	return []string{fmt.Sprintf("%s was %v, is %v", path, want, got)}
}

func TestDifferences(t *testing.T) {
	t.Parallel()
	var released any
	if err := decodeJSON([]byte(`{"a": [{"b": 1}], "c": null}`), &released); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string][]string{
		`{"a": [{"b": 1, "new": 2}], "c": null}`: nil,
		`{"a": [{"b": 2}], "c": null}`:           {".a[0].b was 1, is 2"},
		`{"a": [{"b": 1}]}`:                      {".c is missing"},
		`{"a": [], "c": {}}`:                     {".a was [map[b:1]], is []", ".c was <nil>, is map[]"},
	} {
		var got any
		if err := decodeJSON([]byte(text), &got); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, differences("", released, got)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", text, diff)
		}
	}
}
