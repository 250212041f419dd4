// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/image/imagetest"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// appImage is on the loopback interface, so that a test that misses the loaded image asks no real registry.
const appImage = "localhost:1/app"

func testImage(name string) *volleyv1.Image {
	digest := imagetest.Tar().Digest()
	return &volleyv1.Image{Name: name, Digest: digest, Variants: []*volleyv1.ImageVariant{{
		Platform: "linux/amd64", Layers: []*volleyv1.ImageLayer{{Digest: digest}},
		Entrypoint: []string{"python3"}, Cmd: []string{"main.py", "{index}"}, User: "app:staff", Directory: "/app/",
	}}}
}

func withImages(o Options, images ...*volleyv1.Image) Options {
	o.LoadedImages = func(context.Context) ([]*volleyv1.Image, error) { return images, nil }
	return o
}

func TestImageKeys(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		job  string
		o    Options
		want string // command and container, without the image
	}{
		{job: "image: APP\ncommand: [a]", want: `command: "a" container {}`},
		{job: "image: APP\narray: 2", want: `command: ["python3", "main.py", "{{index}}"] container {directory: "/app"}`},
		{job: "image: APP\nmultiNode: {nodes: 2}", want: `command: ["python3", "main.py", "{{index}}"] container {directory: "/app"}`},
		{job: "image: APP\nmap: {over: rows.txt}", want: `command: ["python3", "main.py", "{{index}}"] container {directory: "/app"}`},
		{job: "image: {name: APP, entrypoint: [], directory: /x/}", want: `command: ["main.py", "{{index}}"] container {directory: "/x"}`},
		{job: "image: {name: APP, entrypoint: [b]}", want: `command: "b" container {directory: "/app"}`},
		{
			job:  "image: {name: APP, entrypoint: true, user: image, directory: image, readOnly: true, sharedMemory: 1KiB, login: submitter}\ncommand: [./a]",
			want: `command: "./a" container {entrypoint: "python3" user: "app" directory: "/app" read_only: true shared_memory_bytes: 1024}`,
		},
		{
			job:  "image: {name: APP, user: 1:2, mounts: ['.:/a/', 'rows.txt:/a/b:ro', {target: /m, size: 1KiB}]}\ncommand: [a]",
			want: `command: "a" container {user: "1:2" mounts: [{source: "DIR" target: "/a"}, {source: "DIR/rows.txt" target: "/a/b" read_only: true}, {target: "/m" size_bytes: 1024}]}`,
		},
		{
			job: "command: [a]", o: Options{Image: appImage, Set: []string{"image.user=root"}, Mounts: []string{"/only/on/nodes:/d"}, Remote: true},
			want: `command: "a" container {user: "root" mounts {source: "/only/on/nodes" target: "/d"}}`,
		},
		{job: "image: {name: localhost:1/other, user: root}\ncommand: [a]", o: Options{Image: appImage}, want: `command: "a" container {user: "root"}`},
	} {
		dir := tree(t, map[string]string{"rows.txt": "a\n"})
		l := loadIn(t, dir, strings.ReplaceAll(c.job, "APP", appImage), withImages(c.o, testImage(appImage+":latest")))
		l.Close()
		want := &volleyv1.JobSpec{}
		if err := prototext.Unmarshal([]byte(strings.ReplaceAll(c.want, "DIR", dir)), want); err != nil {
			t.Fatal(err)
		}
		want.Container.Image = testImage(appImage)
		got := &volleyv1.JobSpec{Command: l.Spec.Command, Container: l.Spec.Container, Secrets: l.Spec.Secrets}
		if diff := cmp.Diff(want, got, protocmp.Transform()); diff != "" {
			t.Errorf("%s: (-want +got)\n%s", c.job, diff)
		}
	}
}

