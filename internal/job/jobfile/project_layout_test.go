// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/sharding"
)

// wantNames compares the inputs of a job with a list of words, in which $TOP stands for top without its first slash.
func wantNames(t *testing.T, l *Loaded, top, want string) {
	t.Helper()
	got := strings.ReplaceAll(strings.Join(names(l), " "), top[1:], "$TOP")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("inputs (-want +got)\n%s", diff)
	}
}

func writeOver(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestJobFileInSubfolder(t *testing.T) {
	t.Parallel()
	files := map[string]string{
		"p/.git/HEAD": "", "p/.gitignore": "*.log\n", "p/configs/a.yaml": "", "p/configs/x.log": "", "p/data/x.csv": "", "p/src/net.py": "", "p/results/old": "",
		"p/train.py":        "open('configs/a.yaml')",
		"p/up.py":           "open('../shared/y.csv')",
		"p/beside.py":       "from pathlib import Path\nfrom src import net\n(Path(__file__).parent / 'data' / 'x.csv').read_text()",
		"p/pkg/__init__.py": "", "p/pkg/train.py": "from . import __init__",
		"p/Makefile": "all:\n\tcat data/x.csv\n",
		"p/both.py":  "", "p/jobs/both.py": "",
		"p/jobs/own.py":      "import sys\nsys.path.insert(0, '../src')\nimport net\nopen('../data/x.csv')",
		"p/jobs/root.py":     "import sys, pathlib\nROOT = pathlib.Path(__file__).resolve().parents[1]\nsys.path.append(str(ROOT))\nimport src.net\nprint(ROOT)",
		"p/jobs/write.py":    "open('../results/new', 'w')",
		"p/jobs/run.sh":      "cd \"$(dirname \"$0\")/..\"\npython3 train.py",
		"p/.venv/pyvenv.cfg": "", "p/.venv/bin/python*": "",
		"shared/y.csv": "", "stray.py": "",
	}
	for name, c := range map[string]struct{ job, start, want string }{
		"program above":        {"command: [python3, train.py]", "p", "configs/a.yaml train.py"},
		"module above":         {"run: python3 -m pkg.train", "p", "pkg/__init__.py pkg/train.py"},
		"makefile above":       {"run: make", "p", "Makefile data/x.csv"},
		"environment above":    {"command: [.venv/bin/python, train.py]", "p", ".venv configs/a.yaml train.py"},
		"nearest program":      {"command: [python3, both.py]", "", "both.py"},
		"data is no program":   {"run: touch data/x.csv; ls configs", "", ""},
		"beyond the git top":   {"command: [python3, stray.py]", "", ""},
		"path to the program":  {"command: [python3, ../beside.py]", "p/jobs", "../beside.py ../data/x.csv ../src/net.py"},
		"paths in the program": {"command: [python3, own.py]", "p/jobs", "../data/x.csv ../src/net.py own.py"},
		"computed top":         {"command: [python3, root.py]", "p/jobs", "../src/net.py root.py"},
		"shell changes to top": {"command: [sh, run.sh]", "p/jobs", "../configs/a.yaml ../train.py run.sh"},
		"output above":         {"command: [python3, write.py]", "p/jobs", "../results write.py"},
		"glob above":           {"run: cat ../Make*", "p/jobs", "../Makefile"},
		"beside the project":   {"command: [python3, up.py]", "p", "../shared/y.csv up.py"},
		"path to environment":  {"command: [../.venv/bin/python, both.py]", "p/jobs", "../.venv both.py"},
		"inputs above":         {"run: 'true'\ninputs: [../configs, '../{data,src}/*.csv']", "p/jobs", "../configs/a.yaml ../configs/x.log ../data/x.csv"},
		"inputs, start above":  {"command: [python3, train.py]\ninputs: [both.py, ../data]", "p", "configs/a.yaml data/x.csv jobs/both.py train.py"},
		"absolute stays":       {"run: cat ../data/x.csv $TOP/p/configs/a.yaml", "p/jobs", "../data/x.csv $TOP/p/configs/a.yaml"},
		"only absolute":        {"run: cat $TOP/p/data/x.csv", "", "$TOP/p/data/x.csv"},
		"in place":             {"command: [python3, train.py]\nworkdir: .", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			top := tree(t, files)
			l := loadIn(t, filepath.Join(top, "p/jobs"), strings.ReplaceAll(c.job, "$TOP", top), Options{})
			wantNames(t, l, top, c.want)
			if got := strings.TrimPrefix(l.Spec.GetLayout().GetStartDir(), top+"/"); got != c.start {
				t.Errorf("start_dir %q, want %q", got, c.start)
			}
			if want := filepath.Join(top, "p/jobs"); l.Spec.GetSubmitDir() != want {
				t.Errorf("submit_dir %q, want %q", l.Spec.GetSubmitDir(), want)
			}
		})
	}
}

