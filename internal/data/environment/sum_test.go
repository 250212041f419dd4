// SPDX-License-Identifier: Apache-2.0

package environment

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"
)

const testSite = "lib/python3.12/site-packages/"

// writeAged writes a file that was last modified some time ago.
func writeAged(t *testing.T, path, text string, age time.Duration) {
	t.Helper()
	at := time.Now().Add(-age)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644), os.Chtimes(path, at, at)); err != nil {
		t.Fatal(err)
	}
}

func summarize(t *testing.T, dir, cache string) *Summary {
	t.Helper()
	l, err := List(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	s, err := Sum(t.Context(), filepath.Dir(dir), dir, Cache{Dir: cache}, l)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Stored results have identities in this encoding.
func TestIdentityStaysAsReleased(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), ".venv")
	writeAged(t, dir+"/pyvenv.cfg", "home = /usr/bin", 0)
	writeAged(t, dir+"/lib/a.py", "A", 0)
	writeAged(t, dir+"/lib/__pycache__/a.pyc", "compiled", 0)
	if err := errors.Join(os.Symlink(dir+"/lib", dir+"/lib64"), os.Chmod(dir+"/lib", 0o755)); err != nil {
		t.Fatal(err)
	}
	content := sha256.Sum256([]byte("A"))
	want := sha256.Sum256(fmt.Appendf(nil, "directory \"lib/\" 111 \"\"\nfile \"lib/a.py\" 0 %q\nlink \"lib64\" 111 \"lib\"\n", content[:]))
	if got := summarize(t, dir, "").Identity; !bytes.Equal(got, want[:]) {
		t.Errorf("identity %x, want %x", got, want)
	}
}

// The installer's record says "v = 1" while the file has "v = 2", so the digest tells which of them was believed.
func TestRecordedDigestsStandForUntouchedFiles(t *testing.T) {
	t.Parallel()
	sum := sha256.Sum256([]byte("v = 1"))
	const module = testSite + "m.py"
	installWheel := func(t *testing.T, dir string) {
		writeAged(t, dir+"/"+testSite+"m-1.dist-info/METADATA", "", 2*time.Hour)
		writeAged(t, dir+"/"+testSite+"m-1.dist-info/RECORD", "m.py,sha256="+base64.RawURLEncoding.EncodeToString(sum[:])+",5\r\nm-1.dist-info/RECORD,,\r\n", time.Hour)
	}
	installConda := func(more string) func(*testing.T, string) {
		return func(t *testing.T, dir string) {
			installWheel(t, dir)
			const meta = `{"files": [%q], "paths_data": {"paths": [{"_path": %[1]q, "size_in_bytes": 5, "sha256": "%x"%s}]}}`
			writeAged(t, dir+"/conda-meta/m-1-0.json", fmt.Sprintf(meta, module, sum, more), time.Hour)
		}
	}
	for _, tt := range []struct {
		name       string
		text       string
		age        time.Duration
		isLinked   bool
		install    func(*testing.T, string)
		isBelieved bool
	}{
		{"as pip has left it", "v = 2", 90 * time.Minute, false, installWheel, true},
		{"edited since", "v = 2", 0, false, installWheel, false},
		{"of another size", "v = 22", 3 * time.Hour, false, installWheel, false},
		{"linked from the cache of uv", "v = 2", 3 * time.Hour, true, installWheel, true},
		{"edited in that cache", "v = 2", 90 * time.Minute, true, installWheel, false},
		{"as conda has left it", "v = 2", 3 * time.Hour, true, installConda(""), true},
		{"patched by conda", "v = 2", 3 * time.Hour, false, installConda(`, "prefix_placeholder": "/opt/x"`), false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), ".venv")
			identify := func(text string) []byte {
				if err := os.RemoveAll(dir); err != nil {
					t.Fatal(err)
				}
				writeAged(t, dir+"/"+module, text, tt.age)
				if tt.isLinked {
					if err := os.Link(dir+"/"+module, filepath.Join(t.TempDir(), "cached")); err != nil {
						t.Fatal(err)
					}
				}
				tt.install(t, dir)
				return summarize(t, dir, "").Identity
			}
			if isBelieved := bytes.Equal(identify(tt.text), identify("v = 1")); isBelieved != tt.isBelieved {
				t.Errorf("the record was believed: %v, want %v", isBelieved, tt.isBelieved)
			}
		})
	}
}

func TestPack(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	cache := t.TempDir()
	dir := filepath.Join(root, ".venv")
	writeAged(t, dir+"/"+testSite+"project.pth", root+"/src\n", 0)
	archive, err := Pack(t.Context(), root, dir, cache)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	packed, err := io.ReadAll(io.NewSectionReader(archive, 0, archive.Size))
	if sum := sha256.Sum256(packed); err != nil || !bytes.Equal(sum[:], archive.Digest) {
		t.Fatalf("the digest is not that of the archive: %v", err)
	}
	files := tar.NewReader(bytes.NewReader(packed))
	var last []byte
	for _, err := files.Next(); err == nil; _, err = files.Next() {
		last, _ = io.ReadAll(files)
	}
	if string(last) != "../../../../src\n" {
		t.Errorf("the .pth file has %q, want a path to the task's copy", last)
	}
	if left, _ := os.ReadDir(cache); len(left) > 0 {
		t.Errorf("the cache has %v", left)
	}
}

func TestMustBeCopied(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		link, target string
		want         bool
	}{
		{".bin/tool", "../tool/cli.js", false},
		{"tool", ".pnpm/tool@1/node_modules/tool", false},
		{"@org/member", "../../packages/member", true},
		{".cache/babel", "x", true},
	} {
		dir := filepath.Join(t.TempDir(), "node_modules")
		link := filepath.Join(dir, tt.link)
		if err := errors.Join(os.MkdirAll(filepath.Dir(link), 0o755), os.Symlink(tt.target, link)); err != nil {
			t.Fatal(err)
		}
		if l, err := List(t.Context(), dir); err != nil || l.MustBeCopied() != tt.want {
			t.Errorf("%s -> %s: want %v, error %v", tt.link, tt.target, tt.want, err)
		}
	}
}