func TestImageRefused(t *testing.T) {
	t.Parallel()
	mixed, bare := testImage(appImage+":mixed"), testImage(appImage+":bare")
	mixed.Variants = append(mixed.Variants, &volleyv1.ImageVariant{Platform: "linux/arm64"})
	bare.Variants[0].Entrypoint, bare.Variants[0].Cmd = nil, nil
	for job, want := range map[string]string{
		"image: ''":                                                         "image is empty",
		"image: 'APP:{index}'":                                              "contains a placeholder",
		"image: {user: root}":                                               "image has no name",
		"image: APP:bare":                                                   "has no CMD",
		"image: APP:mixed":                                                  `ENTRYPOINT is "python3" for linux/amd64, and "" for linux/arm64`,
		"image: ./":                                                         "contains the job's own directory",
		"image: {name: APP, entrypoint: sh}":                                "must be a list of words",
		"image: {name: APP, user: 'a b'}":                                   "must be a name, UID or UID:GID",
		"image: {name: APP, directory: app}":                                "must be an absolute path",
		"image: {name: APP, shm_size: 1g}":                                  "sharedMemory",
		"image: {name: APP, mounts: [/a]}":                                  "has no target",
		"image: {name: APP, mounts: ['.:a']}":                               "must be an absolute path",
		"image: {name: APP, mounts: ['.:/a:z']}":                            `unknown option "z"`,
		"image: {name: APP, mounts: ['.:/']}":                               "hide the whole image",
		"image: {name: APP, mounts: ['.:/a/b', '.:/a']}":                    "would hide the earlier mount",
		"image: {name: APP, mounts: ['volume:/a']}":                         "no named volumes",
		"image: {name: APP, mounts: ['$PWD:/a']}":                           "variables are not replaced",
		"image: {name: APP, mounts: [{source: ., target: /a, size: 1GB}]}":  "a size is for a directory in memory",
		"image: APP\nmultiNode: {nodes: 2, groups: [{nodes: '0', run: a}]}": "node 1 has neither command nor run",
	} {
		dir := tree(t, map[string]string{"job.yaml": strings.ReplaceAll(job, "APP", appImage)})
		loadErrors(t, filepath.Join(dir, "job.yaml"), withImages(Options{}, testImage(appImage), mixed, bare), want)
	}
	loadErrors(t, filepath.Join(tree(t, map[string]string{"job.yaml": "run: a"}), "job.yaml"), Options{Mounts: []string{"/a:/a"}}, "a mount needs an image")
}

func TestInputsWithImage(t *testing.T) {
	t.Parallel()
	top := tree(t, map[string]string{
		"p/main.py": "import lib", "p/lib.py": "", "p/wrap*": "", "p/.venv/pyvenv.cfg": "", "p/.venv/bin/python*": "",
		"home/x.csv": "", "data/y.csv": "",
	})
	getenv := func(name string) (string, bool) {
		return map[string]string{"HOME": top + "/home", "PATH": top + "/p/.venv/bin"}[name], true
	}
	for _, c := range []struct{ keys, rest, want, warning string }{
		{rest: "command: [python, main.py]", want: "lib.py main.py"},
		{rest: "run: a\ninputs: [.]", want: "lib.py main.py wrap"},
		{rest: "command: [.venv/bin/python, lib.py]", want: "lib.py", warning: "do not get the environment .venv"},
		{rest: "command: [.venv/bin/python]\ninputs: [.venv]", want: ".venv .venv/bin"},
		{rest: "command: [cat, TOP/home/x.csv]", want: "TOP/home/x.csv"},
		{keys: "mounts: ['../data:/in']", rest: "run: cat /in/y.csv /input/y.csv", want: "TOP/data/y.csv"},
		{keys: "entrypoint: image", rest: "command: [main.py]", want: "lib.py main.py"},
		{keys: "entrypoint: [./wrap]", rest: "command: [a]", want: "wrap"},
		{keys: "directory: /app", rest: "command: [python, main.py]"},
		{keys: "mounts: ['.:/app']", want: "TOP/p/lib.py TOP/p/main.py"},
	} {
		job := "image: {name: " + appImage + ", " + c.keys + "}\n" + strings.ReplaceAll(c.rest, "TOP", top)
		l := loadIn(t, top+"/p", job, withImages(Options{Getenv: getenv}, testImage(appImage)))
		if diff := cmp.Diff(strings.Fields(strings.ReplaceAll(c.want, "TOP", top[1:])), names(l)); diff != "" {
			t.Errorf("%s: (-want +got)\n%s", job, diff)
		}
		if got := l.Warnings; (len(got) == 0) != (c.warning == "") || (len(got) > 0 && !strings.Contains(got[0].Text, c.warning)) {
			t.Errorf("%s: warnings %v, want %q", job, got, c.warning)
		}
	}
	project := &projectDir{o: Options{Getenv: getenv}}
	if project.isUsersOwn("/bin/sh") {
		t.Error("a file of root counts as the user's")
	}
}