// A program that another user has left in a directory like /tmp is not run.
func TestNoProgramFromSharedDirectory(t *testing.T) {
	t.Parallel()
	top := tree(t, map[string]string{"train.py": "", "jobs/x": ""})
	if err := os.Chmod(top, 0o777|os.ModeSticky); err != nil {
		t.Fatal(err)
	}
	wantNames(t, loadIn(t, filepath.Join(top, "jobs"), "command: [python3, train.py]", Options{}), top, "")
}

func TestUvProjects(t *testing.T) {
	t.Parallel()
	const (
		plain    = "[project]\nname = 'my-net'\nreadme = 'README.md'\n"
		packaged = plain + "[project.scripts]\nfit = 'my_net.cli:main'\n[build-system]\nbuild-backend = 'uv_build'\n"
	)
	for name, c := range map[string]struct{ pyproject, dir, job, want, project, editable string }{
		"no package":    {plain, ".", "run: uv run t.py", "pyproject.toml t.py uv.lock", ".", ""},
		"package":       {packaged, ".", "run: uv run t.py", "README.md pyproject.toml src/my_net/__init__.py src/my_net/model.py t.py uv.lock", ".", "src"},
		"script":        {packaged, ".", "command: [uv, run, fit]", "README.md pyproject.toml src/my_net/__init__.py src/my_net/cli.py uv.lock", ".", "src"},
		"from below":    {plain, "jobs", "run: uv run own.py", "../pyproject.toml ../uv.lock own.py", "..", ""},
		"module above":  {packaged, "jobs", "run: uv run -m my_net.cli", "README.md pyproject.toml src/my_net/__init__.py src/my_net/cli.py uv.lock", ".", "src"},
		"workspace":     {plain + "[tool.uv.workspace]\nmembers = ['libs/*']", ".", "run: uv run jobs/own.py", "jobs/own.py libs/a/a/__init__.py libs/a/pyproject.toml pyproject.toml uv.lock", ".", "libs/a"},
		"built source":  {plain + "[tool.uv.sources]\na = {path = 'libs/a'}", ".", "run: uv run jobs/own.py", "jobs/own.py libs/a/a/__init__.py libs/a/a/more.py libs/a/pyproject.toml pyproject.toml uv.lock", ".", ""},
		"own .venv":     {plain, ".", "run: uv sync && uv run t.py", "pyproject.toml t.py uv.lock", "", ""},
		"only settings": {"[tool.ruff]", ".", "run: uv run t.py", "pyproject.toml t.py uv.lock", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			top := tree(t, map[string]string{
				"pyproject.toml": c.pyproject, "uv.lock": "", "README.md": "", "t.py": "import my_net.model", "jobs/own.py": "",
				"src/my_net/__init__.py": "", "src/my_net/model.py": "", "src/my_net/cli.py": "",
				"libs/a/pyproject.toml": "[project]\nname = 'a'\n[build-system]\nbuild-backend = 'hatchling.build'", "libs/a/a/__init__.py": "", "libs/a/a/more.py": "",
			})
			load := func() *Loaded { return loadIn(t, filepath.Join(top, c.dir), c.job, Options{}) }
			l := load()
			wantNames(t, l, top, c.want)
			if layout := l.Spec.GetLayout(); layout.GetUvProject() != c.project || strings.Join(layout.GetEditableDirs(), " ") != c.editable {
				t.Errorf("layout %v, want the project %q and the editable directories %q", layout, c.project, c.editable)
			}
			for _, edit := range []struct {
				file   string
				reruns bool
			}{{"README.md", false}, {"uv.lock", true}} {
				writeOver(t, filepath.Join(top, edit.file), "# new")
				if reruns := sharding.JobIdentity(load().Spec) != sharding.JobIdentity(l.Spec); reruns != edit.reruns {
					t.Errorf("after an edit of %s, tasks run again: %v", edit.file, reruns)
				}
			}
		})
	}
}

