// SPDX-License-Identifier: Apache-2.0

package pyenv

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/testing/wheeltest"
)

type files = map[string]string

func writeTree(t *testing.T, trees ...files) string {
	dir := t.TempDir()
	for _, tree := range trees {
		for name, content := range tree {
			path := filepath.Join(dir, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	return dir
}

func wantList(t *testing.T, what string, got []string, want string) {
	t.Helper()
	if strings.Join(got, "|") != want {
		t.Errorf("%s: got %q, want %q", what, strings.Join(got, "|"), want)
	}
}

func sentNames(d *Describer) (names []string) {
	for _, file := range d.recipe.GetFiles() {
		if !strings.Contains(file.GetPath(), ".dist-info") {
			names = append(names, file.GetPath())
		}
	}
	slices.Sort(names)
	return names
}

func TestReadFile(t *testing.T) {
	t.Parallel()
	others := files{
		"more/base.txt": "-r ../r.txt\nb>=2", "pins.txt": "c<3", "wheels/a.whl": "", "wheels/notes.csv": "", "torch/x.py": "",
		"lib/setup.py": "", "lib/net/__init__.py": "", "lib/net/model.py": "", "lib/.env": "", "lib/runs/1.ckpt": "",
		"lib/net/conf/model/a.yaml": "", "lib/net/runs/1/a.ckpt": "", "lib/runs/1.yaml": "",
	}
	for name, c := range map[string]struct{ file, text, requirements, constraints, conda, sent, err string }{
		"Windows":          {file: "r.txt", text: "\ufeffa==1 # why\r\n\r\n# all\r\nb \\\r\n--hash=sha256:0\r\n", requirements: "a==1|b  --hash=sha256:0"},
		"UTF-16":           {file: "R.TXT", text: "\xff\xfea\x00\r\x00\n\x00b\x00", requirements: "a|b"},
		"includes":         {file: "r.txt", text: "-rmore/base.txt\n--constraint=pins.txt", requirements: "b>=2", constraints: "c<3"},
		"name of a folder": {file: "r.txt", text: "torch; os_name == 'posix'\n-f /only/on/nodes", requirements: "torch; os_name == 'posix'|-f /only/on/nodes"},
		"wheels":           {file: "r.txt", text: "-f wheels\nwheels/a.whl[x]", requirements: "-f file://${VOLLEY_FILES}/local/0/wheels|./local/1/a.whl[x]", sent: "local/0/wheels/a.whl|local/1/a.whl"},
		"package":          {file: "r.txt", text: "./lib", requirements: "./local/0", sent: "local/0/net/__init__.py|local/0/net/conf/model/a.yaml|local/0/net/model.py|local/0/setup.py"},
		"editable":         {file: "r.txt", text: "-e lib[gpu]", requirements: "-e ./local/0[gpu]", sent: "local/0/net/__init__.py|local/0/setup.py"},
		"password":         {file: "r.txt", text: "-i https://me:p@ss@index.invalid/simple", requirements: "-i https://${VOLLEY_PASSWORD_1}@index.invalid/simple"},
		"conda":            {file: "e.yml", text: "dependencies:\n- numpy=2\n- pip:\n  - -r pins.txt", requirements: "c<3", conda: "numpy=2|python"},
		"missing include":  {file: "r.txt", text: "-r gone.txt", err: "gone.txt"},
		"other YAML":       {file: "e.yml", text: "run: x", err: "no `dependencies`"},
		"other lock":       {file: "poetry.lock", err: "want a requirements.txt"},
		"lock alone":       {file: "uv.lock", err: "no pyproject.toml"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, d := writeTree(t, others, files{c.file: c.text}), NewDescriber(nil)
			if err := d.ReadFile(filepath.Join(dir, c.file), "3.12"); (err != nil) != (c.err != "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Fatalf("got %v, want %q", err, c.err)
			}
			d.Finish(Settings{}, dir)
			wantList(t, "requirements", d.recipe.Packages.Requirements, c.requirements)
			wantList(t, "constraints", d.recipe.Packages.Constraints, c.constraints)
			wantList(t, "conda", d.recipe.Packages.Conda, c.conda)
			wantList(t, "files", sentNames(d), c.sent)
		})
	}
}

func TestReadInstalled(t *testing.T) {
	t.Parallel()
	const site = "env/lib/python3.12/site-packages/"
	trees := []files{wheeltest.Files(site, "Kernel_Kit", "1", "appnope; platform_system == 'Darwin'", "fork"), wheeltest.Files("system/", "used", "2"), wheeltest.Files("system/", "unused", "2")}
	for name := range strings.FieldsSeq("appnope fork mine patched pip private setuptools") {
		trees = append(trees, wheeltest.Files(site, name, "1"))
	}
	dir := writeTree(t, append(trees, files{
		site + "patched.py": "edited", site + "byhand/a.py": "", site + "byhand/__pycache__/a.pyc": "", site + "_virtualenv.pth": "",
		site + "private-1.dist-info/direct_url.json": `{"url": "ssh://git@git.invalid/private", "vcs_info": {"vcs": "git", "commit_id": "abc"}}`,
		site + "mine-1.dist-info/direct_url.json":    `{"url": "file:///src/mine"}`,
		site + "fork-1.dist-info/direct_url.json":    `{"url": "https://git.invalid/fork", "vcs_info": {"vcs": "git", "commit_id": "abc"}}`,
	})...)
	d := NewDescriber(nil)
	if err := d.ReadInstalled(dir+"/env", Interpreter{Sites: []string{dir + "/" + site, dir + "/system"}}, map[string]bool{"used": true}); err != nil {
		t.Fatal(err)
	}
	wantList(t, "here", d.recipe.Packages.Requirements, "kernel-kit==1|appnope==1|fork @ git+https://git.invalid/fork@abc|used==2")
	wantList(t, "elsewhere", d.recipe.PortablePackages.Requirements, "kernel-kit==1|fork @ git+https://git.invalid/fork@abc|used==2")
	wantList(t, "constraints", d.recipe.PortablePackages.Constraints, "appnope==1|unused==2")
	wantList(t, "optional", d.recipe.Packages.Optional, "setuptools==1")
	wantList(t, "files", sentNames(d), "site/byhand/a.py|site/mine.py|site/patched.py|site/private.py")
}

func TestListCondaPackages(t *testing.T) {
	t.Parallel()
	list := listCondaPackages(writeTree(t, files{
		"conda-meta/history":     "+main::libgcc-14-h1\n# update specs: ['main::numpy>=2']\n",
		"conda-meta/libgcc.json": `{"name": "libgcc", "version": "14", "build": "h1", "url": "https://conda.invalid/main/linux-64/l.conda"}`,
		"conda-meta/numpy.json":  `{"name": "numpy", "version": "2.1", "build": "h2", "url": "https://conda.invalid/main/noarch/n.conda"}`,
	}))
	wantList(t, "exact", list.exact, "libgcc=14=h1|numpy=2.1=h2")
	wantList(t, "requested", list.requested, "numpy=2.1")
	wantList(t, "channels", list.channels, "https://conda.invalid/main")
}

func TestSettings(t *testing.T) {
	t.Parallel()
	home := writeTree(t, files{
		"pip.conf": "[install]\r\nindex_url: https://a.invalid/simple\r\n[global]\r\nindex-url = old\r\nproxy = here\r\nfind-links =\r\n  ~/wheels\r\n  /on/nodes\r\n[download]\r\nno-index = 1",
		"uv.toml":  "cache-dir = 'here'\n[[index]]\nname = 'lab'\nurl = 'https://b.invalid/'\n[[index]]\nurl = 'https://c.invalid/'\nexplicit = true",
		".netrc":   "machine a.invalid login me password one\nmachine mail.invalid login me password two", "wheels/a.whl": "",
	})
	s := Settings{}
	s.readPipConfig(home + "/pip.conf")
	s.readUvConfig(home + "/uv.toml")
	NewDescriber(files{"HOME": home}).Finish(s, home)
	const wheels = "file://${VOLLEY_FILES}/settings/PIP_FIND_LINKS0"
	if diff := cmp.Diff(Settings{
		"PIP_INDEX_URL": "https://a.invalid/simple", "UV_INDEX_URL": "https://a.invalid/simple",
		"PIP_EXTRA_INDEX_URL": "https://b.invalid/", "UV_INDEX": "lab=https://b.invalid/",
		"PIP_FIND_LINKS": wheels + " /on/nodes", "UV_FIND_LINKS": wheels + ",/on/nodes",
		"NETRC": "machine a.invalid login me password one\n",
	}, s.ForBothInstallers()); diff != "" {
		t.Error(diff)
	}
}

func TestPipTakesThePlainIndexOfUv(t *testing.T) {
	t.Parallel()
	s := Settings{"UV_INDEX": "lab=http://me:pw@a.invalid:3141/simple https://b.invalid", "PIP_INDEX_URL": "http://c.invalid"}
	wantList(t, "trusted", strings.Fields(s.ForBothInstallers()["PIP_TRUSTED_HOST"]), "a.invalid:3141")
}
