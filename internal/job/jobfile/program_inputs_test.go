// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/sharding"
)

// loadIn loads a job file with the given text in dir.
func loadIn(t *testing.T, dir, job string, o Options) *Loaded {
	t.Helper()
	path := filepath.Join(dir, "job.yaml")
	if err := os.WriteFile(path, []byte(job), 0o644); err != nil {
		t.Fatal(err)
	}
	if o.CacheDir == "" {
		o.CacheDir = t.TempDir()
	}
	l, err := Load(t.Context(), path, o)
	if err != nil {
		t.Fatal(err)
	}
	checkLoaded(t, l)
	return l
}

func TestIgnored(t *testing.T) {
	t.Parallel()
	files := map[string]string{
		".gitignore": "*.log\n/data/\nbuild\n!keep.log\n", "a.py": "", "x.log": "", "keep.log": "", "data/x": "", "data/y.tmp": "", "sub/data/x": "", "sub/build/x": "",
		"sub/.gitignore": "*.txt\n!b.txt", "sub/a.txt": "", "sub/b.txt": "", "c.txt": "", "results.json": "", "sub/results.json": "",
	}
	for name, c := range map[string]struct{ volley, inputs, want string }{
		"folder":         {"", ".", ".gitignore a.py c.txt keep.log sub/.gitignore sub/b.txt sub/data/x sub/results.json"},
		"brought back":   {"!data/\n*.tmp\n/sub/", ".", ".gitignore a.py c.txt data/x keep.log"},
		"named":          {"", "sub, data", "data/x data/y.tmp sub/.gitignore sub/a.txt sub/b.txt sub/build/x sub/data/x sub/results.json"},
		"named and left": {"*.txt", "sub, c.txt", "c.txt sub/.gitignore sub/build/x sub/data/x sub/results.json"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := tree(t, files)
			if c.volley != "" {
				if err := os.WriteFile(filepath.Join(dir, ".volleyignore"), []byte(c.volley), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			l := loadIn(t, dir, "command: [/bin/true]\ninputs: ["+c.inputs+"]", Options{})
			if diff := cmp.Diff(strings.Fields(c.want), names(l)); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
	// The rules of a repository hold in its folders.
	dir := tree(t, map[string]string{".git/HEAD": "", ".gitignore": "*.log\n/jobs/out/", "jobs/a": "", "jobs/a.log": "", "jobs/out/x": ""})
	if got := names(loadIn(t, filepath.Join(dir, "jobs"), "command: [/bin/true]\ninputs: [.]", Options{})); len(got) != 1 || got[0] != "a" {
		t.Errorf("%v, want a", got)
	}
}

// TestIgnoredFolder: git may be told to leave the folder alone, and still keep files that a
// pattern names. Who asks for the folder gets it.
func TestIgnoredFolder(t *testing.T) {
	t.Parallel()
	git := func(dir string, args ...string) {
		t.Helper()
		if out, err := exec.CommandContext(t.Context(), "git", append([]string{"-C", dir}, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("git %v: %v: %s", args, err, out)
		}
	}
	for name, c := range map[string]struct {
		above, own, add string
		version         string
		want            string
	}{
		"by its name":       {above: "jobs/\n*.log", want: "a.py data/x"},
		"with all above it": {above: "*\n!*.md", want: "a.log a.py data/x"},
		"all that is in it": {above: "jobs/*\n*.log", want: "a.py data/x"},
		"by itself":         {own: "*\n!.gitignore", want: ".gitignore a.log a.py data/x"},
		"but for some":      {own: "*\n!*.py", want: "a.py"},
		"tracked":           {above: "*.log\ndata", add: "jobs/a.log", want: "a.log a.py"},
		"tracked, deep":     {above: "*.log\ndata", add: "jobs/data/x", version: "4", want: "a.py data/x"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			files := map[string]string{".gitignore": c.above, "jobs/a.py": "", "jobs/a.log": "", "jobs/data/x": "", "aa": ""}
			if c.own != "" {
				files["jobs/.gitignore"] = c.own
			}
			top := tree(t, files)
			git(top, "init", "-q", ".")
			if c.add != "" {
				git(top, "add", "-f", "aa", c.add)
			}
			if c.version != "" {
				git(top, "update-index", "--index-version", c.version)
			}
			index, _ := os.ReadFile(filepath.Join(top, ".git/index"))
			for n := range index { // one that is being written, or damaged
				indexNames(index[:n], 20)
			}
			l := loadIn(t, filepath.Join(top, "jobs"), "command: [/bin/true]\ninputs: [.]", Options{})
			if diff := cmp.Diff(strings.Fields(c.want), names(l)); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
	// What a program opens is not left out, whatever the walk says.
	dir := tree(t, map[string]string{".gitignore": "*.csv\ndata", "t.py": "open('a.csv'); open('data/b.csv')", "a.csv": "", "data/b.csv": "", "b.csv": ""})
	l := loadIn(t, dir, "command: [python3, t.py]\ninputs: [.]", Options{})
	if diff := cmp.Diff([]string{"b.csv", "the rest of data"}, l.LeftOut); diff != "" {
		t.Errorf("left out (-want +got)\n%s", diff)
	}
}

// TestProject: what lies beside the job file arrives as it is.
func TestProject(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{
		"t.py": "import m\nopen('x.csv')", "m.py": "", "x.csv": "", "sh*": "", "p/a": "", "p/l -> a": "", "p/d -> e": "", "p/e/f": "", "p/up -> ../x.csv": "", "alone -> m.py": "",
	})
	if err := os.MkdirAll(filepath.Join(dir, "p/out/deep"), 0o750); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Join(dir, "p/a"), 0o600); err != nil {
		t.Fatal(err)
	}
	l := loadIn(t, dir, "command: [python3, t.py, alone]\ninputs: [p]", Options{})
	var got []string
	for i, in := range l.Spec.Inputs {
		what := in.Path
		switch {
		case in.Link != "":
			what += " -> " + in.Link
		case in.Directory:
			what += "/"
		}
		if in.Link == "" && (in.Mode == 0o600 || in.Mode == 0o750) {
			what += " private"
		}
		got = append(got, what+", "+l.Inputs[i].Why)
	}
	want := []string{
		"alone -> m.py, named by the command", "m.py, imported by t.py", "p/a private, in inputs: p", "p/d -> e, in inputs: p", "p/e/f, in inputs: p", "p/l -> a, in inputs: p", "p/out/ private, in inputs: p", "p/out/deep/ private, in inputs: p",
		"p/up -> ../x.csv, in inputs: p", "t.py, named by the command", "x.csv, opened by t.py",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	// In place the same files count; earlier jobs did not say which they opened.
	l = loadIn(t, dir, "command: [python3, t.py]\nworkdir: .", Options{})
	if diff := cmp.Diff([]string{"m.py", "t.py", "x.csv"}, names(l)); diff != "" {
		t.Errorf("in place (-want +got)\n%s", diff)
	}
	if !l.Spec.FindsOpened || len(l.Spec.Opened) != 1 || l.Spec.Opened[0] != "x.csv" {
		t.Errorf("opened in place: %v, want x.csv", l.Spec.Opened)
	}
}

// TestEnvironment: a virtual environment is one archive, which is the same after use, and
// another one after its packages changed.
func TestEnvironment(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"t.py": "import pkg", "src/pkg/__init__.py": "", "src/other.py": ""})
	if out, err := exec.CommandContext(t.Context(), "python3", "-m", "venv", "--without-pip", filepath.Join(dir, ".venv")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	site, err := filepath.Glob(filepath.Join(dir, ".venv/lib/python*/site-packages"))
	if err != nil || len(site) != 1 {
		t.Fatal(site, err)
	}
	write := func(name, text string) {
		t.Helper()
		if err := os.MkdirAll(filepath.Dir(filepath.Join(site[0], name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(site[0], name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("mine.pth", filepath.Join(dir, "src")+"\n")
	job := "command: [.venv/bin/python, t.py]"
	l := loadIn(t, dir, job, Options{})
	if diff := cmp.Diff([]string{".venv", "src/pkg/__init__.py", "t.py"}, names(l)); diff != "" {
		t.Fatalf("(-want +got)\n%s", diff)
	}
	before := l.Spec.Inputs[0]
	write("__pycache__/x.pyc", "compiled")
	if in := loadIn(t, dir, job, Options{}).Spec.Inputs[0]; !in.Archive || string(in.Identity) != string(before.Identity) {
		t.Errorf("after it was used: %v, want the identity of %v", in, before)
	}
	write("x.py", "")
	if in := loadIn(t, dir, job, Options{}).Spec.Inputs[0]; string(in.Identity) == string(before.Identity) {
		t.Errorf("another package has the same identity")
	}
	if in := loadIn(t, dir, job, Options{ArchiveBytes: 1}).Spec.Inputs[0]; in.Archive || !in.Directory || in.External != filepath.Join(dir, ".venv") {
		t.Errorf("a large one: %v, want it linked where it lies", in)
	}
}

// TestEnvironmentOfScript: an environment belongs to the job however its programs are run:
// from within a script, after it was activated there, or since the submitter has activated it.
func TestEnvironmentOfScript(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{
		"t.py": "import m", "src/m.py": "", ".venv/pyvenv.cfg": "", ".venv/bin/python*": "", ".venv/bin/activate": "", ".venv/lib/python3.12/site-packages/x.py": "",
		"run.sh": ".venv/bin/python t.py", "act.sh": ". .venv/bin/activate\npython t.py", "place.sh": "source \"$PWD/.venv/bin/activate\"\nexec python t.py",
		"bare.sh": "python t.py",
	})
	if err := os.WriteFile(filepath.Join(dir, ".venv/lib/python3.12/site-packages/p.pth"), []byte(dir+"/src\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	active := filepath.Join(dir, ".venv/bin") + ":/usr/bin:/bin"
	for _, c := range []struct{ job, path, want string }{
		{"command: [sh, run.sh]", "", ".venv run.sh src/m.py t.py"},
		{"command: [bash, act.sh]", "", ".venv act.sh src/m.py t.py"},
		{"command: [bash, place.sh]", "", ".venv place.sh src/m.py t.py"},
		{"run: . .venv/bin/activate; python t.py", "", ".venv src/m.py t.py"},
		{"run: source \"$PWD/.venv/bin/activate\" && python t.py", "", ".venv src/m.py t.py"},
		{"command: [python, t.py]", active, ".venv src/m.py t.py"},
		{"run: python t.py", active, ".venv src/m.py t.py"},
		{"command: [sh, bare.sh]", active, ".venv bare.sh src/m.py t.py"},
		{"command: [python, t.py]\nenv: {PATH: /usr/bin}", active, "t.py"},
		{"command: [python, t.py]", "/usr/bin", "t.py"},
	} {
		l := loadIn(t, dir, c.job, Options{Getenv: func(string) (string, bool) { return c.path, true }})
		if diff := cmp.Diff(strings.Fields(c.want), names(l)); diff != "" {
			t.Errorf("%s, PATH=%s (-want +got)\n%s", c.job, c.path, diff)
		}
	}
}

// TestParametersNameFiles: each point of a sweep has the files of its values.
func TestParametersNameFiles(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"t.py": "", "conf/a.yaml": "", "conf/b.yaml": "", "conf/c.yaml": "", "run/a.py": "import x", "run/x.py": "", "a": ""})
	space := "\nsweep: {params: {m: [a, b], n: [1, 2]}}"
	for job, want := range map[string]string{
		"command: [python3, t.py, --conf, 'conf/{m}.yaml', '{m}', '{n}']": "conf/a.yaml conf/b.yaml t.py",
		"command: [python3, 'run/{m}.py', '{n}']":                         "run/a.py run/x.py",
		"run: python3 t.py --conf=conf/{m}.yaml {n}":                      "conf/a.yaml conf/b.yaml t.py",
		"command: [python3, t.py, --file, 'conf/{m}.yaml']":               "conf/a.yaml conf/b.yaml t.py",
		"command: [python3, t.py, --output, 'conf/{m}.yaml']":             "conf t.py",
	} {
		if diff := cmp.Diff(strings.Fields(want), names(loadIn(t, dir, job+space, Options{}))); diff != "" {
			t.Errorf("%s (-want +got)\n%s", job, diff)
		}
	}
}

// TestRecordsNameFiles: so has a map those that its records name, up to a number.
func TestRecordsNameFiles(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{
		"l.csv": "id,file\n1,data/a.txt\n2,data/b.txt\n", "many.csv": "id,file\n" + strings.Repeat("1,data/a.txt\n", maxVariants+1),
		"data/a.txt": "", "data/b.txt": "", "data/c.txt": "", "t.py": "",
	})
	for _, place := range []string{"", "\nworkdir: ."} {
		for job, want := range map[string]string{
			"run: cat {file}\nmap: {over: l.csv}":                                      "data/a.txt data/b.txt",
			"command: [python3, t.py, '{file}']\nmap: {over: l.csv}":                   "data/a.txt data/b.txt t.py",
			"run: echo {id}\nmap: {over: l.csv}":                                       "!",
			"run: cat {file}\nmap: {over: many.csv}":                                   "!",
			"run: cat {file}\nmap: {over: many.csv}\ninputs: ['data/*.txt']":           "data/a.txt data/b.txt data/c.txt",
			"run: cat {records}\nmap: {over: l.csv, shard: {rows: 2}}\ninputs: [t.py]": "t.py!",
		} {
			l := loadIn(t, dir, job+place, Options{})
			got := []string{}
			for i, in := range l.Spec.Inputs {
				if !in.Directory || l.Inputs[i].External {
					got = append(got, in.Path)
				}
			}
			if diff := cmp.Diff(strings.Fields(strings.Trim(want, "!")), got); diff != "" || len(l.Warnings) != strings.Count(want, "!") {
				t.Errorf("%s%s: warnings %v (-want +got)\n%s", job, place, l.Warnings, diff)
			}
		}
	}
}

// TestPassedVariables: modules are looked for where the submitter's variable says.
func TestPassedVariables(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"t.py": "import m", "lib/m.py": "", "other/m.py": ""})
	for value, want := range map[string]string{"lib": "lib/m.py t.py", filepath.Join(dir, "other"): "other/m.py t.py", "/nowhere": "t.py"} {
		l := loadIn(t, dir, "command: [python3, t.py]\npassEnv: [PYTHONPATH]", Options{Getenv: func(string) (string, bool) { return value, true }})
		if diff := cmp.Diff(strings.Fields(want), names(l)); diff != "" {
			t.Errorf("PYTHONPATH=%s (-want +got)\n%s", value, diff)
		}
	}
}

// TestWholePaths: files that tasks read where they lie are watched as others are.
func TestWholePaths(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{
		"t.py": "import m", "m.py": "", "d.txt": "", "e.txt": "",
		"home.py": "import os; open(os.path.expanduser('~/x'))", "path.py": "from pathlib import Path\n(Path.home() / 'x').read_text()",
		"state.py": "open('~/x'); open(os.path.expanduser('~/x')); open(os.path.expanduser('~/x'), 'w')", "beside.py": "open(__file__ + '/../../missing-file'); open('../missing-file')",
	})
	other := tree(t, map[string]string{"x": "", "run.sh": "", "large": "12345678", "d/1": ""})
	if err := os.WriteFile(filepath.Join(dir, "o.py"), []byte("open('"+other+"/x'); open('/etc/passwd')"), 0o644); err != nil {
		t.Fatal(err)
	}
	place := strings.TrimPrefix(other, "/") + "/"
	for job, want := range map[string]string{
		"command: [python3, " + dir + "/t.py]":                                    "m.py t.py",
		"run: cat $VOLLEY_SUBMIT_DIR/d.txt \"${VOLLEY_SUBMIT_DIR}\"/e.txt":        "d.txt e.txt",
		"command: [cat, " + other + "/x, /etc/passwd, --out=" + other + "/x.txt]": place + "x",
		"command: [" + other + "/run.sh, ~/x]":                                    place + "run.sh " + place + "x",
		"run: wc < " + other + "/x > " + other + "/run.sh":                        place + "x",
		"command: [python3, o.py]":                                                "o.py " + place + "x",
		"command: [python3, home.py]":                                             "home.py " + place + "x",
		"command: [python3, path.py]":                                             "path.py " + place + "x",
		"command: [python3, state.py]":                                            "state.py",
		"command: [python3, beside.py]":                                           "beside.py",
		"command: [cat, " + other + "/large]":                                     "!",
		"command: [/bin/true, --data, " + other + "/d, --out, " + other + "/d]":   "!",
	} {
		l := loadIn(t, dir, job, Options{FileBytes: 100, Getenv: func(name string) (string, bool) { return other, name == "HOME" }})
		if strings.HasSuffix(job, "large]") {
			l = loadIn(t, dir, job, Options{FileBytes: 4})
		}
		if diff := cmp.Diff(strings.Fields(strings.Trim(want, "!")), names(l)); diff != "" {
			t.Errorf("%s (-want +got)\n%s", job, diff)
		}
		for _, in := range l.Spec.Inputs {
			if outside := strings.HasPrefix(in.Path, place); outside != sharding.IsOutside(in) || outside && !slices.Contains(l.Spec.Opened, in.Path) {
				t.Errorf("%s: earlier jobs were without %v", job, in)
			}
		}
		if len(l.Warnings) > 0 || want == "!" && len(l.Watched) != 1 {
			t.Errorf("%s: warnings %v, watched %v", job, l.Warnings, l.Watched)
		}
	}
	if opened := loadIn(t, dir, "command: [python3, "+dir+"/t.py]", Options{}).Spec.Opened; len(opened) != 2 {
		t.Errorf("earlier jobs were without t.py and m.py, not %v", opened)
	}
}

// TestOwnResults: what a job in place has made does not count when it is run again.
func TestOwnResults(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"in.txt": "", "out.txt": "", "in.txt.gz": "", "main.c": "", "Makefile": "out.txt: main.c\n\tcc -o $@ $^\n"})
	for job, want := range map[string]string{
		"run: cp in.txt out.txt":                      "in.txt",
		"command: [cp, in.txt, out.txt]":              "in.txt",
		"run: mv in.txt out.txt; cat out.txt":         "in.txt",
		"run: ln -s in.txt out.txt":                   "in.txt",
		"run: sort -o out.txt in.txt":                 "in.txt",
		"run: sort -o in.txt in.txt":                  "in.txt",
		"run: tar cf out.txt in.txt":                  "in.txt",
		"run: tar xf out.txt":                         "out.txt",
		"run: gcc -O2 -o out.txt main.c && ./out.txt": "main.c",
		"run: make out.txt && ./out.txt":              "Makefile main.c",
		"run: gzip -k in.txt && ls in.txt.gz":         "in.txt",
		"run: cat out.txt; cp in.txt out.txt":         "in.txt out.txt",
	} {
		if diff := cmp.Diff(strings.Fields(want), names(loadIn(t, dir, job+"\nworkdir: .", Options{}))); diff != "" {
			t.Errorf("%s (-want +got)\n%s", job, diff)
		}
	}
}

// TestLargeDirectory: one that a program names is linked; the folder itself is left out.
func TestLargeDirectory(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"data/a": "12345", "data/b": "12345", "small/x": "1"})
	o := Options{SnapshotBytes: 8}
	for job, want := range map[string]string{"run: ls data small": "data small/x", "run: ls .": "", "run: ls data\ninputs: [data/a]": "data/a"} {
		l := loadIn(t, dir, job, o)
		if diff := cmp.Diff(strings.Fields(want), names(l)); diff != "" {
			t.Errorf("%s (-want +got)\n%s", job, diff)
		}
		if len(l.Warnings) != 1 || !strings.Contains(l.Warnings[0].Text, "too much to copy") {
			t.Errorf("%s: warnings %v", job, l.Warnings)
		}
	}
	if in := loadIn(t, dir, "run: ls data", o).Spec.Inputs[0]; in.External != filepath.Join(dir, "data") || !in.Directory {
		t.Errorf("%v is not linked", in)
	}
}

// TestFolderWithBrackets: the name of a directory is no pattern.
func TestFolderWithBrackets(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ job, want string }{
		"glob":     {"command: [python3, glob.py]", "data/a.txt glob.py"},
		"made up":  {"command: [python3, name.py]", "data/a.txt name.py"},
		"hydra":    {"command: [python3, hydra.py]", "conf[1]/a.yaml data/a.txt hydra.py"},
		"folder":   {"command: [python3, x.py, --data, data]", "data/a.txt"},
		"shell":    {"run: cat data/*.txt", "data/a.txt"},
		"cd":       {"run: cd 'conf[1]' && cat *.yaml", "conf[1]/a.yaml"},
		"makefile": {"run: make", "Makefile data/a.txt"},
		"inputs":   {"command: [/bin/true]\ninputs: ['data/*.txt']", "data/a.txt"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(tree(t, map[string]string{
				"exp [v2]/glob.py": "import glob\nglob.glob('data/*.txt')", "exp [v2]/name.py": "open(f'data/{x}.txt')", "exp [v2]/data/a.txt": "",
				"exp [v2]/hydra.py": "@hydra.main(config_path='conf[1]')\ndef main(c): pass", "exp [v2]/conf[1]/a.yaml": "file: data/a.txt",
				"exp [v2]/Makefile": "all: data/%.txt\n",
			}), "exp [v2]")
			if diff := cmp.Diff(strings.Fields(c.want), names(loadIn(t, dir, c.job, Options{}))); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}