func TestLinkedOutputDirectory(t *testing.T) {
	t.Parallel()
	const writes = "import sys\nopen(f'models/net-{sys.argv[1]}.bin', 'w')\n"
	for name, c := range map[string]struct {
		program, job, want, warning string
		remote, readsBase           bool
	}{
		"written":        {program: writes, want: "models t.py"},
		"made first":     {program: "import os\nos.makedirs('models/run', exist_ok=True)", want: "models t.py"},
		"read too":       {program: writes + "open('models/base.bin')", want: "models models/base.bin t.py", readsBase: true},
		"declared":       {program: writes, job: "inputs: [models]", want: "models t.py", readsBase: true},
		"only named":     {program: "print('models/{}')", want: "models t.py", warning: "changes there do not rerun them"},
		"on other nodes": {program: writes, remote: true, want: "models t.py", warning: "models is a link out of the project: tasks get a directory of their own"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			top := tree(t, map[string]string{"large/base.bin": "1", "p/models -> ../large": "", "p/t.py": c.program})
			load := func() *Loaded {
				return loadIn(t, filepath.Join(top, "p"), "command: [python3, t.py, '{index}']\narray: 2\n"+c.job, Options{Remote: c.remote})
			}
			l := load()
			wantNames(t, l, top, c.want)
			if linked := l.Spec.GetInputs()[0].GetExternal() == filepath.Join(top, "large"); linked == c.remote {
				t.Errorf("models is a link: %v", linked)
			}
			if (len(l.Warnings) > 0) != (c.warning != "") || (c.warning != "" && !strings.Contains(l.Warnings[0].Text, c.warning)) {
				t.Errorf("warnings %v, want %q", l.Warnings, c.warning)
			}
			writeOver(t, filepath.Join(top, "large/net-0.bin"), "weights")
			if sharding.JobIdentity(load().Spec) != sharding.JobIdentity(l.Spec) {
				t.Error("what a task has written is an input of the next run")
			}
			writeOver(t, filepath.Join(top, "large/base.bin"), "22")
			if reruns := sharding.JobIdentity(load().Spec) != sharding.JobIdentity(l.Spec); reruns != c.readsBase {
				t.Errorf("after an edit of base.bin, tasks run again: %v", reruns)
			}
		})
	}
}

func TestBracesInInputs(t *testing.T) {
	t.Parallel()
	top := tree(t, map[string]string{"conf/a/x.yaml": "", "conf/a/b/y.json": "", "conf/z.txt": "", "data/d": "", "{a,b}": "", "a": ""})
	for inputs, want := range map[string]string{
		"conf/**/*.{yaml,json,toml}": "conf/a/b/y.json conf/a/x.yaml",
		"{data,conf/z.txt}":          "conf/z.txt data/d",
		"{a,b}":                      "{a,b}",
	} {
		wantNames(t, loadIn(t, top, "run: 'true'\ninputs: ['"+inputs+"']", Options{}), top, want)
	}
	writeOver(t, filepath.Join(top, "job.yaml"), "run: 'true'\ninputs: ['*.{c,h}']")
	loadErrors(t, filepath.Join(top, "job.yaml"), Options{}, "nothing matches")
}
