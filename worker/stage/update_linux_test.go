// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// timesIn returns the modification times of the files and links in dir.
func timesIn(t *testing.T, dir string) map[string]int64 {
	t.Helper()
	times := map[string]int64{}
	for name := range tree(t, dir) {
		info, err := os.Lstat(filepath.Join(dir, name))
		must(t, err)
		if !info.IsDir() {
			times[name] = info.ModTime().UnixNano()
		}
	}
	return times
}

// TestTreeGoesFromJobToJob: an updated tree is like a new one, and only what differs is copied.
func TestTreeGoesFromJobToJob(t *testing.T) {
	t.Parallel()
	type inputs = []*volleyv1.Input
	for name, tt := range map[string]struct {
		change        func(b *packedBlobs, of inputs) inputs
		copies        int64
		keepsCompiled bool
	}{
		"the same files": {func(_ *packedBlobs, of inputs) inputs { return of }, 0, true},
		"other roles and order": {func(_ *packedBlobs, of inputs) inputs {
			of[0].Role = volleyv1.InputRole_INPUT_ROLE_EXTRA
			slices.Reverse(of)
			return of
		}, 0, true},
		"another time":    {func(_ *packedBlobs, of inputs) inputs { of[0].ModifiedMs -= 5000; return of }, 0, true},
		"another mode":    {func(_ *packedBlobs, of inputs) inputs { of[0].Mode = 0o755; return of }, 1, false},
		"another link":    {func(_ *packedBlobs, of inputs) inputs { of[3].Link = "pkg"; return of }, 0, false},
		"a package less":  {func(_ *packedBlobs, of inputs) inputs { return slices.Delete(of, 2, 3) }, 0, false},
		"a package more":  {func(b *packedBlobs, of inputs) inputs { return append(of, b.file("new/deep/x.py", "x")) }, 1, false},
		"same size, time": {func(b *packedBlobs, of inputs) inputs { of[1] = b.file("pkg/m.py", "M"); return of }, 1, false},
		"file to folder":  {func(b *packedBlobs, of inputs) inputs { of[0] = b.file("conf/x", "x"); return of }, 1, false},
		"folder to file":  {func(b *packedBlobs, of inputs) inputs { return inputs{of[0], b.file("pkg", "x")} }, 1, false},
		"many files more": {func(b *packedBlobs, of inputs) inputs {
			for i := range 3 * changesBetweenDrains {
				of = append(of, b.file(fmt.Sprint("pkg/", i), "x"))
			}
			return of
		}, 3 * changesBetweenDrains, false},
	} {
		for kind, w := range map[string]*Watcher{"watched": {}, "scanned": nil} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				if w != nil {
					defer w.Close()
				}
				b := newPackedBlobs(t)
				dir := t.TempDir()
				fresh := t.TempDir()
				first := func() inputs {
					return inputs{b.file("conf", "conf"), b.file("pkg/m.py", "m"), b.file("pkg/sub/n.py", "n"), {Path: "latest", Link: "conf"}}
				}
				tr, err := b.project(first()...).PutTree(dir, w)
				must(t, err)
				defer tr.Close()
				compiled := []string{dir + "/__pycache__", dir + "/pkg/sub/__pycache__"}
				for _, path := range compiled {
					must(t, os.Mkdir(path, 0o755))
					must(t, os.WriteFile(path+"/n.pyc", nil, 0o644))
				}

				next := b.project(tt.change(b, first())...)
				b.reads.Store(0)
				must(t, tr.Update(dir, next))
				if got := b.reads.Load(); got != tt.copies {
					t.Errorf("%d files were copied, want %d", got, tt.copies)
				}
				for _, path := range compiled {
					if _, err := os.Stat(path); (err == nil) != tt.keepsCompiled {
						t.Errorf("%s: %v", path, err)
					}
					if tt.keepsCompiled {
						must(t, os.RemoveAll(path))
					}
				}
				must(t, next.Put(fresh))
				if diff := cmp.Diff(tree(t, fresh), tree(t, dir)) + cmp.Diff(timesIn(t, fresh), timesIn(t, dir)); diff != "" {
					t.Error(diff)
				}
				if !tr.IsOf(next) || !tr.Unchanged() {
					t.Error("the update counts as a change")
				}
				checkChangesAreSeen(t, tr, dir)
			})
		}
	}
}

// checkChangesAreSeen changes each file of a tree, and adds one to each of its directories.
func checkChangesAreSeen(t *testing.T, tr *Tree, dir string) {
	t.Helper()
	var want []string
	for _, e := range tr.project.entries {
		switch e.kind {
		case directory:
			want = append(want, e.path+"/made")
		case copied:
			want = append(want, e.path)
		case linked:
		}
	}
	for _, path := range want {
		must(t, os.WriteFile(filepath.Join(dir, path), []byte("by the task"), 0o644))
	}
	got, err := tr.ChangedPaths()
	must(t, err)
	slices.Sort(got)
	slices.Sort(want)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("changes of the next task: %s", diff)
	}
}

func TestTreesThatCannotBeUpdated(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		written string
		mode    uint32
	}{
		"changed while it was idle":     {written: "pkg/m.py"},
		"a tracked module is rewritten": {written: "__pycache__/m.pyc"},
		"a directory has another mode":  {mode: 0o700},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newPackedBlobs(t)
			dir := t.TempDir()
			w := &Watcher{}
			defer w.Close()
			common := []*volleyv1.Input{b.file("pkg/m.py", "m"), b.file("__pycache__/m.pyc", "c")}
			tr, err := b.project(common...).PutTree(dir, w)
			must(t, err)
			defer tr.Close()
			if tt.written != "" {
				must(t, os.WriteFile(filepath.Join(dir, tt.written), []byte("x"), 0o644))
			}
			next := b.project(append(common, b.file("new", "new"), &volleyv1.Input{Path: "pkg", Directory: true, Mode: tt.mode})...)
			if err := tr.Update(dir, next); err == nil {
				t.Error("the tree was updated")
			}
		})
	}
}

func TestAbandonedTreeOfTwoJobs(t *testing.T) {
	t.Parallel()
	b := newPackedBlobs(t)
	dir := t.TempDir()
	tr, err := b.project(b.file("kept", "kept")).PutTree(dir, nil)
	must(t, err)
	must(t, tr.Update(dir, b.project(b.file("kept", "kept"), b.file("d/new", "new"))))
	tr.Close()
	must(t, os.WriteFile(dir+"/mine", nil, 0o600))
	StripAbandoned(dir)
	if diff := cmp.Diff(map[string]string{"mine": "-rw------- "}, tree(t, dir)); diff != "" {
		t.Error(diff)
	}
}
