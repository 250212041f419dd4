// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestLinksOut: data lies elsewhere, as on most clusters. What the job names behind a link is
// there: files by their content, directories where they lie.
func TestLinksOut(t *testing.T) {
	t.Parallel()
	store := tree(t, map[string]string{"a.csv": "1", "sub/b.csv": "2"})
	for name, c := range map[string]struct {
		job, want string
		external  string // the place of the first input
		warnings  int
	}{
		"file":              {job: "run: cat x.csv", want: "x.csv"},
		"file behind it":    {job: "run: cat data/a.csv", want: "data/a.csv"},
		"opened":            {job: "command: [python3, t.py]", want: "data/a.csv t.py"},
		"named file":        {job: "command: [/bin/true]\ninputs: [x.csv]", want: "x.csv"},
		"pattern":           {job: "command: [/bin/true]\ninputs: ['data/**/*.csv']", want: "data/a.csv data/sub/b.csv"},
		"directory":         {job: "run: cat data/a.csv\ninputs: [data]", want: "data", external: store},
		"directory, deeper": {job: "command: [/bin/true]\ninputs: [data/sub]", want: "data/sub", external: filepath.Join(store, "sub")},
		"by an option":      {job: "command: [/bin/true, --data, data]", want: "data", external: store},
		"folder":            {job: "command: [/bin/true]\ninputs: [.]", want: "t.py", warnings: 2},
		"folder and link":   {job: "command: [/bin/true]\ninputs: [., data, x.csv]", want: "data t.py x.csv", external: store},
		"in place":          {job: "run: cat data/a.csv\nworkdir: .\ninputs: [data]", want: "data/a.csv data/sub/b.csv", external: "data/a.csv"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := tree(t, map[string]string{"data -> " + store: "", "x.csv -> " + store + "/a.csv": "", "t.py": "open('data/a.csv')"})
			l := loadIn(t, dir, c.job, Options{})
			if diff := cmp.Diff(strings.Fields(c.want), names(l)); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
			if len(l.Warnings) != c.warnings {
				t.Errorf("warnings %v, want %d", l.Warnings, c.warnings)
			}
			if got := l.Spec.Inputs[0].External; got != c.external && got != filepath.Join(dir, c.external) {
				t.Errorf("it is used at %q, want %q", got, c.external)
			}
		})
	}
	// Results belong to what is there.
	dir := tree(t, map[string]string{"data -> " + store: ""})
	digest := func() string {
		return string(loadIn(t, dir, "command: [/bin/true]\ninputs: [data]", Options{}).Spec.Inputs[0].Digest)
	}
	before := digest()
	if before != digest() {
		t.Error("another digest without a change")
	}
	if err := os.WriteFile(filepath.Join(store, "sub/b.csv"), []byte("33"), 0o644); err != nil {
		t.Fatal(err)
	}
	if before == digest() {
		t.Error("the same digest after a change")
	}
}

// TestOutside: a program finds its way to modules beside the folder. Tasks get copies
// of them, or use them in place if they run in the folder.
func TestOutside(t *testing.T) {
	t.Parallel()
	top := tree(t, map[string]string{
		"src/m.py": "from . import n\nimport o", "src/n.py": "", "src/o.py": "", "src/other.py": "", "x.csv": "",
		"flows/t.py": "import sys, os\nsys.path.append(os.path.join(os.path.dirname(__file__), '..', 'src'))\nimport m",
	})
	dir, place := filepath.Join(top, "flows"), strings.TrimPrefix(top, "/")+"/"
	l := loadIn(t, dir, "command: [python3, t.py]", Options{})
	if diff := cmp.Diff([]string{"../src/m.py", "../src/n.py", "../src/o.py", "t.py"}, names(l)); diff != "" || len(l.Warnings) > 0 {
		t.Errorf("warnings %v (-want +got)\n%s", l.Warnings, diff)
	}
	l = loadIn(t, dir, "run: python3 t.py; cat ../x.csv\nworkdir: .", Options{})
	if diff := cmp.Diff([]string{"t.py", place + "src/m.py", place + "src/n.py", place + "src/o.py", place + "x.csv"}, names(l)); diff != "" || len(l.Warnings) > 0 {
		t.Errorf("in place: warnings %v (-want +got)\n%s", l.Warnings, diff)
	}
	l = loadIn(t, dir, "command: [python3, flows/t.py]\nworkdir: ..", Options{})
	if len(l.Inputs) != 4 || len(l.Warnings) > 0 {
		t.Errorf("in the directory above: %v, warnings %v", names(l), l.Warnings)
	}
}

