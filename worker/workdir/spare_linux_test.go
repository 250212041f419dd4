// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// given returns a spare directory that a task has at the path.
func given(t *testing.T) (*spareDir, string) {
	t.Helper()
	work := t.TempDir()
	d := &spareDir{path: filepath.Join(work, sparePrefix+"0"), noReplace: renameNoReplace}
	t.Cleanup(d.remove)
	first, second := filepath.Join(work, "0.1"), filepath.Join(work, "1.1")
	if err := os.Mkdir(first, 0o755); err != nil {
		t.Fatal(err)
	}
	if !d.takeBack(first) {
		t.Fatal("an empty directory is not taken")
	}
	if err := d.moveTo(second); err != nil {
		t.Fatal(err)
	}
	if !d.stamp.unchanged(d.file) {
		t.Fatal("the rename counts as a change")
	}
	return d, second
}

// put makes a file in the directory.
func put(t *testing.T, dir string) string {
	t.Helper()
	path := filepath.Join(dir, "left")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// tick waits until what changes next does so at a later time for the file
// system than what has changed before.
func tick(t *testing.T, after time.Time) {
	t.Helper()
	probe := filepath.Join(t.TempDir(), "probe")
	for {
		if err := os.WriteFile(probe, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(probe)
		if err != nil {
			t.Fatal(err)
		}
		if info.ModTime().After(after) {
			return
		}
		if err := os.Remove(probe); err != nil {
			t.Fatal(err)
		}
	}
}

// TestSpareDir: whatever a task does to its directory, the next one gets an
// empty one, and what the task has left stays.
func TestSpareDir(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		task func(t *testing.T, d *spareDir, dir string)
		back bool
	}{
		"nothing":            {func(*testing.T, *spareDir, string) {}, true},
		"a file":             {func(t *testing.T, _ *spareDir, dir string) { put(t, dir) }, false},
		"a file, for a time": {func(t *testing.T, _ *spareDir, dir string) { must(t, os.Remove(put(t, dir))) }, true},
		"a directory":        {func(t *testing.T, _ *spareDir, dir string) { must(t, os.Mkdir(filepath.Join(dir, "left"), 0o700)) }, false},
		"other permissions":  {func(t *testing.T, _ *spareDir, dir string) { must(t, os.Chmod(dir, 0o700)) }, false},
		"the time set back": {func(t *testing.T, d *spareDir, dir string) {
			tick(t, time.Unix(d.stamp.was.Ctim.Unix()))
			put(t, dir)
			mod := d.stamp.was.Mtim
			must(t, unix.UtimesNanoAt(unix.AT_FDCWD, dir, []unix.Timespec{mod, mod}, 0))
		}, false},
		"removed": {func(t *testing.T, _ *spareDir, dir string) { must(t, os.Remove(dir)) }, false},
		"another in its place": {func(t *testing.T, _ *spareDir, dir string) {
			must(t, os.Rename(dir, dir+".away"))
			must(t, os.Mkdir(dir, 0o755))
			put(t, dir)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, dir := given(t)
			tt.task(t, d, dir)
			if got := d.takeBack(dir); got != tt.back {
				t.Fatalf("taken back: %v, want %v", got, tt.back)
			}
			_, err := os.Stat(filepath.Join(dir, "left"))
			left := err == nil
			next := filepath.Join(filepath.Dir(dir), "2.1")
			err = d.moveTo(next)
			if tt.back != (err == nil) {
				t.Fatalf("next task: %v", err)
			}
			if entries, err := os.ReadDir(next); tt.back && (err != nil || len(entries) > 0) {
				t.Errorf("the next task finds %v, %v", entries, err)
			}
			if _, err := os.Stat(filepath.Join(dir, "left")); left != (err == nil) {
				t.Errorf("what was left: %v", err)
			}
		})
	}
}

// TestSpareDirMoves: no directory takes the place of another, and none stays
// under the name of a task.
func TestSpareDirMoves(t *testing.T) {
	t.Parallel()
	d, dir := given(t)
	taken := filepath.Join(filepath.Dir(dir), "3.1")
	must(t, os.Mkdir(taken, 0o755))
	if err := d.moveTo(taken); !errors.Is(err, fs.ErrExist) {
		t.Errorf("move to a directory that exists: %v", err)
	}
	if err := d.moveTo(dir); err != nil {
		t.Errorf("move to where it is: %v", err)
	}
	d.hide()
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("hidden, it is still there: %v", err)
	}
	if err := d.moveTo(dir); err != nil {
		t.Errorf("move from where it is hidden: %v", err)
	}
	if !d.takeBack(dir) {
		t.Error("not taken back after it was hidden")
	}
	d.remove()
	for _, path := range []string{dir, d.path} {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s, removed: %v", filepath.Base(path), err)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
