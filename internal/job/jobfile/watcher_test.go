// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	"github.com/volley-batch/volley/sharding"
)

// watchCase is a job in the folder p of a tree, which TOP stands for.
type watchCase struct {
	files map[string]string
	job   string
	// want are the inputs without empty directories, separated by commas: those outside as ../x,
	// and those that tasks get a link to with a @.
	want string
	// watched is the path that counts beside them, if that is to be checked.
	watched string
	// warning is a part of the only one; empty: there is none.
	warning string
	remote  bool
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// make writes the tree, and returns its top and a function that loads the job.
func (c watchCase) make(t *testing.T) (top string, load func() *Loaded) {
	t.Helper()
	top = tree(t, c.files)
	for name, text := range c.files {
		if strings.Contains(text, "TOP") {
			writeFile(t, filepath.Join(top, strings.TrimSuffix(name, "*")), strings.ReplaceAll(text, "TOP", top))
		}
	}
	writeFile(t, filepath.Join(top, "p/job.yaml"), "")
	env := map[string]string{"PATH": top + "/bin:" + top + "/env/bin:" + top + "/p/.venv/bin:/usr/bin", "HOME": top, "PYTHONPATH": top + "/lib", "TOKEN": "secret-1"}
	getenv := func(name string) (string, bool) { v, ok := env[name]; return v, ok }
	return top, func() *Loaded {
		return loadIn(t, filepath.Join(top, "p"), strings.ReplaceAll(c.job, "TOP", top), Options{Getenv: getenv, Remote: c.remote})
	}
}

func checkWatched(t *testing.T, more string, cases map[string]watchCase) {
	t.Helper()
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.job += more
			top, load := c.make(t)
			l := load()
			var got []string
			for _, in := range l.Spec.Inputs {
				switch {
				case sharding.IsOutside(in):
					got = append(got, ".."+strings.TrimPrefix(in.External, top))
				case in.External != "" && l.Spec.Workdir == "":
					got = append(got, in.Path+"@")
				case !sharding.IsEmptyDir(in):
					got = append(got, in.Path)
				}
			}
			slices.Sort(got)
			if diff := cmp.Diff(c.want, strings.Join(got, ", ")); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
			if c.watched != "" && !slices.ContainsFunc(l.Watched, func(w WatchedPath) bool { return w.Name == c.watched }) {
				t.Errorf("watched %v, want %s", l.Watched, c.watched)
			}
			if len(l.Warnings) != min(1, len(c.warning)) || !strings.Contains(findingtest.Lines(l.Warnings...), c.warning) {
				t.Errorf("warnings %v, want %q", l.Warnings, c.warning)
			}
		})
	}
}

type files = map[string]string

const python = "command: [python3, t.py]"