// TestDataBeside: tasks in place open files beside the folder, which count as those in it do.
func TestDataBeside(t *testing.T) {
	t.Parallel()
	for name, program := range map[string]string{
		"relative": "print(open('../shared/rate.txt').read())",
		"pathlib":  "from pathlib import Path\n(Path(__file__).parent.parent / 'shared' / 'rate.txt').read_text()",
		"pattern":  "import glob\nglob.glob('../shared/*.txt')",
		"written":  "open('../shared/rate.txt', 'w')\nopen('../shared/rate.txt')",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			top := tree(t, map[string]string{"shared/rate.txt": "7", "proj/r.py": program})
			want := []string{"r.py", strings.TrimPrefix(top, "/") + "/shared/rate.txt"}
			if name == "written" {
				want = want[:1]
			}
			l := loadIn(t, filepath.Join(top, "proj"), "command: [python3, r.py]\nworkdir: .", Options{})
			if diff := cmp.Diff(want, names(l)); diff != "" || len(l.Warnings) > 0 {
				t.Errorf("warnings %v (-want +got)\n%s", l.Warnings, diff)
			}
		})
	}
}

// TestProgramElsewhere: the modules beside a program outside of the folder count with it.
func TestProgramElsewhere(t *testing.T) {
	t.Parallel()
	top := tree(t, map[string]string{"tools/t.py": "import m\nopen(__file__ + '/../x.csv')", "tools/m.py": "", "tools/no.py": "", "tools/x.csv": "", "proj/a": ""})
	place := strings.TrimPrefix(top, "/") + "/tools/"
	for _, job := range []string{"command: [python3, " + top + "/tools/t.py]", "run: python3 ../tools/t.py\nworkdir: ."} {
		l := loadIn(t, filepath.Join(top, "proj"), job, Options{})
		if diff := cmp.Diff([]string{place + "m.py", place + "t.py", place + "x.csv"}, names(l)); diff != "" || len(l.Warnings) > 0 {
			t.Errorf("%s: warnings %v (-want +got)\n%s", job, l.Warnings, diff)
		}
	}
}

// TestEditablePackage: tasks use a package that `pip install -e ../lib` has installed where it
// lies, and its modules count.
func TestEditablePackage(t *testing.T) {
	t.Parallel()
	top := tree(t, map[string]string{
		"lib/ratelib/__init__.py": "from . import table\nimport os\nopen(os.path.join(os.path.dirname(__file__), 'rate.txt'))", "lib/ratelib/table.py": "", "lib/ratelib/rate.txt": "", "lib/ratelib/other.py": "",
		"proj/t.py": "import ratelib", "proj/.venv/pyvenv.cfg": "", "proj/.venv/bin/python": "", "env/pyvenv.cfg": "", "env/bin/python": "",
	})
	place := strings.TrimPrefix(top, "/") + "/lib/ratelib/"
	for file, text := range map[string]string{
		"ratelib.pth":                    top + "/lib\n",
		"__editable___ratelib_finder.py": "MAPPING: dict[str, str] = {'ratelib': '" + top + "/lib/ratelib'}\nSEPARATOR = '/'\n",
	} {
		for env, taken := range map[string]string{"proj/.venv": ".venv t.py ", "env": "t.py " + top[1:] + "/env "} {
			packages := filepath.Join(top, env, "lib/python3.12/site-packages")
			if err := errors.Join(os.RemoveAll(packages), os.MkdirAll(packages, 0o755), os.WriteFile(filepath.Join(packages, file), []byte(text), 0o644)); err != nil {
				t.Fatal(err)
			}
			l := loadIn(t, filepath.Join(top, "proj"), "command: ["+top+"/"+env+"/bin/python, t.py]", Options{})
			want := strings.Fields(taken + place + "__init__.py " + place + "rate.txt " + place + "table.py")
			if diff := cmp.Diff(want, names(l)); diff != "" || len(l.Warnings) > 0 {
				t.Errorf("%s in %s: warnings %v (-want +got)\n%s", file, env, l.Warnings, diff)
			}
		}
	}
}

// TestEnvironmentBehindLink: an environment in a directory that is used in place is no input of its own.
func TestEnvironmentBehindLink(t *testing.T) {
	t.Parallel()
	store := tree(t, map[string]string{"env/pyvenv.cfg": "", "env/bin/python": "", "a.csv": ""})
	dir := tree(t, map[string]string{"data -> " + store: ""})
	for _, job := range []string{
		"command: [/bin/true]\ninputs: [data/env, data]",
		"command: [/bin/true]\ninputs: [data, data/env]",
	} {
		if diff := cmp.Diff([]string{"data"}, names(loadIn(t, dir, job, Options{}))); diff != "" {
			t.Errorf("%s: (-want +got)\n%s", job, diff)
		}
	}
}
