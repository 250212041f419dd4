// SPDX-License-Identifier: Apache-2.0

package project

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// writeTree writes a txtar-like text: `-- name --` begins a file, one that ends in / a
// directory, `-- a -> b --` is a link.
func writeTree(t *testing.T, text string) string {
	t.Helper()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for part := range strings.SplitSeq("\n"+text, "\n-- ") {
		name, body, ok := strings.Cut(part, " --")
		if !ok {
			continue
		}
		link, target, isLink := strings.Cut(name, " -> ")
		path := filepath.Join(dir, link)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		mode := os.FileMode(0o644)
		if strings.HasPrefix(body, "\n#!") {
			mode = 0o755
		}
		switch {
		case isLink:
			err = os.Symlink(target, path)
		case strings.HasSuffix(name, "/"):
			err = os.MkdirAll(path, 0o755)
		default:
			err = os.WriteFile(path, []byte(strings.TrimPrefix(body, "\n")), mode)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func found(f *Finder) []string {
	out := []string{}
	for _, x := range f.Log.Files() {
		if x.Empty {
			continue // TestPlaces
		}
		name := f.displayName(x.Path)
		if x.Dir {
			name += "/"
		}
		out = append(out, name)
	}
	return out
}

func TestPython(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		files, command string
		env            map[string]string
		want           string
	}{
		"beside": {files: "-- t.py --\nimport model, os.path as p, json\n-- model.py --\n-- other.py --\n-- json/ --", command: "python3 t.py", want: "model.py"},
		"packages": {
			files:   "-- t.py --\nfrom a.b import c, d as e\n-- a/__init__.py --\n-- a/b/__init__.py --\n-- a/b/c.py --\nfrom ..x import *\nfrom . import (\n  f, # why\n  g,\n)\n-- a/b/d.py --\n-- a/b/f.py --\n-- a/b/g.py --\n-- a/b/h.py --\n-- a/x.py --\nfrom .y import z\n-- a/y/z.py --",
			command: "python3 t.py", want: "a/__init__.py a/b/__init__.py a/b/c.py a/b/d.py a/b/f.py a/b/g.py a/x.py a/y/z.py",
		},
		"star of a package": {files: "-- t.py --\nfrom a import *\n-- a/__init__.py --\n__all__ = ['b', \"c\"]\n-- a/b.py --\n-- a/c.py --\n-- a/d.py --", command: "python t.py", want: "a/__init__.py a/b.py a/c.py"},
		"where it stands":   {files: "-- t.py --\ndef f():\n\tif 1: import a; import b\n\ttry:\n\t\timport c\n\texcept ImportError: from d import x\nx = 'import e'; '''\nimport e\n''' # import e\nimport \\\n  g\n-- a.py --\n-- b.py --\n-- c.py --\n-- d.py --\n-- e.py --\n-- g.py --", command: "python t.py", want: "a.py b.py c.py d.py g.py"},
		"lazy":              {files: "-- t.py --\nlazy import a\nlazy from b import c\nlazy = 1\n-- a.py --\n-- b/c.py --\n-- d.py --", command: "python t.py", want: "a.py b/c.py"},
		"type checkers":     {files: "-- t.py --\nfrom typing import TYPE_CHECKING\nif TYPE_CHECKING:\n  import a\n  from b import c\nelse:\n  import d\nimport typing as t\nif t.TYPE_CHECKING: import e\nimport f\n-- a.py --\n-- b.py --\n-- d.py --\n-- e.py --\n-- f.py --", command: "python t.py", want: "d.py f.py"},
		"by name":           {files: "-- t.py --\nimport importlib\nimportlib.import_module('a.b')\n__import__(\"c\")\nx = 'd'\nimportlib.import_module(x)\n-- a/b.py --\n-- c.py --\n-- d.py --\n-- e.py --", command: "python t.py", want: "a/b.py c.py d.py"},
		"by a part of the name": {
			files:   "-- t.py --\nimport importlib, sys\nimportlib.import_module(f'models.{sys.argv[1]}')\nimportlib.import_module('nets.' + sys.argv[1])\n-- models/__init__.py --\n-- models/a.py --\nimport util\n-- models/b.py --\n-- nets/c.py --\n-- util.py --\n-- no.py --",
			command: "python t.py", want: "models/__init__.py models/a.py models/b.py nets/c.py util.py",
		},
		"module":             {files: "-- p/__init__.py --\n-- p/__main__.py --\nfrom p import a\nimport top\n-- p/a.py --\n-- top.py --", command: "python3 -u -m p --x", want: "p/__init__.py p/__main__.py p/a.py top.py"},
		"module of torchrun": {files: "-- p/t.py --\nimport top\n-- top.py --", command: "torchrun --nproc-per-node 2 -m p.t", want: "p/t.py top.py"},
		"script below":       {files: "-- s/t.py --\nimport a, b\n-- s/a.py --\n-- b.py --", command: "uv run s/t.py", want: "s/a.py"},
		"PYTHONPATH":         {files: "-- t.py --\nimport a.b\n-- src/a/__init__.py --\n-- src/a/b.py --", command: "python t.py", env: map[string]string{"PYTHONPATH": "src:lib"}, want: "src/a/__init__.py src/a/b.py"},
		"PYTHONPATH of env":  {files: "-- t.py --\nimport a\n-- src/a.py --", command: "env PYTHONPATH=src python t.py", want: "src/a.py"},
		"sys.path": {
			files:   "-- s/t.py --\nimport sys, os\nfrom pathlib import Path\nROOT = Path(__file__).resolve().parents[1]\nsys.path.insert(0, str(ROOT / 'src'))\nsys.path.append(os.path.join(os.path.dirname(__file__), '..', 'lib'))\nsys.path.append('plain')\nimport a, b, c\n-- src/a.py --\n-- lib/b.py --\n-- plain/c.py --",
			command: "python s/t.py", want: "lib/b.py plain/c.py src/a.py",
		},
		"beside shadows the library, not what is built in": {files: "-- t.py --\nimport random, sys\n-- random.py --\n-- sys.py --", command: "python t.py", want: "random.py"},
		"machine code": {files: "-- t.py --\nimport fast\n-- fast.cpython-311-x86_64-linux-gnu.so --\n-- fast.py --\n", command: "python t.py", want: "fast.cpython-311-x86_64-linux-gnu.so"},
		"encodings":    {files: "-- t.py --\n\uFEFFimport a\r\nimport b\rimport c\n-- a.py --\n# -*- coding: latin-1 -*-\nx = '\xe9'; import d\n-- b.py --\n-- c.py --\n-- d.py --", command: "python t.py", want: "a.py b.py c.py d.py"},
		"files that are opened": {
			files: "-- t.py --\nfrom pathlib import Path\nimport pandas as pd, os\nHERE = Path(__file__).parent\nopen('conf.yaml')\nopen('out.txt', 'w')\npd.read_csv(HERE / 'data' / 'x.csv')\ndf.to_csv('y.csv')\npd.read_csv('y.csv')\n(HERE / 'z.txt').read_text()\nwith open(os.path.join(os.path.dirname(__file__), 'w.txt'), mode='rb') as f: pass\nglob.glob('g/*.csv')\nopen(f'{HERE}/n.txt')\ndef load(path='p.txt'):\n  open(path)\n(HERE / 'log.txt').write_text('')\n" +
				"-- conf.yaml --\n-- out.txt --\n-- data/x.csv --\n-- data/no.csv --\n-- y.csv --\n-- z.txt --\n-- w.txt --\n-- g/1.csv --\n-- g/1.txt --\n-- n.txt --\n-- p.txt --\n-- log.txt --",
			command: "python t.py", want: "conf.yaml data/x.csv g/1.csv n.txt p.txt w.txt z.txt",
		},
		"strings": {
			files: "-- t.py --\nimport os\nclass Conf:\n  vocab = 'res/vocab.txt'\n  out = 'out.txt'\nNAMES = ['in/1.txt']\nBASE = os.path.split(__file__)[0]\nf(BASE + '/w.bin')\nclass Net:\n  def __init__(self, root): pass\nNet('corpus')\nd['data']\ng('lib')\nSETS = {'a': 'sets/a', 'b': ['sets/b', 'lib']}\nd['sets/c'], os.path.join('sets/c', 'x')\nopen(OUT, 'w')\n" +
				"-- sets/a/1 --\n-- sets/b/1 --\n-- sets/c/1 --\n-- res/vocab.txt --\n-- out.txt --\n-- in/1.txt --\n-- in/2.txt --\n-- w.bin --\n-- corpus/a --\n-- data/a --\n-- lib/a --",
			command: "python t.py", want: "corpus/ in/1.txt res/vocab.txt sets/a/ sets/b/ w.bin",
		},
		"names made while it runs": {
			files:   "-- t.py --\nimport sys, os\nDATA = os.environ.get('DATA', './data')\nopen(f'{DATA}/{sys.argv[1]}.csv')\nopen(f'res/{x}.csv', 'w')\nopen(f'res/{x}.csv')\n-- data/a.csv --\n-- data/b.csv --\n-- data/c.txt --\n-- res/a.csv --",
			command: "python t.py a", want: "data/a.csv data/b.csv",
		},
		"names that may be any": {
			files:   "-- t.py --\nimport sys, os\nHERE = os.path.dirname(os.path.abspath(__file__))\nopen(f'./{sys.argv[1]}')\nopen(f'{HERE}/{sys.argv[1]}')\nopen(f'{HERE}/data/{sys.argv[1]}')\n-- a.csv --\n-- data/b.csv --\n-- data/.c --\n-- .volley/x --",
			command: "python t.py a", want: "data/b.csv",
		},
		"resources": {
			files: "-- t.py --\nimport pkgutil, tool\nfrom importlib import resources\nfrom importlib.resources import files, read_text\npkgutil.get_data('tool', 't/a')\nread_text('tool', 'b')\nwith resources.path('tool.t', 'c') as p: pass\n(files(tool) / 'd').read_text()\n" +
				"-- tool/__init__.py --\nimport pkg_resources\npkg_resources.resource_filename(__name__, 'e')\n-- tool/t/a --\n-- tool/b --\n-- tool/t/c --\n-- tool/d --\n-- tool/e --\n-- tool/f --",
			command: "python t.py", want: "tool/__init__.py tool/b tool/d tool/e tool/t/a tool/t/c",
		},
		"settings": {
			files: "-- s/t.py --\n-- c/a.yaml --\ndata: d/x.csv # d/y.csv\nroot: d/e\nout: d/z.csv\nmodel: {_target_: nets.mlp.MLP}\nbase: b.json\nmode: test\n-- c/b.json --\n{\"file\": \"d/w.csv\", \"lr\": 0.1}\n" +
				"-- s/nets/mlp.py --\n-- s/nets/cnn.py --\n-- d/x.csv --\n-- d/y.csv --\n-- d/z.csv --\n-- d/w.csv --\n-- d/e/1 --\n-- test/a --",
			command: "python s/t.py --config c/a.yaml", want: "c/b.json d/e/ d/w.csv d/x.csv s/nets/mlp.py",
		},
		"read and then changed": {
			files:   "-- t.py --\nimport os\nopen('a')\nopen('a', 'w')\nopen('b', 'w')\nopen('b')\nif os.path.exists('c'): open('c')\nopen('c', 'w')\ndef f(): open('d')\ndef g(): open('d', 'w')\n-- a --\n-- b --\n-- c --\n-- d --",
			command: "python t.py", want: "a",
		},
		"flags of os.open": {
			files:   "-- t.py --\nimport os\nos.open('a', os.O_RDONLY)\nos.open('b', os.O_WRONLY | os.O_APPEND)\nos.open('c', flags=os.O_CREAT | os.O_RDWR)\n-- a --\n-- b --\n-- c --",
			command: "python t.py", want: "a",
		},
		"constants of other modules": {files: "-- t.py --\nfrom conf import DATA\nimport conf\nopen(DATA)\nopen(conf.MORE)\nlist(conf.DIR.glob('*.csv'))\n-- conf.py --\nfrom pathlib import Path\nDATA = 'a.txt'\nMORE = 'b.txt'\nDIR = Path('d') / 'e'\n-- a.txt --\n-- b.txt --\n-- d/e/1.csv --", command: "python t.py", want: "a.txt b.txt conf.py d/e/1.csv"},
		"settings of hydra":          {files: "-- s/t.py --\n@hydra.main(version_base=None, config_path='../conf')\ndef main(c): pass\n-- conf/m/a.yaml --\nfile: x.csv\n-- x.csv --", command: "python s/t.py", want: "conf/ x.csv"},
		"programs":                   {files: "-- t.py --\nimport subprocess, sys\nsubprocess.run([sys.executable, 'w.py', sys.argv[1]], check=True)\nsubprocess.check_call('./x.sh a', shell=True)\n-- w.py --\nimport a\n-- a.py --\n-- x.sh --\n. ./lib.sh\n-- lib.sh --", command: "python t.py", want: "a.py lib.sh w.py x.sh"},
		"options":                    {files: "-- t.py --\np.add_argument('--config', default='c.yaml')\np.add_argument('--out', default='o.txt')\n-- c.yaml --\n-- o.txt --\n-- d/x --\n-- e/x --", command: "python t.py --data d --out-dir e", want: "c.yaml d/"},
		"links":                      {files: "-- t.py -> src/t.py --\n-- src/t.py --\nimport a\n-- src/a.py --", command: "python t.py", want: "src/a.py src/t.py"},
		"tests":                      {files: "-- conftest.py --\nimport a\n-- a.py --\n-- tests/test_x.py --\nimport b\n-- tests/b.py --\n-- c.py --", command: "python -m pytest tests", want: "a.py conftest.py tests/b.py tests/test_x.py"},
		"programs in circles":        {files: "-- t.py --\nimport os, subprocess\nsubprocess.run(['python', '-c', 'import t, a'])\nos.system('python -m t')\n-- a.py --", command: "python t.py", want: "a.py t.py"},
		"names in circles":           {files: "-- t.py --\na = b + 'x'\nb = a + 'y'\na = a + a + b\nb = b + a + b\nopen(a)\nimport c\n-- c.py --\nimport t", command: "python t.py", want: "c.py t.py"},
		"plugins":                    {files: "-- t.py --\nimport plug\n-- plug/__init__.py --\nimport pkgutil\nfor m in pkgutil.iter_modules(__path__): pass\n-- plug/a.py --\n-- plug/b/__init__.py --", command: "python t.py", want: "plug/__init__.py plug/a.py plug/b/__init__.py"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := writeTree(t, c.files)
			f := NewFinder(Options{Dirs: []string{dir}, Base: dir})
			f.Env = c.env
			f.Command(strings.Fields(c.command))
			if diff := cmp.Diff(strings.Fields(c.want), found(f)); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}

func TestShellAndOthers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ files, run, want string }{
		"sources": {"-- lib.sh --\n. ./more.sh\n-- more.sh --\n-- no.sh --", ". ./lib.sh; source more.sh # . no.sh", "lib.sh more.sh"},
		"neighbours": {
			"-- bin/x.sh --\nHERE=$(cd \"$(dirname \"${BASH_SOURCE[0]}\")\" && pwd)\n. \"$HERE/../lib/a.sh\"\nsource \"$(dirname \"$0\")/b.sh\"\n\"${0%/*}/c.sh\"\n-- lib/a.sh --\n-- bin/b.sh --\n-- bin/c.sh --",
			"bash bin/x.sh", "bin/b.sh bin/c.sh lib/a.sh",
		},
		"cd":            {"-- src/t.py --\nimport a\n-- src/a.py --\n-- a.py --", "(cd src && python t.py)", "src/a.py src/t.py"},
		"PYTHONPATH":    {"-- t.py --\nimport a, b\n-- src/a.py --\n-- lib/b.py --", "export PYTHONPATH=$PWD/src\nPYTHONPATH=lib:$PYTHONPATH python t.py", "lib/b.py src/a.py"},
		"here document": {"-- a.py --\n", "python3 - <<'E'\nimport a\nE", "a.py"},
		"line":          {"-- a.py --\n", "python3 -c 'import a'", "a.py"},
		"outputs":       {"-- x.sh --\necho a >out.txt; cat out.txt in.txt\n-- out.txt --\n-- in.txt --", "./x.sh", "in.txt"},
		"R":             {"-- t.R --\nsource('a.R') # source('b.R')\nread.csv(\"x.csv\")\n-- a.R --\n-- b.R --\n-- x.csv --", "Rscript t.R", "a.R x.csv"},
		"R, made paths": {
			"-- t.R --\nsource(file.path('R', 'a.R'))\nx <- readr::read_csv(file = \"x.csv\")\nlapply(list.files('d'), f)\nwrite.csv(read.csv('y.csv'), 'z.csv')\nsaveRDS(m, file.path('m', 'fit.rds'))\n-- R/a.R --\n-- x.csv --\n-- d/1 --\n-- y.csv --\n-- z.csv --\n-- m/fit.rds --",
			"Rscript t.R", "R/a.R x.csv d/ y.csv",
		},
		"Julia": {
			"-- s/t.jl --\nusing Sim, CSV\ninclude(\"a.jl\")\nB = A'; x = CSV.read(joinpath(@__DIR__, \"..\", \"x.csv\"), F)\nopen(\"res.txt\", \"w\")\n-- s/a.jl --\n-- src/Sim.jl --\ninclude(\"p.jl\")\n-- src/p.jl --\n-- x.csv --\n-- res.txt --\n-- Project.toml --\n-- other --",
			"julia --project=. s/t.jl", "s/a.jl src/Sim.jl src/p.jl x.csv Project.toml",
		},
		"C":                  {"-- a.c --\n#include <stdio.h>\n#include <my/b.h>\n#include \"c.h\"\n-- inc/my/b.h --\n#include \"d.h\"\n-- inc/my/d.h --\n-- c.h --\n-- e.h --", "gcc -Iinc -o a a.c", "inc/my/b.h inc/my/d.h c.h"},
		"Octave":             {"-- t.m --\nx = f(a');\nload('x.mat');\n-- f.m --\n-- x.mat --\n-- g.m --", "octave t.m", "f.m x.mat"},
		"names":              {"-- t.sh --\n./sim --routes r.csv --outliers o.csv --log l.txt distances catalog\n-- r.csv --\n-- o.csv --\n-- l.txt --\n-- distances/a --\n-- catalog/a --", "sh t.sh", "r.csv o.csv distances/ catalog/"},
		"other interpreters": {"-- a.py --\n-- x.csv --", "#!/usr/bin/env python3\nimport a\nopen('x.csv')", "a.py x.csv"},
		"Node":               {"-- t.mjs --\nimport {x} from './a.js'\n// import './b.js'\nconst c = require(\"./c\")\n-- a.js --\nimport './d/index.js'\n-- b.js --\n-- c.js --\n-- d/index.js --", "node t.mjs", "a.js c.js d/index.js"},
		"Perl":               {"-- t.pl --\nuse lib 'lib';\nuse Foo::Bar;\nrequire './a.pl';\n-- lib/Foo/Bar.pm --\n-- a.pl --", "perl t.pl", "a.pl lib/Foo/Bar.pm"},
		"make":               {"-- Makefile --\ninclude m.mk\nout: in.txt\n\t@python t.py $$HOME\n-- m.mk --\n-- in.txt --\n-- out --\n-- t.py --\nimport a\n-- a.py --", "make out", "Makefile a.py in.txt m.mk t.py"},
		"make, sources":      {"-- Makefile --\nSRCS = a.c \\\n  b.c\nsim: $(SRCS:.c=.o) main.o\n\t$(CC) -o $@ $^\n%.o: src/%.f90\n-- a.c --\n#include \"a.h\"\n-- a.h --\n-- b.c --\n-- main.c --\n-- main.o --\n-- src/x.f90 --\n-- no.c --", "make sim", "Makefile a.c a.h b.c main.c src/x.f90"},
		"expressions":        {"-- t.Rmd --\n# It's one\n```{r}\nread.csv('x.csv')\n```\n-- x.csv --", "Rscript -e 'rmarkdown::render(\"t.Rmd\")'", "t.Rmd x.csv"},
		"notebook": {
			"-- n/t.ipynb --\n{\"cells\": [{\"cell_type\": \"markdown\", \"source\": [\"it's\"]}, {\"cell_type\": \"code\", \"source\": [\"%matplotlib inline\\n\", \"import a\"]}, {\"cell_type\": \"code\", \"source\": \"open('x.csv')\"}]}\n-- n/a.py --\n-- n/x.csv --\n-- n/b.py --",
			"jupyter nbconvert --execute n/t.ipynb", "n/a.py n/x.csv",
		},
		"unittest":          {"-- tests/test_a.py --\nimport pkg\n-- pkg.py --", "python3 -m unittest discover -s tests", "tests/ tests/test_a.py pkg.py"},
		"whole projects":    {"-- p/go.mod --\n-- p/a/b.go --\n-- c --", "cd p && go run ./a", "p/"},
		"patterns":          {"-- d/a.csv --\n-- d/b.csv --\n-- d/c.txt --\n-- d/.h.csv --\n-- e/a --\n-- x[1] --", "cat d/*.csv | wc -l; grep '*' \"x*\" $unknown $unknown/a", "d/a.csv d/b.csv"},
		"unknown variables": {"-- d/a.csv --\n-- d/b.txt --\n-- a.cfg --\n-- e/a --", "read i; cat d/$i.csv \"$i.cfg\" < e/$i > d/$i.txt", "a.cfg d/a.csv e/a"},
		"loops":             {"-- d/a.csv --\n-- d/b.csv --\n-- d/c.csv --\n-- e/1 --\n-- f/x --\n-- g/x --\n-- h/x --", "for i in a b; do cat d/$i.csv; done; for f in e/*; do wc $f; done; cat f/{x,y}; a=(g/*); echo h/*", "d/a.csv d/b.csv e/1 f/x g/x h/x"},
		"braces":            {"-- d/1.csv --\n-- d/2.csv --\n-- d/3.csv --\n-- e/777.csv --\n-- f/888.csv --", "cat e/{1..1000}.csv; for i in {1..2}; do cat d/$i.csv; done; for i in {1..1000}; do cat f/$i.csv; done; echo {1..1000000000}{1..1000000000}", "d/1.csv d/2.csv e/777.csv f/888.csv"},
		"directories":       {"-- a/x --\n-- b/x --\n-- c/x --\n-- d/x --\n-- e/x --\n-- out/x --\n-- runs/x --", "ls a; grep -r x b; tar cf - c; (cd d && find); python3 t.py --root e out runs", "a/ b/ c/ d/ e/"},
		"what is written":   {"-- a --\n-- d/a --\n-- d/b --\n-- o/x --\n-- p/x --", "for i in a b; do cp $i d/$i; mv $i -t p; sort -o d/$i $i; tar -C o -xf x; done", "a"},
		"lists of paths":    {"-- t.py --\nimport a, b, c\n-- s/a.py --\n-- s/b.py --\n-- l/c.py --", "export PYTHONPATH=$PWD/s:$PYTHONPATH\nPYTHONPATH=\"l${PYTHONPATH:+:$PYTHONPATH}\" python t.py", "l/c.py s/a.py s/b.py"},
		"PATH":              {"-- bin/tool --\n#!/bin/sh\n. ./x.sh\n-- x.sh --", "chmod +x bin/tool; PATH=$PWD/bin:$PATH; tool", "bin/tool x.sh"},
		"not closed":        {"-- a.py --", "echo 'x; python a.py", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := writeTree(t, c.files)
			f := NewFinder(Options{Dirs: []string{dir}, Base: dir})
			f.Script(c.run)
			if diff := cmp.Diff(strings.Fields(c.want), found(f), cmp.Transformer("set", func(s []string) map[string]bool {
				m := map[string]bool{}
				for _, x := range s {
					m[x] = true
				}
				return m
			})); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}

// BenchmarkTables: a module that is one long table takes as long as its length.
func BenchmarkTables(b *testing.B) {
	src := []byte("x = {" + strings.Repeat("'a': b, c: d[1:2],\n", 50_000) + "}\n")
	b.SetBytes(int64(len(src)))
	for b.Loop() {
		parsePython("t.py", src)
	}
}

// TestPlaces: directories that programs put something in are there, as by hand; those that
// they make are not.
func TestPlaces(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ files, run, want string }{
		"Python": {"-- t.py --\nimport sys\nopen('out/a.txt', 'w')\nopen(f'logs/{sys.argv[1]}.log', 'w')\nROOT = 'res'\nopen(ROOT + '/x' + y, 'w')\n-- out/ --\n-- logs/old.log --\n-- res/ --\n-- no/ --", "python3 t.py", "logs out res"},
		"made by the program": {
			"-- t.py --\nimport os, shutil\nfrom pathlib import Path\nos.mkdir('a')\nopen('a/b/x', 'w')\nPath('c').mkdir()\nos.makedirs('d', exist_ok=True)\nif not os.path.isdir('e'): get('e')\nshutil.copytree('x', 'f')\n-- a/b/ --\n-- c/ --\n-- d/ --\n-- e/ --\n-- f/ --",
			"python3 t.py", "d",
		},
		"shell":     {"-- out/ --\n-- logs/ --\n-- more/ --\n-- made/ --\n-- kept/ --\n-- asked/ --", "echo > out/x; echo >> logs/$i.log; tool --log more/{s}.txt; mkdir made; mkdir -p kept; [ -d asked ] || get asked", "kept logs more out"},
		"arguments": {"-- out/ --\n-- dir/x/ --\n-- .git/x --", "tool --out out -o=dir/x/a.txt .git", "dir/x out"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := writeTree(t, c.files)
			f := NewFinder(Options{Dirs: []string{dir}, Base: dir})
			f.Script(c.run)
			got := []string{}
			for _, x := range f.Log.Files() {
				if x.Empty {
					got = append(got, f.displayName(x.Path))
				}
			}
			if diff := cmp.Diff(strings.Fields(c.want), got); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}