func TestVariablesOfImage(t *testing.T) {
	t.Parallel()
	img := testImage(appImage)
	img.Variants[0].Env = []string{"PATH=/bin"}
	for rest, want := range map[string]string{
		`env: {PATH: "/opt/bin:$PATH"}`:                                      `write PATH: "/opt/bin:/bin"`,
		`env: {LIBS: "/opt:${LIBS}"}`:                                        "write the whole value",
		`env: {A: "$PATHS $1", B: 2}`:                                        "",
		`multiNode: {nodes: 2, groups: [{nodes: "0", env: {A: "${PATH}"}}]}`: `write A: "/bin"`,
	} {
		got := loadIn(t, tree(t, nil), "image: "+appImage+"\ncommand: [a]\n"+rest, withImages(Options{}, img)).Warnings
		if (len(got) == 0) != (want == "") || (len(got) > 0 && !strings.Contains(got[0].Remedy, want)) {
			t.Errorf("%s: warnings %v, want %q", rest, got, want)
		}
	}
}

func TestHintsOfImage(t *testing.T) {
	t.Parallel()
	const entrypoint = "`entrypoint: image`"
	for _, c := range []struct{ keys, rest, output, want string }{
		{rest: "command: [a]", output: `command "a" not found in the image, where PATH is "/bin"`, want: entrypoint},
		{rest: "run: a", output: "/bin/sh: 1: a: not found\n", want: entrypoint},
		{rest: "run: a", output: "No module named 'm'", want: entrypoint},
		{rest: "run: a", output: "key not found in table"},
		{keys: "entrypoint: image", rest: "run: a", output: "bash: a: command not found"},
		{output: "bash: a: command not found"},
		{keys: "readOnly: true", rest: "run: a", output: "No module named 'm'", want: "HOME is /tmp"},
	} {
		l := loadIn(t, tree(t, nil), "image: {name: "+appImage+", "+c.keys+"}\n"+c.rest, withImages(Options{}, testImage(appImage)))
		if got := FailureHint(l.Spec, c.output, func(string) bool { return false }); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestInputsThroughMounts(t *testing.T) {
	t.Parallel()
	top := tree(t, map[string]string{"p/aligned/r0": "", "p/data/a.txt": "", "p/main.py": "", "far/b.txt": ""})
	for _, c := range []struct{ keys, rest, want, watched string }{
		{keys: "mounts: ['./aligned:/out']", rest: "run: mktemp -p /out r.XXXXXX"},
		{keys: "mounts: ['./aligned:/out']", rest: "command: [tool, /out, to=/out]"},
		{keys: "mounts: ['./aligned:/out']", rest: "run: cd /out && ls"},
		{keys: "mounts: ['./aligned:TOP/p/aligned']", rest: "run: ls TOP/p/aligned"},
		{keys: "mounts: ['.:/p']", rest: "run: ls /p/aligned /p/data data", want: "data/a.txt"},
		{keys: "mounts: ['./aligned:/in:ro']", rest: "run: ls /in", want: "aligned/r0"},
		{keys: "mounts: ['./data:/d']", rest: "command: [tool, --input, /d]", watched: "data"},
		{keys: "mounts: ['./data:/d']", rest: "command: [tool, --input, /d]\nworkdir: .", watched: "data"},
		{keys: "mounts: ['./data:/d']", rest: "run: cat /d/a.txt", want: "data/a.txt"},

		{keys: "mounts: ['./data:/d:ro']", rest: "command: [dd, if=/d/a.txt]", want: "data/a.txt"},
		{keys: "mounts: ['./data:/d:ro']", rest: "command: [python, main.py, +data.file=/d/a.txt]", want: "data/a.txt main.py"},
		{keys: "mounts: ['../far:/d:ro']", rest: "run: dd if=/d/b.txt", want: "TOP/far/b.txt"},
		{keys: "mounts: ['../far/b.txt:/b:ro']", rest: "command: [tool, --set=x=/b]", want: "TOP/far/b.txt"},
		{keys: "mounts: ['./data:/d:ro'], directory: /app", rest: "command: [dd, if=/d/a.txt]", want: "TOP/p/data/a.txt"},
		{keys: "mounts: ['./data:/d']", rest: "run: dd of=/d/a.txt; tool output=/d/a.txt"},
	} {
		job := strings.ReplaceAll("image: {name: "+appImage+", "+c.keys+"}\n"+c.rest, "TOP", top)
		l := loadIn(t, top+"/p", job, withImages(Options{}, testImage(appImage)))
		files := slices.DeleteFunc(l.Spec.Inputs, sharding.IsEmptyDir) // they are no part of the identity
		var got []string
		for _, in := range files {
			got = append(got, in.Path)
		}
		if want := strings.ReplaceAll(c.want, "TOP", top[1:]); strings.Join(got, " ") != want {
			t.Errorf("%s: inputs %q, want %q", job, got, want)
		}
		if len(l.Warnings) > 0 || c.watched != "" && (len(l.Watched) != 1 || l.Watched[0].Name != c.watched) {
			t.Errorf("%s: warnings %v, watched %v, want %q", job, l.Warnings, l.Watched, c.watched)
		}
	}
}

func TestLocalImageIsNoInput(t *testing.T) {
	t.Parallel()
	saved := imagetest.Tar(imagetest.DockerSave(imagetest.Tag("app:1", imagetest.Image{Layers: []imagetest.Layer{imagetest.Tar(imagetest.File("a", ""))}}))...)
	for name, files := range map[string]map[string]string{
		"./root":        {"x": "", "root/bin/sh*": ""},
		"app.tar":       {"x": "", "app.tar": string(saved)},
		"app.tar:app:1": {"x": "", "app.tar": string(saved)},
	} {
		for _, rest := range []string{"run: a\ninputs: [.]", "run: ls .\nworkdir: .\ninputs: [x]"} {
			l := loadIn(t, tree(t, files), "image: "+name+"\n"+rest, Options{})
			if img := l.Spec.Container.Image; l.LocalImage == nil || img.Name != name || img.Repository != "" || !cmp.Equal(names(l), []string{"x"}) {
				t.Errorf("%s, %s: image %v, inputs %q", name, rest, img, names(l))
			}
			l.Close()
		}
	}
}

func TestHintOfImageDirectory(t *testing.T) {
	t.Parallel()
	const want = "WORKDIR, /app/, write `directory: image`"
	dir := tree(t, map[string]string{"job.yaml": "image: " + appImage + "\ncommand: [./tool.sh]"})
	loadErrors(t, filepath.Join(dir, "job.yaml"), withImages(Options{}, testImage(appImage)), want)
	spec := &volleyv1.JobSpec{SubmitDir: dir, Run: "sh tool.sh; ./a; b.sh", Container: &volleyv1.Container{Image: testImage(appImage)}}
	for output, hinted := range map[string]bool{
		"sh: can't open 'tool.sh': No such file or directory": true,
		"/bin/sh: ./a: not found":                             true,
		"/bin/sh: b.sh: not found":                            false,
		"cat: mytool.sh: No such file or directory":           false,
	} {
		if got := FailureHint(spec, output, func(string) bool { return false }); strings.Contains(got, want) != hinted {
			t.Errorf("%s: %q", output, got)
		}
	}
}

func TestImageOfRegistry(t *testing.T) {
	registry := imagetest.NewRegistry(t)
	name := registry.Push("app:1", imagetest.Image{Layers: []imagetest.Layer{imagetest.Tar(imagetest.File("a", ""))}})
	registry.RequireLogin("me", "secret")
	t.Setenv("DOCKER_CONFIG", registry.DockerConfig("me", "secret"))
	dir, o := t.TempDir(), Options{CacheDir: t.TempDir()}
	first := loadIn(t, dir, "image: {name: "+name+", login: submitter}\nrun: a", o)
	if s := first.Spec.Secrets; len(s) != 1 || s[0].Name != imagespec.LoginSecret || s[0].Value == "" {
		t.Errorf("%d secrets, want the login", len(s))
	}

	registry.SetFault(imagetest.Status(http.StatusNotFound))
	loadErrors(t, filepath.Join(dir, "job.yaml"), o, "has no tag 1")

	registry.SetFault(imagetest.Status(http.StatusServiceUnavailable))
	again := loadIn(t, dir, "image: "+name+"\nrun: a", o)
	if diff := cmp.Diff(first.Spec.Container, again.Spec.Container, protocmp.Transform()); diff != "" || len(again.Warnings) != 1 || !strings.Contains(again.Warnings[0].Text, "HTTP 503") {
		t.Errorf("without the registry: warnings %v\n%s", again.Warnings, diff)
	}
	findingtest.WantKind(t, finding.RegistryUnreachable, again.Warnings...)
	if img, _ := newLastImage(o.CacheDir, t.TempDir(), canonicalName(name)).read(); img != nil {
		t.Error("another directory has a last image")
	}
}

func TestFailureHintWithImage(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"conf.yaml": "", ".venv/pyvenv.cfg": "", ".venv/bin/python*": "", ".venv/lib/python3.12/site-packages/torch/a": ""})
	data := t.TempDir()
	spec := &volleyv1.JobSpec{SubmitDir: dir, Container: &volleyv1.Container{Image: testImage(appImage)}}
	for output, want := range map[string]string{
		"No module named 'torch'":                    "finds no module torch",
		"cat: conf.yaml: No such file":               "inputs: [conf.yaml]",
		"cat: /in-the-image/conf.yaml: No such file": "",
		"/bin/sh: not found":                         "",
		"libx.so: cannot open shared object file":    "",
		"ls: " + data + ": No such file":             "add " + data + ":" + data + ":ro",
	} {
		got := FailureHint(spec, output, func(name string) bool { return strings.HasSuffix(name, "PATH") })
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q, want %q", output, got, want)
		}
	}
}