// TestCodeOutside: code that tasks use where it lies is watched, however they come to it.
func TestCodeOutside(t *testing.T) {
	t.Parallel()
	module := files{"p/t.py": "import u", "lib/u.py": "import v", "lib/v.py": "", "lib/no.py": ""}
	const modules = "../lib/u.py, ../lib/v.py, t.py"
	venv := files{"env/pyvenv.cfg": "", "env/bin/python3*": "", "env/bin/activate": "", "p/t.py*": "#!/usr/bin/env python3\n"}
	checkWatched(t, "", map[string]watchCase{
		"sys.path":             {files: files{"p/t.py": "import sys\nsys.path.append('TOP/lib')\nimport u", "lib/u.py": ""}, job: python, want: "../lib/u.py, t.py"},
		"PYTHONPATH":           {files: module, job: python + "\nenv: {PYTHONPATH: TOP/lib}", want: modules},
		"PYTHONPATH, passed":   {files: module, job: python + "\npassEnv: [PYTHONPATH]", want: modules},
		"PYTHONPATH, in shell": {files: module, job: "run: PYTHONPATH=TOP/lib python3 t.py", want: modules},
		"relative, in place":   {files: module, job: python + "\nenv: {PYTHONPATH: ../lib}\nworkdir: .", want: modules},
		"relative":             {files: module, job: "run: PYTHONPATH=$PWD/../lib python3 t.py", want: "../lib/u.py, ../lib/v.py, t.py"},
		"after cd":             {files: files{"lib/t.py": "", "lib/out.txt": ""}, job: "run: cd TOP/lib && python3 t.py out.txt", want: "../lib/t.py"},
		"PATH":                 {files: files{"bin/tool*": "#!/bin/sh\n. $(dirname $0)/c.sh", "bin/c.sh": "", "bin/volley*": "", "bin/node*": ""}, job: "run: nice tool; volley; node; ls", want: "../bin/c.sh, ../bin/tool"},
		"source":               {files: files{"c.sh": "f() { sh TOP/f.sh; }\ng() { npm i; }", "f.sh": "", "p/x": ""}, job: "run: . TOP/c.sh; f", want: "../c.sh, ../f.sh"},
		"Node":                 {files: files{"p/t.js": "require('TOP/u')", "u.js": "require('./v.js')", "v.js": ""}, job: "run: node t.js", want: "../u.js, ../v.js, t.js"},
		"Perl":                 {files: files{"p/t.pl": "use lib 'TOP/lib'; use U;", "lib/U.pm": "use V;", "lib/V.pm": ""}, job: "run: perl t.pl", want: "../lib/U.pm, ../lib/V.pm, t.pl"},
		"PERL5LIB":             {files: files{"p/t.pl": "use U;", "lib/U.pm": ""}, job: "run: perl t.pl\nenv: {PERL5LIB: TOP/lib}", want: "../lib/U.pm, t.pl"},
		"R":                    {files: files{"p/t.R": "source('~/u.R'); read.csv('TOP/x.csv'); o <- 'TOP/y.csv'", "u.R": "", "x.csv": "", "y.csv": ""}, job: "run: Rscript t.R", want: "../u.R, ../x.csv, t.R"},
		"active environment":   {files: venv, job: python, want: "../env, t.py"},
		"by the first line":    {files: venv, job: "command: [./t.py]", want: "../env, t.py"},
		"activated":            {files: venv, job: "run: . TOP/env/bin/activate; python3 t.py", want: "../env, t.py", remote: true},
		"active, remote":       {files: venv, job: python, want: "../env, t.py", remote: true},
		"active here, remote":  {files: files{"p/.venv/pyvenv.cfg": "", "p/.venv/bin/python3*": "", "p/t.py": ""}, job: python, want: ".venv, t.py", remote: true},
		"linked, Python":       {files: files{"p/t.py -> ../s/m.py": "", "s/m.py": "import h", "s/h.py": ""}, job: python, want: "../s/h.py, t.py@"},
		"linked, data":         {files: files{"p/t.py -> ../s/m.py": "", "s/m.py": "open(Path(__file__).resolve().parent / 'x')", "s/x": ""}, job: python, want: "../s/x, t.py@"},
		"linked, shell":        {files: files{"p/t.sh -> ../s/m.sh": "", "s/m.sh": `. "$(dirname "$(readlink -f "$0")")/h.sh"`, "s/h.sh": ""}, job: "run: sh t.sh", want: "../s/h.sh, t.sh@"},
		"linked, Node":         {files: files{"p/t.js -> s/m.js": "", "p/s/m.js": "require('./h')", "p/s/h.js": ""}, job: "run: node t.js", want: "s/h.js, s/m.js, t.js"},
		"linked, alone":        {files: files{"p/t.py -> ../s/m.py": "", "s/m.py": "import os", "s/h.py": ""}, job: python, want: "t.py"},
		"linked package":       {files: files{"p/t.py": "import u", "p/u -> ../u": "", "u/__init__.py": ""}, job: python + "\ninputs: [.]", want: "t.py, u/__init__.py"},
	})
}

