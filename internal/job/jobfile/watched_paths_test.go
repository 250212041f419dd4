// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// TestNamedPathsAreWatched: want are the watched paths that exist, with > if they may be written, and the
// tasks that name them.
func TestNamedPathsAreWatched(t *testing.T) {
	t.Parallel()
	const withConfig = "command: [tool, c.yaml]"
	for _, tt := range []struct{ job, file, text, want string }{
		{job: "command: [tool, TOP/a, --out, TOP/b]", want: "a >b"},
		{job: "command: [tool, data.root=TOP/a, '--x=TOP/my data']", want: "a my data"},
		{job: "command: [tool, 'TOP/a,TOP/b']", want: "a b"},
		{job: "command: [tool, /tmp, /usr/share, /, 'https://example.comTOP/a']"},
		{job: "run: tool ~/a \"$VOLLEY_SUBMIT_DIR/../b\" >> TOP/c/f", want: "a b"},
		{job: "run: tool > out.txt; tool TOP/a", want: "a"},
		{job: "run: tool $ROOT/a\nenv: {ROOT: TOP/c, OUT_DIR: TOP/b, PYTHONPATH: TOP/a}", want: ">b c"},
		{job: "run: tool TOP/{x}\nsweep: {params: {x: [a, b, z], n: [1, 2]}}", want: "a[0 2] b[2 2]"},
		{job: "run: tool\nsweep: {params: {data: [TOP/a, TOP/b]}}", want: "a[0 1] b[1 1]"},
		{job: "run: tool TOP/a/{index}\narray: 1000000", want: "a/*"},
		{job: "run: tool TOP/a\nmap: {over: TOP/a/*}"},
		{job: "run: tool TOP/a TOP/b\nreuse: {ignore: [../a], watch: [../c]}", want: "b c"},
		{job: "run: tool TOP/a\nreuse: false"},
		{job: withConfig, file: "c.yaml", text: "root: TOP/my data  # here\n# old: TOP/b\nout_dir: TOP/c\nsets:\n  - TOP/a\n", want: "a >c my data"},
		{job: "command: [tool, c.json]", file: "c.json", text: `{"a": ["TOP/a"], "db": "sqlite:///TOP/b"}`, want: "a b"},
		{job: "command: [tool, c.toml]", file: "c.toml", text: "\ufeff[x]\r\npath = 'TOP/a'\r\nglob = \"TOP/b/*\"\r\n", want: "a b/*"},
		{job: "command: [tool, c.ini]", file: "c.ini", text: "[x]\npath=TOP/a\n", want: "a"},
		{job: withConfig + "\nworkdir: .", file: "c.yaml", text: "model: ../a\n", want: "a"},
		{job: python, file: "t.py", text: "load(f'TOP/a/{name}')\nx = root + 'TOP/b'\nOUT = Path('TOP/c')\n", want: "a/* >c"},
		{job: python, file: "t.py", text: "join(expanduser('~'), 'a')\nos.environ[\"HOME\"] + \"/b\"\nf\"{os.getenv('HOME')}/c\"\n", want: "a b c"},
		{job: withConfig, file: "c.yaml", text: "root: ${oc.env:HOME}/a\n", want: "a"},
		{job: python, file: "t.py", text: "import dotenv\ndotenv.load_dotenv()\n", want: "c"},
		{job: "command: [tool, TOP/set.yaml]", want: "b"},
		{job: "command: [tool, -ITOP/a, '@TOP/b', -x, TOP/genome]", want: "a b genome"},
		{job: "command: [Rscript, t.R]", file: "t.R", text: "list.files(\"TOP/a\")\n", want: "a"},
	} {
		c := watchCase{files: files{"a/f": "1", "b/f": "1", "c/f": "1", "my data/f": "1", "genome.1.bt2": "1", "set.yaml": "train: b", "p/.env": "DATA=TOP/c"}, job: tt.job}
		if tt.file != "" {
			c.files["p/"+tt.file] = tt.text
		}
		top, load := c.make(t)
		l := load()
		var got []string
		for _, w := range l.Spec.GetProvenance().GetWatched() {
			name, outside := strings.CutPrefix(w.GetPath(), top+"/")
			if len(w.GetDigest()) == 0 || !filepath.IsAbs(w.GetPath()) || outside && w.FileSize != nil {
				continue
			}
			if w.GetMayWrite() {
				name = ">" + name
			}
			got = append(got, name+strings.TrimPrefix(fmt.Sprint(w.GetTasks()), "[]"))
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s\n%s\nwatches %q, want %q", tt.job, tt.text, got, tt.want)
		}
	}
}

func TestFolderPastTheBoundIsNamed(t *testing.T) {
	t.Parallel()
	data := tree(t, files{"a": "", "b": "", "c": ""})
	l := loadIn(t, tree(t, nil), "command: [tool, "+data+"]", Options{WatchedEntries: 2})
	if len(l.Warnings) != 1 || !strings.HasPrefix(l.Warnings[0].Text, data+", named by the command, has more than 2 files") {
		t.Errorf("warnings %v", l.Warnings)
	}
}
