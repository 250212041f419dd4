// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestTreeGoesFromTaskToTask: whatever a task does to its project, the next one finds it
// as it was, and what the task has made or changed stays where it was.
func TestTreeGoesFromTaskToTask(t *testing.T) {
	t.Parallel()
	write := func(path, text string) func(string) error {
		return func(dir string) error { return os.WriteFile(filepath.Join(dir, path), []byte(text), 0o644) }
	}
	all := func(steps ...func(string) error) func(string) error {
		return func(dir string) error {
			for _, step := range steps {
				if err := step(dir); err != nil {
					return err
				}
			}
			return nil
		}
	}
	in := func(path string, f func(string) error) func(string) error {
		return func(dir string) error { return f(filepath.Join(dir, path)) }
	}
	mkdir := func(path string) error { return os.Mkdir(path, 0o755) }
	outside := t.TempDir()
	// sameTime sets the time of conf back after a change, as `touch -r` and `cp -p` do.
	sameTime := func(change func(string) error) func(string) error {
		return func(dir string) error {
			path := filepath.Join(dir, "conf")
			info, err := os.Stat(path)
			if err != nil {
				return err
			}
			was := changeTime(info)
			for changed := was; changed == was; { // a clock that ticks every few milliseconds may show the same time again
				if err := errors.Join(change(dir), os.Chtimes(path, info.ModTime(), info.ModTime())); err != nil {
					return err
				}
				now, err := os.Stat(path)
				if err != nil {
					return err
				}
				changed = changeTime(now)
			}
			return nil
		}
	}
	// elsewhere changes conf under a name that it has in another directory.
	elsewhere := func(change func(path string) error) func(string) error {
		return func(dir string) error {
			other := filepath.Join(outside, strings.ReplaceAll(dir, "/", "_"))
			return errors.Join(os.Link(filepath.Join(dir, "conf"), other), change(other), os.Remove(other))
		}
	}
	for name, tt := range map[string]struct {
		task func(dir string) error
		left map[string]string
		anew bool // the tree is not used again
	}{
		"nothing":                 {task: func(string) error { return nil }},
		"results, removed":        {task: all(write("results.json", "{}"), in("results.json", os.Remove))},
		"a new file":              {task: write("new", "x"), left: map[string]string{"new": "-rw-r--r-- x"}},
		"a new file in a package": {task: write("pkg/sub/new", "x"), left: map[string]string{"pkg": "drwxr-xr-x", "pkg/sub": "drwxr-xr-x", "pkg/sub/new": "-rw-r--r-- x"}},
		"in the empty directory":  {task: write("out/y", "y"), left: map[string]string{"out": "drwxr-xr-x", "out/y": "-rw-r--r-- y"}},
		"a new directory":         {task: all(in("d", mkdir), write("d/x", "x")), left: map[string]string{"d": "drwxr-xr-x", "d/x": "-rw-r--r-- x"}},
		"one closed for writing":  {task: all(in("d", mkdir), in("d", func(p string) error { return os.Chmod(p, 0o555) })), left: map[string]string{"d": "dr-xr-xr-x"}},
		"compiled modules":        {task: all(in("pkg/__pycache__", mkdir), write("pkg/__pycache__/m.pyc", "c"))},
		"a compiled module changed": {
			task: all(in("pkg/__pycache__", mkdir), write("pkg/__pycache__/m.pyc", "c"), write("pkg/m.py", "PKG/M.PY")),
			left: map[string]string{"pkg": "drwxr-xr-x", "pkg/m.py": "-rw-r--r-- PKG/M.PY"},
		},
		"a change":                 {task: write("conf", "CONF"), left: map[string]string{"conf": "-rw-r--r-- CONF"}},
		"written as it was":        {task: write("conf", "conf")},
		"the same size and time":   {task: sameTime(write("conf", "CONF")), left: map[string]string{"conf": "-rw-r--r-- CONF"}},
		"another time":             {task: in("conf", func(p string) error { return os.Chtimes(p, time.Now(), time.Now()) })},
		"truncated by its name":    {task: in("conf", func(p string) error { return os.Truncate(p, 2) }), left: map[string]string{"conf": "-rw-r--r-- co"}},
		"by another name":          {task: sameTime(elsewhere(overwrite)), left: map[string]string{"conf": "-rw-r--r-- CONF"}},
		"in mapped memory":         {task: sameTime(elsewhere(overwriteMapped)), left: map[string]string{"conf": "-rw-r--r-- CONF"}},
		"removed":                  {task: in("conf", os.Remove)},
		"other permissions":        {task: in("conf", func(p string) error { return os.Chmod(p, 0o600) }), left: map[string]string{"conf": "-rw------- conf"}},
		"of the directory":         {task: func(dir string) error { return os.Chmod(dir, 0o755) }},
		"renamed":                  {task: func(dir string) error { return os.Rename(filepath.Join(dir, "conf"), filepath.Join(dir, "old")) }, left: map[string]string{"old": "-rw-r--r-- conf"}},
		"a link in place of it":    {task: all(in("conf", os.Remove), in("conf", func(p string) error { return os.Symlink("/etc/passwd", p) })), left: map[string]string{"conf": "-> /etc/passwd"}},
		"another name for it":      {task: in("conf", func(p string) error { return os.Link(p, filepath.Join(outside, strings.ReplaceAll(p, "/", "_"))) })},
		"a directory for a file":   {task: all(in("conf", os.Remove), in("conf", mkdir), write("conf/x", "x")), left: map[string]string{"conf": "drwxr-xr-x", "conf/x": "-rw-r--r-- x"}},
		"a package removed":        {task: in("pkg", os.RemoveAll), anew: true},
		"a package renamed":        {task: func(dir string) error { return os.Rename(filepath.Join(dir, "pkg"), filepath.Join(dir, "old")) }, anew: true},
		"a link for a package":     {task: all(in("pkg", os.RemoveAll), in("pkg", func(p string) error { return os.Symlink(outside, p) })), anew: true},
		"a package closed":         {task: in("pkg", func(p string) error { return os.Chmod(p, 0o500) }), anew: true},
		"the link to another file": {task: all(in("latest", os.Remove), in("latest", func(p string) error { return os.Symlink("pkg", p) })), left: map[string]string{"latest": "-> pkg"}},
	} {
		for _, kind := range []string{"watched", "scanned", "from another machine"} {
			w := &Watcher{}
			if kind == "scanned" {
				w = nil
			}
			t.Run(name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				defer func() {
					if w != nil {
						w.Close()
					}
				}()
				p := project(t, file("conf", 0o644), file("pkg/m.py", 0o644), file("pkg/sub/n.py", 0o644),
					&volleyv1.Input{Path: "out", Directory: true}, &volleyv1.Input{Path: "latest", Link: "conf"})
				work := t.TempDir()
				t.Cleanup(func() { must(t, RemoveAll(work)) }) // also folders that the task has closed
				dir, hidden := filepath.Join(work, "0.1"), filepath.Join(work, "hidden")
				must(t, os.Mkdir(dir, 0o700))
				tr, err := p.PutTree(dir, w)
				must(t, err)
				defer tr.Close()
				want := tree(t, dir)
				tr.isOnNetwork = kind == "from another machine"
				tr.BeginTask()
				must(t, tt.task(dir))
				if tr.isOnNetwork {
					loseEvents(tr)
				}
				changed := tt.left != nil
				if same := tr.Unchanged(); same && (changed || tt.anew) {
					t.Fatal("the change is not seen")
				}
				if _, err := tr.ChangedPaths(); (err != nil) != tt.anew {
					t.Fatalf("%v, want an error: %v", err, tt.anew)
				}
				if tt.anew {
					return
				}
				must(t, os.Rename(dir, hidden))
				must(t, tr.Restore(hidden, dir))
				if left, err := os.Stat(dir); changed != (err == nil) {
					t.Fatalf("where the task was: %v %v", left, err)
				}
				if changed {
					if diff := cmp.Diff(tt.left, tree(t, dir)); diff != "" {
						t.Errorf("the task has left: %s", diff)
					}
				}
				got := tree(t, hidden)
				if tt.left["pkg/m.py"] == "" { // or Python would take it for that of the next task's
					delete(got, "pkg/__pycache__")
					delete(got, "pkg/__pycache__/m.pyc")
				}
				if diff := cmp.Diff(want, got); diff != "" {
					t.Errorf("the next task finds: %s", diff)
				}
				if info, err := os.Stat(hidden + "/conf"); err != nil || info.Sys().(*syscall.Stat_t).Nlink != 1 {
					t.Errorf("conf can be changed by another name: %v", err)
				}
				if !tr.Unchanged() {
					t.Error("what the worker has done counts as a change")
				}
				// The next task changes what was put there anew.
				must(t, os.WriteFile(filepath.Join(hidden, "conf"), []byte("next"), 0o644))
				if tr.Unchanged() {
					t.Error("the change of the next task is not seen")
				}
			})
		}
	}
}