// TestDataIsThere: what a program finds by hand, a task finds.
func TestDataIsThere(t *testing.T) {
	t.Parallel()
	const hydra = "@hydra.main(config_path='.', config_name='main')\ndef f(c): pass"
	checkWatched(t, "", map[string]watchCase{
		"spaces in JSON":  {files: files{"p/t.py": "open('c.json')", "p/c.json": `{"a": "d/x y", "b": "d/M\u00e4rz", "out": "d/o o"}`, "p/d/x y/1": "", "p/d/März/1": "", "p/d/o o/1": ""}, job: python, want: "c.json, d/März/1, d/x y/1, t.py"},
		"spaces in YAML":  {files: files{"p/t.py": "open('c.yaml')", "p/c.yaml": "dir: x y # why\nfiles:\n  - a b.csv\n# data: c d.csv", "p/x y/1": "", "p/a b.csv": "", "p/c d.csv": ""}, job: python, want: "a b.csv, c.yaml, t.py, x y/1"},
		"spaces in a map": {files: files{"p/l.txt": "in/a b.txt\nin/it's\n", "p/in/a b.txt": "", "p/in/it's": "", "p/in/no": ""}, job: "run: cat {line}\nmap: {over: l.txt}", want: "in/a b.txt, in/it's"},
		"listdir":         {files: files{"p/t.py": "[f for f in os.listdir() if f.endswith('.csv')]", "p/x.csv": "", "p/.gitignore": "*.csv"}, job: python, want: ".gitignore, t.py, x.csv"},
		"rglob":           {files: files{"p/t.py": "Path(__file__).parent.rglob('*.csv')", "p/x.csv": "", "p/a/b/y.csv": "", "p/a/z": "", "p/.hidden/x.csv": ""}, job: python, want: "a/b/y.csv, t.py, x.csv"},
		"made if missing": {files: files{"p/t.py": "if not os.path.exists('a'):\n  open('a', 'w')\nopen('a')\nif not os.path.exists('b'): open('b', 'w')", "p/a": "", "p/b": ""}, job: python, want: "a, t.py"},
		"not resumed":     {files: files{"p/t.py": "p.add_argument('--ckpt', default='runs/m.pt'); torch.load(args.ckpt); torch.save(m, where)", "p/runs/m.pt": ""}, job: python, want: "t.py"},
		"all ignored":     {files: files{"p/.git/info/exclude": "a", "p/a": ""}, job: "run: ls\ninputs: [.]"},
		"manifest":        {files: files{"p/t.py": "open('m.csv')", "p/m.csv": "path,out\ni/a b.png,i/c.png\n", "p/i/a b.png": "", "p/i/c.png": ""}, job: python, want: "i/a b.png, m.csv, t.py"},
		"companions":      {files: files{"p/d.db": "", "p/d.db-wal": "1", "p/d.db-shm": "", "p/s.bam": "", "p/s.bai": "", "p/r.gz": "", "p/r.gz.tbi": "", "p/r.gz.bak": ""}, job: "run: tool d.db s.bam r.gz", want: "d.db, d.db-wal, r.gz, r.gz.tbi, s.bai, s.bam"},
		"common name":     {files: files{"p/s.dat": "", "p/s.dir": "", "p/g.1.bt2": "", "p/g.rev.1.bt2": "", "p/train.dat": ""}, job: "run: tool s -x g train", want: "g.1.bt2, g.rev.1.bt2, s.dat, s.dir"},
		"Hydra":           {files: files{"p/t.py": hydra, "p/main.yaml": "defaults: [base, {model: a}]", "p/base.yaml": "", "p/model/a.yaml": "", "p/model/b.yaml": "", "p/other.yaml": ""}, job: python, want: "base.yaml, main.yaml, model/a.yaml, model/b.yaml, t.py"},
		"rootutils":       {files: files{"p/s/t.py": "rootutils.setup_root(__file__)\nimport s.m", "p/s/m.py": "", "p/.project-root": ""}, job: "run: python3 s/t.py", want: ".project-root, s/m.py, s/t.py"},
		"pickle":          {files: files{"p/t.py": "open('m.pkl'); torch.load('m.pt')", "p/m.pkl": "\x8c\x01a\x94\x8c\x01N\x94\x93\x8c\x01c\x94", "p/m.pt": "\x80\x02cb\nN\n", "p/a.py": "", "p/b.py": "", "p/c.py": ""}, job: python, want: "a.py, b.py, m.pkl, m.pt, t.py"},
	})
}

// TestFoundUpwards: tasks do not come to the user's folder by looking upwards for what they lack.
func TestFoundUpwards(t *testing.T) {
	t.Parallel()
	dotenv := files{"p/t.py": "import dotenv", "p/.env": "TOKEN=secret-1"}
	repository := files{"p/.git/HEAD": "", "p/c.sh": "", "p/t.py": "next(p for p in here.parents if (p / '.git').exists())"}
	checkWatched(t, "", map[string]watchCase{
		".env":               {files: dotenv, job: python + "\nsecrets: [TOKEN]", want: ".env@, t.py"},
		".env, remote":       {files: dotenv, job: python, want: "t.py", remote: true, warning: "not sent"},
		".env, asked for":    {files: dotenv, job: python + "\ninputs: [.env]", want: ".env, t.py", remote: true},
		".env above":         {files: files{"p/t.js": "require('dotenv').config()", ".env": ""}, job: "run: node t.js", want: "../.env, t.js"},
		"node_modules":       {files: files{"p/t.js": "import u from 'u'", "p/node_modules/u/index.js": ""}, job: "run: node t.js", want: "node_modules, t.js"},
		"node_modules above": {files: files{"p/t.js": "require('u/v')", "node_modules/u/v.js": ""}, job: "run: node t.js", want: "../node_modules, t.js"},
		"top of git":         {files: repository, job: "run: R=$(git rev-parse --show-toplevel); . $R/c.sh", want: ".git@, c.sh"},
		"top, in Python":     {files: repository, job: python, want: ".git@, t.py"},
		"work tree":          {files: repository, job: "run: cd $(git rev-parse --show-toplevel); git diff; . ./c.sh", want: "c.sh"},
		"commit":             {files: repository, job: "run: git rev-parse HEAD"},
		"top above":          {files: files{".git/HEAD": "", "c.sh": ""}, job: "run: . $(git rev-parse --show-toplevel)/c.sh", want: "../c.sh"},
	})
}

