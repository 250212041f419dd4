// SPDX-License-Identifier: Apache-2.0

package atomicfile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

func want(t *testing.T, path, text string) {
	t.Helper()
	if b, err := os.ReadFile(path); err != nil || string(b) != text {
		t.Errorf("%s has %q, want %q: %v", path, b, text, err)
	}
}

func names(t *testing.T, dir string) (list []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		list = append(list, e.Name())
	}
	return list
}

func TestWrite(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(string, []byte, fs.FileMode) error{"synced": Write, "not synced": WriteNoSync} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			// The longest name that a file system takes, which leaves no room for an ending.
			path := filepath.Join(dir, strings.Repeat("n", 255))
			if err := os.WriteFile(path, []byte("old and longer"), 0o644); err != nil {
				t.Fatal(err)
			}
			if err := write(path, []byte("new"), 0o600); err != nil {
				t.Fatal(err)
			}
			want(t, path, "new")
			if fi, err := os.Stat(path); err != nil || fi.Mode().Perm() != 0o600 {
				t.Errorf("mode %v, want that of the new file: %v", fi.Mode(), err)
			}
			if list := names(t, dir); len(list) != 1 {
				t.Errorf("files %q, want one", list)
			}
			if err := write(filepath.Join(dir, "missing", "file"), nil, 0o600); err == nil {
				t.Error("a file was written to a missing directory")
			}
			// A directory cannot be replaced by a file.
			if err := write(dir, nil, 0o600); err == nil {
				t.Error("a directory was replaced")
			}
			if list := names(t, filepath.Dir(dir)); strings.Contains(fmt.Sprint(list), Prefix) {
				t.Errorf("a failed write has left %q", list)
			}
		})
	}
}

func TestDiscard(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	if err := WriteNoSync(path, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := Create(path, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteString("half"); err != nil {
		t.Fatal(err)
	}
	want(t, path, "old")
	f.Discard()
	want(t, path, "old")
	if list := names(t, dir); len(list) != 1 {
		t.Errorf("files %q, want one", list)
	}
}

func TestRemoveLeftovers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	f, err := Create(filepath.Join(dir, "file"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil { // as the death of its process does
		t.Fatal(err)
	}
	if err := WriteNoSync(filepath.Join(dir, "other"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := RemoveLeftovers(dir); err != nil {
		t.Fatal(err)
	}
	if list := names(t, dir); len(list) != 1 || list[0] != "other" {
		t.Errorf("files %q, want other", list)
	}
	foreigntest.Plant(t, dir, ".part-00000.crc", ".part-A", filepath.Base(f.Name())+".bak")
	if err := errors.Join(RemoveLeftovers(dir), RemoveLeftovers(filepath.Join(dir, "missing"))); err != nil {
		t.Error(err)
	}
}

func TestSeveralWriters(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "file")
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			text := bytes.Repeat([]byte{byte('a' + i)}, 1<<16)
			for range 20 {
				if err := WriteNoSync(path, text, 0o600); err != nil {
					t.Error(err)
				}
				b, err := os.ReadFile(path)
				if err != nil || len(b) != len(text) || bytes.Count(b, b[:1]) != len(b) {
					t.Errorf("read %d bytes of more than one writer: %v", len(b), err)
				}
			}
		})
	}
	all.Wait()
}