func TestScriptsOfImageUseVariablesOfJob(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		script, env, want string
		warnings          int
	}{
		{"export C=${S:-/tmp}/c", "S: /fast", "C=/fast/c", 0},
		{"C=$S/c${S:+!}", "S: /fast", "C=/fast/c!", 0},
		{"S=${S:-/tmp}\nC=$S/c", "S: /fast", "C=/fast/c", 0},
		{"S=${S:-/tmp}\nC=$S/c", "", "C=/tmp/c", 0},
		{"S=${S:-/tmp}\nC=$S/c", "S: '/{index}'", "C=/tmp/c", 1},
		{"C=${HOME:-/tmp}/c", "", "C=/tmp/c", 1},
		{"C=${HOME:-/tmp}/c\nD=$C", "C: /c", "D=/c", 0},
	} {
		dir := tree(t, map[string]string{"root/bin/sh*": "", "root/.singularity.d/env/90-environment.sh": c.script})
		l := loadIn(t, dir, "image: ./root\narray: 2\ncommand: [a, '{index}']\nenv: {"+c.env+"}", Options{})
		l.Close()
		if env := l.Spec.Container.Image.Variants[0].Env; !slices.Contains(env, c.want) || len(l.Warnings) != c.warnings {
			t.Errorf("%+v: %q, warnings %v", c, env, l.Warnings)
		}
	}
}