// TestWatchedInPlace: what tasks read in place is watched, what they write is not, and a warning
// names what may be either.
func TestWatchedInPlace(t *testing.T) {
	t.Parallel()
	with := func(program string, more ...string) files {
		all := files{"p/t.py": program, "p/data/a.txt": ""}
		for _, name := range more {
			name, text, _ := strings.Cut(name, "=")
			all["p/"+name] = text
		}
		return all
	}
	const both, parser = "data/a.txt, t.py", "p.add_argument('--ckpt', default='runs/m.pt'); p.add_argument('--to')\nargs = p.parse_args()\n"
	cases := map[string]watchCase{
		"directory":         {files: with("", "data/cache/x", "data/.lock"), job: "run: python3 t.py --data data", want: both},
		"by its position":   {files: with("os.listdir(sys.argv[1])", "d/1"), job: "run: python3 t.py d", want: "d/1, t.py"},
		"listed":            {files: with(""), job: "run: grep -r x data", want: "data/a.txt"},
		"configured":        {files: with("open('c.json')", `c.json={"dir": "data"}`), job: python, want: "c.json, " + both},
		"manifest":          {files: with("open('m.csv')", "m.csv=path\ndata/a.txt"), job: python, want: "data/a.txt, m.csv, t.py"},
		"Hydra":             {files: with("hydra.main(config_path='conf')", "conf/c.yaml"), job: python, want: "conf/c.yaml, t.py"},
		"default":           {files: with(parser+"torch.load(args.ckpt)", "runs/m.pt"), job: python, want: "runs/m.pt, t.py"},
		"default, written":  {files: with(parser+"torch.load(args.ckpt); torch.save(m, args.ckpt)", "runs/m.pt"), job: python, want: "t.py"},
		"database":          {files: with("sqlite3.connect('x.db').execute('select 1')", "x.db", "x.db-wal=1", "x.db-shm"), job: python, want: "t.py, x.db, x.db-wal"},
		"database, written": {files: with("sqlite3.connect('x.db').execute('INSERT INTO t')", "x.db"), job: python, want: "t.py"},
		"by its mode":       {files: with("h5py.File('a.h5', 'r'); h5py.File('b.h5', 'w')", "a.h5", "b.h5"), job: python, want: "a.h5, t.py"},
		"written beside":    {files: with("os.walk('data'); open(f'data/{x}.npy', 'w'); open('data/index', 'w')", "data/a.npy", "data/index"), job: python, want: both},
		"written by option": {files: with(parser+"os.walk('data'); np.save(f'{args.to}/{x}.npy', v)", "data/d/a.npy"), job: "run: python3 t.py --to data/d", want: both},
		"written by shell":  {files: with("", "data/1.sum"), job: "run: tool --data data > data/{index}.sum\narray: 2", want: "data/a.txt"},
		"read back":         {files: with("open(f'o/{x}.json', 'w'); open(f'o/{x}.json')", "o/1.json"), job: python, want: "t.py"},
		"saved":             {files: with("onnx.export(m, x, 'm.onnx'); os.makedirs('plots')", "m.onnx", "plots/1"), job: python, want: "t.py"},
		"same directory":    {files: with(""), job: "run: tool --data data --out data", watched: "data/a.txt"},
		"resumed":           {files: with(parser+"torch.load(args.ckpt); torch.save(m, where)", "runs/m.pt"), job: python, want: "t.py", watched: "runs/m.pt"},
		"root":              {files: with("os.listdir(sys.argv[1]); open(f'o/{x}', 'w')"), job: "run: python3 t.py /", want: "t.py"},
		"folder, listed":    {files: with("os.makedirs('.'); os.listdir(); name + '.png'"), job: python, want: "t.py", warning: "the job file's directory, listed by t.py"},
		"folder, by ending": {files: with("[f for f in os.listdir() if f.endswith('.csv')]", "x.csv"), job: python, want: "t.py, x.csv"},
		"perhaps written":   {files: with("os.walk('data'); open(x + '.npy', 'w')", "data/a.npy"), job: python, want: both, watched: "data/a.npy"},
		"only named":        {files: with("lib.use('m.bin')", "m.bin"), job: python, want: "t.py", watched: "m.bin"},
		"named, declared":   {files: with("lib.use('m.bin')", "m.bin"), job: python + "\ninputs: [m.bin]", want: "m.bin, t.py"},
		"named, ignored":    {files: with("lib.use('m.bin')", "m.bin", ".volleyignore=*.bin"), job: python, want: "t.py"},
		"unknown program":   {files: with(""), job: "run: solver data", watched: "data"},
		"folder":            {files: with(""), job: "run: go run .", warning: "reuse.watch"},
		"records":           {files: with("", "data/more"), job: "run: tool --data data {file}\nmap: {over: data/*.txt}", want: "data/more"},
	}
	for _, line := range []string{
		`open(f"data/{x}.txt")`, `open("data/" + x)`, `open("data/%s.txt" % x)`, `open("data/{}.txt".format(x))`, `open(os.path.join("data", x + ".txt"))`,
		`(Path("data") / f"{x}.txt").read_text()`, `np.load(f"data/{x}.txt")`, `os.walk("data")`, `Path(".").rglob("*.txt")`,
	} {
		cases[line] = watchCase{files: with(line), job: python, want: both}
	}
	checkWatched(t, "\nworkdir: .", cases)
}