// loseEvents makes the changes so far look like those of another machine.
func loseEvents(tr *Tree) {
	w := tr.watch.watcher
	w.mu.Lock()
	defer w.mu.Unlock()
	w.readEvents()
	clear(tr.watch.touched)
	clear(tr.watch.ended)
}

// TestDeletedFileOnNFSIsNoResult: NFS keeps it under another name for a moment after its task has ended.
func TestDeletedFileOnNFSIsNoResult(t *testing.T) {
	t.Parallel()
	for _, isOnNetwork := range []bool{true, false} {
		dir := t.TempDir()
		tr, err := project(t, file("pkg/m.py", 0o644)).PutTree(dir, nil)
		must(t, err)
		tr.isOnNetwork = isOnNetwork
		must(t, os.WriteFile(dir+"/pkg/.nfs000000000123abcd00000001", nil, 0o600))
		if got := tr.Unchanged(); got != isOnNetwork {
			t.Errorf("on a network: %v, unchanged: %v", isOnNetwork, got)
		}
		tr.Close()
	}
}

func changeTime(info os.FileInfo) int64 { return info.Sys().(*syscall.Stat_t).Ctim.Nano() }

func overwrite(path string) error { return os.WriteFile(path, []byte("CONF"), 0o644) }

func overwriteMapped(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close() // an error of the mapping is seen
	b, err := unix.Mmap(int(f.Fd()), 0, 4, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	copy(b, "CONF")
	return unix.Munmap(b)
}

// TestDirectoryMadeAgain: file systems give the inode number of a removed directory to the next
// one. What tasks make in that is seen all the same.
func TestDirectoryMadeAgain(t *testing.T) {
	t.Parallel()
	w := &Watcher{}
	defer w.Close()
	p := project(t, &volleyv1.Input{Path: "out", Directory: true})
	for range 20 { // one of them gets the number
		dir := t.TempDir()
		tr, err := p.PutTree(dir, w)
		must(t, err)
		out := filepath.Join(dir, "out")
		must(t, os.Remove(out))
		must(t, os.Mkdir(out, 0o755))
		if !tr.Unchanged() {
			tr.Close()
			continue // it gets no other task
		}
		must(t, os.WriteFile(filepath.Join(out, "x"), nil, 0o644))
		if tr.Unchanged() {
			t.Error("a file in the new directory is not seen")
		}
		tr.Close()
	}
}

// TestEventsAreMissed: when the kernel has dropped some, no tree is taken for unchanged.
func TestEventsAreMissed(t *testing.T) {
	t.Parallel()
	w := &Watcher{}
	defer w.Close()
	p := project(t, file("conf", 0o644), file("data", 0o644))
	dir := t.TempDir()
	tr, err := p.PutTree(dir, w)
	must(t, err)
	defer tr.Close()
	b, err := os.ReadFile("/proc/sys/fs/inotify/max_queued_events")
	must(t, err)
	most, err := strconv.Atoi(strings.TrimSpace(string(b)))
	must(t, err)
	for i := range most + 10 { // in turn, or they count as one
		must(t, os.Chmod(filepath.Join(dir, []string{"conf", "data"}[i%2]), 0o644))
	}
	if tr.Unchanged() {
		t.Error("the tree counts as unchanged")
	}
	if _, err := tr.ChangedPaths(); err == nil {
		t.Error("what has changed cannot be known, and is")
	}
}

// TestStripAbandoned: of what a killed process leaves, only what a task has made stays.
func TestStripAbandoned(t *testing.T) {
	t.Parallel()
	p := project(t, file("conf", 0o644), file("pkg/m.py", 0o644), &volleyv1.Input{Path: "out", Directory: true}, &volleyv1.Input{Path: "latest", Link: "conf"})
	work := t.TempDir()
	for name, want := range map[string]map[string]string{"idle": nil, "used": {"conf": "-rw-r--r-- mine", "mine": "-> /data", "out": "drwxr-xr-x", "out/x": "-rw-r--r-- x"}} {
		dir := filepath.Join(work, name)
		must(t, os.Mkdir(dir, 0o700))
		tr, err := p.PutTree(dir, nil)
		must(t, err)
		tr.Close()
		if want != nil {
			must(t, os.WriteFile(filepath.Join(dir, "conf"), []byte("mine"), 0o600))
			must(t, os.WriteFile(filepath.Join(dir, "out/x"), []byte("x"), 0o644))
			must(t, os.Symlink("/data", filepath.Join(dir, "mine")))
			must(t, os.Mkdir(filepath.Join(dir, "pkg/__pycache__"), 0o700))
		}
		StripAbandoned(dir)
		if _, err := os.Stat(dir); want == nil {
			if !os.IsNotExist(err) {
				t.Errorf("%s: %v", name, err)
			}
			continue
		}
		if diff := cmp.Diff(want, tree(t, dir)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// TestStripAbandonedOfRelease040: its attribute has no mark, which follows from the time.
func TestStripAbandonedOfRelease040(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	modified := time.Unix(1_600_000_000, 123_457)
	must(t, unix.Setxattr(dir, treeAttribute, []byte("1700123456"), 0))
	must(t, os.WriteFile(dir+"/mine", nil, 0o600))
	must(t, os.WriteFile(dir+"/conf", nil, 0o600))
	must(t, os.Chtimes(dir+"/conf", modified, modified))
	StripAbandoned(dir)
	if diff := cmp.Diff(map[string]string{"mine": "-rw------- "}, tree(t, dir)); diff != "" {
		t.Error(diff)
	}
}
