// SPDX-License-Identifier: Apache-2.0

package provenance

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestObserve(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(name, text string) {
		t.Helper()
		must(os.MkdirAll(filepath.Dir(filepath.Join(top, name)), 0o700))
		must(os.WriteFile(filepath.Join(top, name), []byte(text), 0o600))
	}
	dir := filepath.Join(top, "data")
	observe := func(limit int) State {
		return Observe(t.Context(), dir, []string{dir}, limit, func(path string, _ fs.FileInfo) bool { return filepath.Ext(path) == ".log" })
	}
	write("data/a", "1")
	write("disk/b", "2")
	must(os.Symlink("../disk", filepath.Join(dir, "linked")))
	must(os.Symlink("../data", filepath.Join(top, "disk/back")))
	for _, step := range []struct {
		name    string
		edit    func()
		changes bool
	}{
		{"hidden and skipped files", func() { write("data/.lock", ""); write("data/x.log", "") }, false},
		{"moved", func() { must(os.Rename(dir, top+"/moved")); dir = top + "/moved" }, false},
		{"reached through a link", func() { must(os.Symlink("moved", top+"/data")); dir = top + "/data" }, true},
		{"behind a link", func() { write("disk/b", "longer") }, true},
		{"renamed", func() { must(os.Rename(dir+"/a", dir+"/c")) }, true},
	} {
		before := observe(100)
		step.edit()
		if after := observe(100); bytes.Equal(before.Digest, after.Digest) == step.changes || after.Files != 2 || after.Truncated {
			t.Errorf("%s: %+v, before %+v", step.name, after, before)
		}
	}
	if s := observe(2); !s.Truncated {
		t.Errorf("with a limit of 2: %+v", s)
	}
}