// TestChanges: results belong to what is watched without being read.
func TestChanges(t *testing.T) {
	t.Parallel()
	const site = "env/lib/python3.12/site-packages/"
	venv := watchCase{files: files{"env/pyvenv.cfg": "", "env/bin/python3*": "", site + "u-1.dist-info/RECORD": "", site + "u/a.py": "", "p/t.py": ""}, job: python}
	many := watchCase{files: files{"p/t.py": "os.walk('d'); open(f'd/{x}.npy', 'w')"}, job: python + "\nworkdir: ."}
	for i := range maxWatchedFiles + 1 {
		many.files[fmt.Sprint("p/d/", i)] = ""
	}
	dotenv := watchCase{files: files{"p/t.py": "import dotenv", "p/.env": "TOKEN="}, job: python + "\nsecrets: [TOKEN]"}
	for name, c := range map[string]struct {
		watchCase
		file, text string
		counts     bool
	}{
		"new package":       {venv, site + "v-1.dist-info/RECORD", "", true},
		"reinstalled":       {venv, site + "u-1.dist-info/RECORD", "1", true},
		"compiled":          {venv, site + "u/__pycache__/a.pyc", "", false},
		"one of many":       {many, "p/d/7", "1", true},
		"output among many": {many, "p/d/7.npy", "", false},
		"variable":          {dotenv, "p/.env", "TOKEN=\nA=1", true},
		"secret":            {dotenv, "p/.env", "TOKEN=secret-1", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			top, load := c.make(t)
			before := sharding.JobIdentity(load().Spec)
			writeFile(t, filepath.Join(top, c.file), c.text)
			if changed := sharding.JobIdentity(load().Spec) != before; changed != c.counts {
				t.Errorf("changed: %v, want %v", changed, c.counts)
			}
		})
	}
}