func TestOwnPathsAreShown(t *testing.T) {
	t.Parallel()
	files := map[string]string{"p/x": "", "a/1.txt": "", "b/1.txt": "", "links/x": "", "top.txt": ""}
	folders := "dir\n"
	for i := range sharding.MaxMounts + 1 {
		files[fmt.Sprintf("many/%d/x", i)] = ""
		folders += fmt.Sprintf("TOP/many/%d\n", i)
	}
	top := tree(t, files)
	inTop := strings.NewReplacer("TOP", top, "APP", appImage).Replace
	imagetest.WriteDir(t, top, imagetest.Symlink("links/l", "../b/1.txt"), imagetest.File("p/folders.csv", inTop(folders)),
		imagetest.File("p/long.csv", inTop("scan\n"+strings.Repeat("TOP/a/1.txt\n", maxRecordsChecked)+"TOP/b/1.txt\n")),
		imagetest.File("p/main.py", inTop("import os\nos.listdir('TOP/a')\n")))
	o := withImages(Options{Getenv: func(name string) (string, bool) { return top, name == "HOME" }}, testImage(appImage))
	for _, c := range []struct{ keys, rest, want string }{
		{rest: "command: [tool, TOP/a/, --from=TOP/b]", want: "TOP/a TOP/b"},
		{keys: "directory: /app", rest: "run: tool\nenv: {DATA: TOP/a}\nreuse: false", want: "TOP/a"},
		{rest: "run: cat TOP/a/{index}.txt TOP/b/*.txt TOP/*.txt\narray: 2", want: "TOP/a TOP/b TOP/top.txt"},
		{rest: "command: [python, main.py]", want: "TOP/a"},
		{rest: "run: ls TOP/links", want: "TOP/b TOP/links"},
		{rest: "command: [tool]\nmap: {over: long.csv, serve: lines}", want: "TOP/a TOP/b"},
		{rest: "run: ls {dir}\nmap: {over: folders.csv}", want: "TOP/many"},
		{rest: "run: ls TOP /usr/lib /tmp ~/a > TOP/b/out"},
		{keys: "mounts: ['../a:/in', {target: TOP/b/new}]", rest: "run: ls /in TOP/b"},
	} {
		l := loadIn(t, top+"/p", inTop("image: {name: APP, "+c.keys+"}\n"+c.rest), o)
		l.Close()
		if got := strings.Join(l.Spec.Container.ShownPaths, " "); got != inTop(c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
	spec := &volleyv1.JobSpec{Container: &volleyv1.Container{ShownPaths: []string{top + "/a"}}}
	for output, want := range map[string]string{
		"cat: TOP/b/1.txt: No such file":                 "add TOP/b:TOP/b:ro to",
		"cannot create TOP/b/new: Directory nonexistent": "add TOP/b:TOP/b to",
		"Read-only file system: 'TOP/a/sub/new'":         "add TOP/a:TOP/a to",
		"cat: TOP/a/typo: No such file":                  "",
	} {
		if got := missingMountHint(spec, inTop(output)); !strings.Contains(got, inTop(want)) || want == "" && got != "" {
			t.Errorf("%s: %q", output, got)
		}
	}
}
