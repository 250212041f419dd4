// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/stage"
)

// refuseWith is renameNoReplace on a file system that has none.
func refuseWith(errno syscall.Errno) renameFunc { return func(_, _ string) error { return errno } }

func writeBelow(t *testing.T, root string, paths ...string) {
	t.Helper()
	for _, path := range paths {
		path = filepath.Join(root, path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRenameByClaim(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		refusal  syscall.Errno
		from, to string
		want     error
		exists   string
		isAbsent string
	}{
		"NFS":                {syscall.EINVAL, "a", "new", nil, "new/mine", "a"},
		"an old kernel":      {syscall.ENOSYS, "a", "new", nil, "new/mine", "a"},
		"SMB on macOS":       {syscall.ENOTSUP, "a", "new", nil, "new/mine", "a"},
		"another error":      {syscall.EACCES, "a", "new", fs.ErrPermission, "a/mine", "new"},
		"an empty directory": {syscall.EINVAL, "a", "empty", fs.ErrExist, "empty", "empty/mine"},
		"a full directory":   {syscall.EINVAL, "a", "full", fs.ErrExist, "full/theirs", "full/mine"},
		"a file":             {syscall.EINVAL, "a", "full/theirs", fs.ErrExist, "full/theirs", "full/theirs/mine"},
		"no parent":          {syscall.EINVAL, "a", "gone/new", fs.ErrNotExist, "a/mine", "gone"},
		"no source":          {syscall.EINVAL, "gone", "new", fs.ErrNotExist, "a/mine", "new"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := t.TempDir() + "/"
			writeBelow(t, root, "a/mine", "full/theirs")
			if err := os.Mkdir(root+"empty", 0o755); err != nil {
				t.Fatal(err)
			}
			if err := refuseWith(tt.refusal).orClaim(root+tt.from, root+tt.to); !errors.Is(err, tt.want) {
				t.Errorf("%v, want %v", err, tt.want)
			}
			if _, err := os.Lstat(root + tt.exists); err != nil {
				t.Error(err)
			}
			if _, err := os.Lstat(root + tt.isAbsent); err == nil {
				t.Errorf("%s exists", tt.isAbsent)
			}
		})
	}
}

func TestOnlyOneClaimWins(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	var wins atomic.Int32
	var slots sync.WaitGroup
	for range 8 {
		from := t.TempDir() // empty, so that a plain rename would replace it
		slots.Go(func() {
			if refuseWith(syscall.EINVAL).orClaim(from, root+"/0.1") == nil {
				wins.Add(1)
			}
		})
	}
	slots.Wait()
	if wins.Load() != 1 {
		t.Errorf("%d directories have got one name", wins.Load())
	}
}

// TestSlotKeepsItsCopyOnNFS: tasks get one copy, whether they write or not, and whether the next follows at once or not.
func TestSlotKeepsItsCopyOnNFS(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	sources := t.TempDir()
	writeBelow(t, sources, "m.py")
	project, err := stage.NewProject([]*volleyv1.Input{{Path: "d/m.py"}}, []string{sources + "/m.py"}, "")
	check(err)
	root := t.TempDir()
	var index uint64
	s := NewSlot(root, 0, nil, func() bool { return index < 4 })
	s.spare.noReplace = refuseWith(syscall.EINVAL)
	var first *stage.Tree
	for ; index < 8; index++ {
		dir, err := s.Make("1", 8, index, 1)
		check(err)
		check(s.PutProject(dir, project))
		if index == 0 {
			first = s.TreeIn(dir)
		}
		if first == nil || s.TreeIn(dir) != first {
			t.Errorf("task %d has got a new copy", index)
		}
		if entries, err := os.ReadDir(dir + "/d"); err != nil || len(entries) != 1 {
			t.Errorf("task %d finds %v, %v", index, entries, err)
		}
		if index%2 == 1 {
			writeBelow(t, dir, "d/out"+strconv.FormatUint(index, 10))
		}
		check(s.Release(dir, project, false))
	}
	s.Close()
	for pattern, want := range map[string]int{"*": 1, "1/*": 4, "1/*/d/*": 4, "1/*/d/out*": 4} {
		if left, _ := filepath.Glob(root + "/" + pattern); len(left) != want {
			t.Errorf("%s: %v", pattern, left)
		}
	}
}