// TestSidecars: a file that a task reads beside its record counts for that record alone.
func TestSidecars(t *testing.T) {
	t.Parallel()
	for program, counts := range map[string]bool{
		`Path(sys.argv[1]).with_suffix(".txt").read_text()`: true, `open(os.path.splitext(p)[0] + ".txt")`: true, `open(p.replace(".jpg", ".txt"))`: true,
		`p.with_suffix(".txt").write_text(s)`: false, `open(p + ".txt", "w"); open(p + ".txt")`: false, `open(p)`: false,
	} {
		top, load := watchCase{
			files: files{"p/t.py": program, "p/in/a.jpg": "", "p/in/b.jpg": "", "p/in/a.txt": "cat", "p/in/b.txt": "cat"},
			job:   "command: [python3, t.py, '{path}']\nmap: {over: in/*.jpg}",
		}.make(t)
		identities := func() []uint64 {
			l := load()
			ids, _, err := dataset.ReadPiece(t.Context(), l.Data, l.Spec.GetSpace().GetMap().GetData().GetIdentities()[0])
			if err != nil {
				t.Fatal(err)
			}
			return ids
		}
		writeFile(t, filepath.Join(top, "p/sent.yaml"), "run: python3 t.py {path}\nmap: {over: in/*.jpg}")
		sent, err := Load(t.Context(), filepath.Join(top, "p/sent.yaml"), Options{SendData: true})
		if err != nil {
			t.Fatal(err)
		}
		records := sent.UnsentData()[0]
		if x, err := records.Cut(t.Context(), bundle.Options{}); err != nil || !x.IsWholeFolder() || records.Warning != nil {
			t.Errorf("%s: %v, warning %q; want the labels to be sent", program, err, records.Warning)
		}
		sent.Close()
		before := identities()
		writeFile(t, filepath.Join(top, "p/in/a.txt"), "horse")
		if after := identities(); (before[0] == after[0]) == counts || before[1] != after[1] {
			t.Errorf("%s: identities %x, then %x; want the first to change: %v", program, before, after, counts)
		}
	}
}

// TestFolderLeavesOut: the folder comes without what the user has git ignore, and without the log
// of the command itself.
func TestFolderLeavesOut(t *testing.T) {
	t.Parallel()
	top := tree(t, files{"p/a": "", "p/b": "", "p/c": "", "p/run.log": "", "rules": "b"})
	dir := filepath.Join(top, "p")
	for _, args := range [][]string{{"init", "-q"}, {"config", "core.excludesFile", "../rules"}} {
		if out, err := exec.CommandContext(t.Context(), "git", append([]string{"-C", dir}, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("git %v: %v: %s", args, err, out)
		}
	}
	writeFile(t, filepath.Join(dir, ".git/info/exclude"), "a")
	log, err := os.Stat(filepath.Join(dir, "run.log"))
	if err != nil {
		t.Fatal(err)
	}
	l := loadIn(t, dir, "command: [/bin/true]\ninputs: [.]", Options{Output: []fs.FileInfo{log}})
	if diff := cmp.Diff([]string{"c"}, names(l)); diff != "" || !l.Inputs[0].Incidental {
		t.Errorf("%+v (-want +got)\n%s", l.Inputs, diff)
	}
}

// TestLongList: files that a list names are linked when they are too large to copy.
func TestLongList(t *testing.T) {
	t.Parallel()
	dir := tree(t, files{"l.txt": "a.x\nb.x", "a.x": "12345678", "b.x": "12345678"})
	l := loadIn(t, dir, "run: xargs cat < l.txt", Options{SnapshotBytes: 20})
	if len(l.Inputs) != 3 || l.Inputs[0].External || !l.Inputs[1].External {
		t.Errorf("%+v, want a.x copied and b.x linked", l.Inputs)
	}
}

// TestWarningsOfTables: what records depend on, but is not in their cells.
func TestWarningsOfTables(t *testing.T) {
	t.Parallel()
	const shards, unwatched = "command: [cat, '{records}']\nmap: {over: t.csv, shard: {rows: 9}}", `the column "f" names files`
	for job, want := range map[string]string{
		"command: [cat, '{f}']\nmap: {over: t.csv}": "",
		shards:                         unwatched,
		shards + "\ninputs: ['*.dat']": "",
		"command: [cat]\nmap: {over: abs.csv, serve: lines}": unwatched,
	} {
		_, load := watchCase{job: job, files: files{
			"p/t.csv": "id,f\n1,a.dat\n", "p/abs.csv": "id,f\n1,TOP/b.dat\n", "p/a.dat": "a", "b.dat": "b",
		}}.make(t)
		if got := load().Warnings; (len(got) == 0) != (want == "") || !strings.Contains(findingtest.Lines(got...), want) {
			t.Errorf("%s: warnings %v, want %q", job, got, want)
		}
	}
}

func TestListOtherNames(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, name := range []string{"a.jpg", "a.txt", "b.jpg", "c.jpg", "Thumbs.db"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got := listOtherNames(dir, []string{"c.jpg", "gone.jpg", "a.jpg", "b.jpg"})
	if diff := cmp.Diff([]string{"a.txt"}, got); diff != "" {
		t.Error(diff)
	}
	if got := listOtherNames(filepath.Join(dir, "gone"), nil); got != nil {
		t.Errorf("a missing folder has %q", got)
	}
}
