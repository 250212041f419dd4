// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// project lays out the inputs, whose content are their paths.
func project(t *testing.T, inputs ...*volleyv1.Input) *Project {
	t.Helper()
	s := openStore(t)
	files := make([]string, len(inputs))
	for i, in := range inputs {
		var err error
		if files[i], err = s.Fetch(t.Context(), in, give(in.GetPath())); err != nil {
			t.Fatal(err)
		}
	}
	p, err := NewProject(inputs, files, "")
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func file(path string, mode uint32) *volleyv1.Input { return input(path, path, mode) }

// tree lists what is in dir, with modes, content and where links lead.
func tree(t *testing.T, dir string) map[string]string {
	t.Helper()
	got := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		text := info.Mode().String()
		switch {
		case info.Mode()&fs.ModeSymlink != 0:
			to, err := os.Readlink(path)
			if err != nil {
				return err
			}
			text = "-> " + to
		case info.Mode().IsRegular():
			b, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			text += " " + string(b)
		}
		got[strings.TrimPrefix(path, dir+"/")] = text
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestProjectAsItLies(t *testing.T) {
	t.Parallel()
	data := filepath.Join(t.TempDir(), "data")
	must(t, os.WriteFile(data, nil, 0o600))
	p := project(
		t,
		file("pkg/sub/mod.py", 0o644), file("run.sh", 0o755), file("id_key", 0o600), file("read", 0o444), file("old", 0),
		file("shared/a", 0o666), file("shared/b", 0o666), &volleyv1.Input{Path: "shared", Directory: true, Mode: 0o777},
		&volleyv1.Input{Path: "out", Directory: true, Mode: 0o700},
		&volleyv1.Input{Path: "closed", Directory: true, Mode: 0o555}, file("closed/f", 0o644),
		&volleyv1.Input{Path: "pkg/latest", Link: "../run.sh"},
		&volleyv1.Input{Path: "data", External: data},
	)
	dir := t.TempDir()
	must(t, p.Put(dir))
	want := map[string]string{
		"closed": "dr-xr-xr-x", "closed/f": "-rw-r--r-- closed/f", "data": "-> " + data, "id_key": "-rw------- id_key", "old": "-rw-r--r-- old",
		"out": "drwx------", "pkg": "drwxr-xr-x", "pkg/latest": "-> ../run.sh", "pkg/sub": "drwxr-xr-x",
		"pkg/sub/mod.py": "-rw-r--r-- pkg/sub/mod.py", "read": "-r--r--r-- read", "run.sh": "-rwxr-xr-x run.sh",
		"shared": "drwxrwxrwx", "shared/a": "-rw-rw-rw- shared/a", "shared/b": "-rw-rw-rw- shared/b",
	}
	if diff := cmp.Diff(want, tree(t, dir)); diff != "" {
		t.Error(diff)
	}
	p.Strip(dir)
	if left := tree(t, dir); len(left) > 0 {
		t.Errorf("left although nothing was changed: %v", left)
	}
}

// TestStripLeavesWhatIsTheTasks: also what it has changed.
func TestStripLeavesWhatIsTheTasks(t *testing.T) {
	t.Parallel()
	inputs := []*volleyv1.Input{file("a", 0o644), file("d/b", 0o644), file("d/c", 0o644), file("e/f", 0o644), file("mode", 0o644)}
	p := project(t, inputs...)
	dir := t.TempDir()
	must(t, p.Put(dir))
	must(t, os.WriteFile(filepath.Join(dir, "d/b"), []byte("D/B"), 0o644)) // of the same size
	must(t, os.WriteFile(filepath.Join(dir, "d/new"), []byte("new"), 0o600))
	for _, compiled := range []string{"__pycache__", "d/__pycache__"} {
		must(t, os.Mkdir(filepath.Join(dir, compiled), 0o700))
		must(t, os.WriteFile(filepath.Join(dir, compiled, "m.pyc"), nil, 0o600))
	}
	must(t, os.Remove(filepath.Join(dir, "a")))
	must(t, os.Mkdir(filepath.Join(dir, "a"), 0o700))
	must(t, os.Chmod(filepath.Join(dir, "mode"), 0o600))
	// A later process knows the project by its content.
	later, err := NewProject(inputs, make([]string, len(inputs)), "")
	must(t, err)
	for i := range later.entries {
		later.entries[i].modified = time.Now()
	}
	later.Strip(dir)
	want := map[string]string{"a": "drwx------", "d": "drwxr-xr-x", "d/b": "-rw-r--r-- D/B", "d/new": "-rw------- new", "mode": "-rw------- mode"}
	if diff := cmp.Diff(want, tree(t, dir)); diff != "" {
		t.Error(diff)
	}
}

// TestFileTimes: make and `ls -t` see in a task which file is newer, also if the submitter's clock
// is ahead, and what the task writes is newest.
func TestFileTimes(t *testing.T) {
	t.Parallel()
	for _, ahead := range []time.Duration{-time.Hour, 0, time.Hour} {
		source, built := file("sim.c", 0o644), file("sim", 0o755)
		source.ModifiedMs = time.Now().Add(ahead).UnixMilli()
		built.ModifiedMs = source.GetModifiedMs() - 5
		dir := t.TempDir()
		must(t, project(t, source, built).Put(dir))
		must(t, os.WriteFile(filepath.Join(dir, "out"), nil, 0o600))
		modified := func(name string) int64 {
			info, err := os.Stat(filepath.Join(dir, name))
			must(t, err)
			return info.ModTime().UnixMilli()
		}
		if s, b, o := modified("sim.c"), modified("sim"), modified("out"); s-b != 5 || o <= s || ahead < 0 && s != source.GetModifiedMs() {
			t.Errorf("clock ahead by %s: source of %d has %d, its product %d, a new file %d", ahead, source.GetModifiedMs(), s, b, o)
		}
	}
}

func TestMoveBack(t *testing.T) {
	t.Parallel()
	const latest = 100_000
	for name, tt := range map[string]struct {
		times []int64
		want  map[int64]int64
	}{
		"all are old":               {[]int64{5, latest}, nil},
		"an edit moves no old file": {[]int64{5, 98_000, 100_700}, map[int64]int64{100_700: latest}},
		"close ones keep distance":  {[]int64{100_500, 5, 99_900, 100_500}, map[int64]int64{100_500: latest, 99_900: 99_400}},
		"a clock far ahead":         {[]int64{900_000, 500_000, 99_000, 5}, map[int64]int64{900_000: latest, 500_000: 99_000, 99_000: 98_000}},
	} {
		if diff := cmp.Diff(tt.want, moveBack(tt.times, latest)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// TestStripStaysInside: a task that puts a link to another task's directory in
// the place of one of its own does not have that one's inputs removed.
func TestStripStaysInside(t *testing.T) {
	t.Parallel()
	work := t.TempDir()
	mine, other := filepath.Join(work, "mine"), filepath.Join(work, "other")
	p := project(t, file("d/a", 0o644))
	for _, dir := range []string{mine, other} {
		must(t, os.Mkdir(dir, 0o755))
		must(t, p.Put(dir))
	}
	must(t, os.RemoveAll(filepath.Join(mine, "d")))
	must(t, os.Symlink("../other/d", filepath.Join(mine, "d")))
	p.Strip(mine)
	if _, err := os.Lstat(filepath.Join(other, "d/a")); err != nil {
		t.Errorf("the input of another task: %v", err)
	}
}

func TestProjectInExternalDirectory(t *testing.T) {
	t.Parallel()
	// A job that runs in place names files of its environment beside the environment.
	p, err := NewProject([]*volleyv1.Input{
		{Path: ".venv/bin/python", External: "/p/.venv/bin/python"}, {Path: ".venv", Directory: true, External: "/p/.venv"}, {Path: "a"},
	}, []string{"/p/.venv/bin/python", "/p/.venv", "/a"}, "")
	if err != nil || !p.Has(".venv") || !p.Has("a") || p.Has(".venv/bin/python") {
		t.Errorf("%v, %v: want .venv and a", p, err)
	}
}

func TestProjectsThatCannotBe(t *testing.T) {
	t.Parallel()
	for want, inputs := range map[string][]*volleyv1.Input{
		"there twice":  {file("a/b", 0), file("a//b", 0)},
		"no directory": {file("a", 0), file("a/b", 0)},
	} {
		if _, err := NewProject(inputs, make([]string, len(inputs)), ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", inputs, err, want)
		}
	}
}
