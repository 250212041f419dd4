// SPDX-License-Identifier: Apache-2.0

package project

import (
	"os"
	"path/filepath"
	"testing"
)

// FuzzPrograms: whatever a program says, looking through it ends, and what lies
// outside of the project is marked so.
func FuzzPrograms(f *testing.F) {
	for _, s := range []string{
		"import a.b\nfrom . import (c,\n d)\nfrom .. import *\n", "x = f'{a[\"b\"]!r}{{}}' \"\\", "def f(a=Path(__file__).parents[2] / 'x'):\n\topen(a, mode='w')\n",
		"a = a + b or (a / b)\nopen(a)\n", "sys.path.insert(0, os.path.join('..', '..'))\nimport a", "'''\\", "importlib.import_module(f'{x}.{y}')", "\xff\xfe", "(HERE / 'x').read_text()\n",
		". $(cd \"$(dirname \"$0\")\" && pwd)/a; python - <<E\nimport a\nE\n", "use lib 'x'; use A::B;", "a: b\n\tpython $$x\ninclude a",
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, src []byte) {
		dir := t.TempDir()
		for _, name := range []string{"t.py", "t.sh", "t.R", "t.pl", "t.mjs", "Makefile", "a.py"} {
			if err := os.WriteFile(filepath.Join(dir, name), src, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		find := NewFinder(Options{Dirs: []string{dir}, Base: dir})
		for _, words := range [][]string{{"python3", "t.py"}, {"sh", "t.sh"}, {"Rscript", "t.R"}, {"perl", "t.pl"}, {"node", "t.mjs"}, {"make"}, {"python3", "-c", string(src)}} {
			find.Command(words)
		}
		for _, x := range find.Log.Files() {
			if find.inside(x.Path) == x.Outside {
				t.Errorf("found %+v", x)
			}
		}
	})
}
