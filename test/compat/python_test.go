// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// intendedPythonChanges have a step in docs/reference/upgrading.md.
var intendedPythonChanges = []string{"volley.Job.wait no longer has the default check=False"}

// TestPythonAPI: the Python package has the public names of the last release, and they take the same arguments.
func TestPythonAPI(t *testing.T) {
	t.Parallel()
	// Reading the sources here also keeps `go test` from repeating an earlier answer after they have changed.
	src := t.TempDir()
	if err := os.CopyFS(src, os.DirFS("../../python/src")); err != nil {
		t.Fatal(err)
	}
	released, err := os.ReadFile(filepath.Join("testdata", lastRelease, "python.txt"))
	must(t, err)
	for _, message := range breakingPythonChanges(string(released), listPythonAPI(t, src)) {
		if !slices.Contains(intendedPythonChanges, message) {
			t.Error(message)
		}
	}
}

func listPythonAPI(t *testing.T, src string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "python3", "-I", "testdata/list_python_api.py", src).CombinedOutput()
	if err != nil {
		t.Fatalf("list_python_api.py: %v\n%s", err, out)
	}
	return string(out)
}

// breakingPythonChanges compares two outputs of list_python_api.py. Every fact must still hold, but for
// required arguments: a function may lose those, and must not gain any.
func breakingPythonChanges(released, today string) (messages []string) {
	const requires = ": requires "
	was, is := strings.Split(released, "\n"), strings.Split(today, "\n")
	for _, fact := range was {
		if !strings.Contains(fact, requires) && !slices.Contains(is, fact) {
			messages = append(messages, strings.Replace(fact, ":", " no longer", 1))
		}
	}
	for _, fact := range is {
		name, argument, isRequired := strings.Cut(fact, requires)
		if isRequired && !slices.Contains(was, fact) && strings.Contains(released, strings.TrimSuffix(name, ".__init__")+": is a") {
			messages = append(messages, name+" now requires "+argument)
		}
	}
	return messages
}

func TestBreakingPythonChanges(t *testing.T) {
	t.Parallel()
	list := func(source string) string {
		dir := filepath.Join(t.TempDir(), "volley")
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		for name, text := range map[string]string{"__init__.py": `_MODULES = {"_m": "Job grown new renamed strict"}`, "_m.py": source} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		return listPythonAPI(t, filepath.Dir(dir))
	}
	released := list(`
def grown(a, *, b=1): ...
def renamed(*, a=1): ...
def strict(a, **keys): ...
class Job(list):
    id: str
    def wait(self, timeout=None): self.state = self._seen = 1
    def _poll(self): ...
`)
	today := list(`
def grown(a=0, b=1, c=2): ...
def new(a): ...
def renamed(*, b=1): ...
def strict(*, a, b): ...
class Job:
    @property
    def id(self): ...
    def wait(self, timeout=5): ...
`)
	want := []string{
		"volley.Job.state no longer is an attribute",
		"volley.Job.wait no longer has the default timeout=None",
		"volley.Job no longer derives from list",
		"volley.renamed no longer has the default a=1",
		"volley.renamed no longer takes a by name",
		"volley.strict no longer takes a at position 0",
		"volley.strict no longer takes any keywords",
		"volley.strict now requires b",
	}
	if diff := cmp.Diff(want, breakingPythonChanges(released, today)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
