// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// archive is that of the headers; the content of a file is its name.
func archive(t *testing.T, path string, headers ...tar.Header) (*volleyv1.Input, Source) {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, h := range headers {
		content := ""
		if h.Typeflag == tar.TypeReg {
			content = h.Name
		}
		h.Size = int64(len(content))
		must(t, w.WriteHeader(&h))
		_, err := w.Write([]byte(content))
		must(t, err)
	}
	must(t, w.Close())
	in := input(path, b.String(), 0o755)
	in.Archive = true
	return in, give(b.String())
}

func TestArchiveIsUnpackedOnce(t *testing.T) {
	t.Parallel()
	then := time.Unix(1_700_000_000, 0)
	in, source := archive(
		t, "web/node_modules",
		tar.Header{Typeflag: tar.TypeDir, Name: "bin/", Mode: 0o700},
		tar.Header{Typeflag: tar.TypeReg, Name: "bin/run", Mode: 0o700, ModTime: then},
		tar.Header{Typeflag: tar.TypeReg, Name: "lib/mod.py", Mode: 0o644, ModTime: then}, // without its directory
		tar.Header{Typeflag: tar.TypeSymlink, Name: "bin/python", Linkname: "/usr/bin/python3"},
		tar.Header{Typeflag: tar.TypeLink, Name: "lib/same.py", Linkname: "lib/mod.py"},
	)
	s := openStore(t)
	dir, err := s.Fetch(t.Context(), in, source)
	must(t, err)
	if filepath.Base(dir) != "node_modules" {
		t.Errorf("it is in %s, where its packages do not find each other", dir)
	}
	want := map[string]string{
		"bin": "drwxr-xr-x", "bin/python": "-> /usr/bin/python3", "bin/run": "-r-xr-xr-x bin/run",
		"lib": "drwxr-xr-x", "lib/mod.py": "-r--r--r-- lib/mod.py", "lib/same.py": "-r--r--r-- lib/mod.py",
	}
	if diff := cmp.Diff(want, tree(t, dir)); diff != "" {
		t.Error(diff)
	}
	if info, err := os.Stat(filepath.Join(dir, "lib/mod.py")); err != nil || !info.ModTime().Equal(then) {
		t.Errorf("time %v %v, want %v", info.ModTime(), err, then)
	}
	again, err := s.Fetch(t.Context(), in, nil) // which would panic
	if err != nil || again != dir {
		t.Errorf("%s %v, want %s", again, err, dir)
	}
	p, err := NewProject([]*volleyv1.Input{in}, []string{dir}, "")
	must(t, err)
	work := t.TempDir()
	must(t, p.Put(work))
	if b, err := os.ReadFile(filepath.Join(work, "web/node_modules/lib/mod.py")); err != nil || string(b) != "lib/mod.py" {
		t.Errorf("%q %v", b, err)
	}
	must(t, s.Release([]*volleyv1.Input{in, in}))
	if left, err := os.ReadDir(s.dir); err != nil || len(left) != 0 {
		t.Errorf("released, and left: %v %v", left, err)
	}
	// After the machine was started again nothing of it can be trusted.
	if _, err = s.Fetch(t.Context(), in, source); err != nil {
		t.Fatal(err)
	}
	file, _ := s.contentName(in)
	must(t, os.Rename(filepath.Join(s.dir, file), filepath.Join(s.dir, strings.Repeat("01", 32)+".other"+unpackedSuffix)))
	_, err = Open(s.dir)
	must(t, err)
	if left, err := os.ReadDir(s.dir); err != nil || len(left) != 0 {
		t.Errorf("left of an earlier start: %v %v", left, err)
	}
}

func TestArchivesThatAreRefused(t *testing.T) {
	t.Parallel()
	outside := t.TempDir()
	for name, tt := range map[string]struct {
		headers []tar.Header
		want    string
	}{
		"leads out":      {[]tar.Header{{Typeflag: tar.TypeReg, Name: "../x", Mode: 0o644}}, "leads out"},
		"through a link": {[]tar.Header{{Typeflag: tar.TypeSymlink, Name: "d", Linkname: outside}, {Typeflag: tar.TypeReg, Name: "d/x", Mode: 0o644}}, "escapes"},
		"a device":       {[]tar.Header{{Typeflag: tar.TypeChar, Name: "null"}}, "not for archives"},
	} {
		s := openStore(t)
		in, source := archive(t, "venv", tt.headers...)
		if _, err := s.Fetch(t.Context(), in, source); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", name, err, tt.want)
		}
		if left, err := os.ReadDir(s.dir); err != nil || len(left) != 0 {
			t.Errorf("%s leaves %v %v", name, left, err)
		}
	}
	s := openStore(t)
	in, _ := archive(t, "venv", tar.Header{Typeflag: tar.TypeReg, Name: "x", Mode: 0o644})
	if _, err := s.Fetch(t.Context(), in, give("something else")); !errors.Is(err, ErrCorrupt) {
		t.Errorf("other content: %v", err)
	}
	if left, err := os.ReadDir(outside); err != nil || len(left) != 0 {
		t.Errorf("outside: %v %v", left, err)
	}
}
