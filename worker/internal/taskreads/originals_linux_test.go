// SPDX-License-Identifier: Apache-2.0

package taskreads

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// mappingFinder does what the finder module of setuptools does.
const mappingFinder = `import sys
from importlib.util import spec_from_file_location
MAPPING = {"nets": "ORIGINAL/src/nets"}
class Finder:
    @staticmethod
    def find_spec(name, path=None, target=None):
        return spec_from_file_location(name, MAPPING[name] + "/__init__.py") if name in MAPPING else None
sys.meta_path.append(Finder)
`

// newEditableTask returns a task whose original was edited after the submit, and has files that the task lacks. Its
// PATH leads to an environment with the files of site, in which ORIGINAL stands for the project.
func newEditableTask(t *testing.T, site map[string]string, line string) *task {
	t.Helper()
	k := newTask(t, map[string]string{"src/nets/__init__.py": "CODE = 'submitted'", "main.py": `
import importlib, os, nets
print(nets.CODE, importlib.import_module("nets.built").NAME, open(os.path.dirname(nets.__file__) + "/tables/a").read())
`})
	original := t.TempDir()
	env := t.TempDir()
	if out, err := waittest.Command(t, "python3", "-m", "venv", "--without-pip", env).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	sites, _ := filepath.Glob(env + "/lib/python*/site-packages")
	files := map[string]string{
		original + "/src/nets/__init__.py": "CODE = 'edited'", original + "/src/nets/built.py": "NAME = 'built'", original + "/src/nets/tables/a": "table",
	}
	for name, text := range site {
		files[sites[0]+"/"+name] = strings.ReplaceAll(text, "ORIGINAL", original)
	}
	for path, text := range files {
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	k.spec.SubmitDir = original
	k.spec.Command = []string{"sh", "-c", strings.ReplaceAll(line, "ORIGINAL", original)}
	k.spec.Provenance.Tracking.LateChanges = &volleyv1.LateChanges{ImportPaths: []string{"src"}}
	k.env["PATH"] = env + "/bin:" + os.Getenv("PATH")
	return k
}

//test:system
func TestImportsLeadToTheCopy(t *testing.T) {
	t.Parallel()
	pathFile := map[string]string{"nets.pth": "ORIGINAL/src"}
	for _, tt := range []struct {
		name      string
		site      map[string]string
		line      string
		hidesHook bool
		want      string
	}{
		{"a path file", pathFile, "python main.py", false, "submitted"},
		{"a finder", map[string]string{"nets.pth": "import __editable___nets_finder", "__editable___nets_finder.py": mappingFinder}, "python main.py", false, "submitted"},
		{"PYTHONPATH", nil, "PYTHONPATH=$PYTHONPATH:ORIGINAL/src python main.py", false, "submitted"},
		{"a subprocess", pathFile, `python -c 'import subprocess; subprocess.run(["python", "main.py"])'`, false, "submitted"},
		{"an absolute path in sys.path", nil, `python -c 'import sys; sys.path.insert(0, "ORIGINAL/src"); import main'`, false, "edited"},
		{"an isolated Python", pathFile, "python -I main.py", false, "edited"},
		{"an isolated subprocess", pathFile, `python -c 'import nets, subprocess; subprocess.run(["python", "-I", "main.py"])'`, false, "edited"},
		{"an isolated Python after another", pathFile, "python -c 'import nets'; python -I main.py", true, "edited"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			k := newEditableTask(t, tt.site, tt.line)
			k.spec.Provenance.Tracking.LateChanges.HidesHook = tt.hidesHook
			o := k.beginObserving()
			if diff := cmp.Diff(tt.want+" built table\n", k.runCommand()); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
			o.End()
			hasReadOriginal := slices.ContainsFunc(o.OriginalReads(), func(read OriginalRead) bool { return read.Name == "src/nets/__init__.py" })
			if hasReadOriginal != (tt.want == "edited") {
				t.Errorf("the task has run the %s code, and its reads of originals are %v", tt.want, o.OriginalReads())
			}
			if use := reads.FindUse(reads.Merge(nil, o.Record()), "src/nets/tables/a"); tt.want == "submitted" && use.GetStamp() == 0 {
				t.Errorf("the table is not recorded as read in place: %v", use)
			}
			if _, err := os.Lstat(k.dir + "/src/nets/built.py"); err == nil {
				t.Error("a link is left in the task's directory")
			}
		})
	}
}

//test:system
func TestOwnSearchPathIsNoReadOfOriginals(t *testing.T) {
	t.Parallel()
	k := newEditableTask(t, map[string]string{"nets.pth": "ORIGINAL/src"}, "PYTHONPATH=src python -c 'import nets; print(nets.CODE)'")
	o := k.beginObserving()
	out := k.runCommand()
	o.End()
	if out != "submitted\n" || len(o.OriginalReads()) > 0 {
		t.Errorf("printed %q, with the reads %v", out, o.OriginalReads())
	}
}

//test:system
func TestWritesStayInTheCopy(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ code, want string }{
		"overwrite":     {`open(d + "/a", "w").write("new"); print(open(d + "/a").read())`, "new\n"},
		"append":        {`open(d + "/a", "a").write("s"); print(open(d + "/a").read())`, "tables\n"},
		"new file":      {`open(d + "/b", "w").write("new"); print(sorted(os.listdir(d)))`, "['a', 'b']\n"},
		"remove":        {`os.remove(d + "/a"); print(os.listdir(d))`, "[]\n"},
		"remove folder": {`shutil.rmtree(d); print(os.path.exists(d))`, "False\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			line := `python -c 'import os, shutil, nets; d = nets.__path__[0] + "/tables"; ` + tt.code + `'`
			k := newEditableTask(t, map[string]string{"nets.pth": "ORIGINAL/src"}, line)
			o := k.beginObserving()
			out := k.runCommand()
			o.End()
			tables := k.spec.GetSubmitDir() + "/src/nets/tables"
			entries, _ := os.ReadDir(tables)
			content, _ := os.ReadFile(tables + "/a")
			if out != tt.want || len(entries) != 1 || string(content) != "table" {
				t.Errorf("printed %q, and the original has %v with %q", out, entries, content)
			}
		})
	}
}

//test:system
func TestNamespacePackageLeadsToTheCopy(t *testing.T) {
	t.Parallel()
	const finder = `import sys
from importlib.machinery import ModuleSpec
NAMESPACES = {"org": ["ORIGINAL/src"]}
class Finder:
    @staticmethod
    def find_spec(name, path=None, target=None):
        if name in NAMESPACES:
            spec = ModuleSpec(name, None, is_package=True)
            spec.submodule_search_locations = NAMESPACES[name]
            return spec
sys.meta_path.append(Finder)
`
	site := map[string]string{"org.pth": "import __editable___org_finder", "__editable___org_finder.py": finder}
	k := newEditableTask(t, site, "python -c 'import org.nets.built; print(org.nets.CODE, org.nets.built.NAME)'")
	o := k.beginObserving()
	defer o.End()
	if out := k.runCommand(); out != "submitted built\n" {
		t.Errorf("printed %q", out)
	}
}
