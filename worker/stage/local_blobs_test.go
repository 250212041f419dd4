// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// packedBlobs has all its blobs in one file.
type packedBlobs struct {
	t        *testing.T
	path     string
	content  []byte
	sections map[string]Section
	reads    atomic.Int64
}

func newPackedBlobs(t *testing.T) *packedBlobs {
	t.Helper()
	return &packedBlobs{t: t, path: filepath.Join(t.TempDir(), "pack"), sections: map[string]Section{}}
}

// file adds a blob, and returns an input with it.
func (b *packedBlobs) file(path, content string) *volleyv1.Input {
	b.t.Helper()
	in := input(path, content, 0o644)
	in.ModifiedMs = 1_700_000_000_000
	b.sections[string(in.GetDigest())] = Section{Offset: int64(len(b.content)), Size: in.GetSize()}
	b.content = append(b.content, content...)
	must(b.t, os.WriteFile(b.path, b.content, 0o600))
	return in
}

func (b *packedBlobs) project(inputs ...*volleyv1.Input) *Project {
	b.t.Helper()
	files := make([]string, len(inputs))
	for i, in := range inputs {
		files[i] = in.GetLink()
	}
	p, err := NewProjectWithBlobs(inputs, files, b, "")
	must(b.t, err)
	return p
}

func (b *packedBlobs) Size(digest []byte) (int64, error) {
	if s, ok := b.sections[string(digest)]; ok {
		return s.Size, nil
	}
	return 0, fs.ErrNotExist
}

func (b *packedBlobs) Read(digest []byte, read func(Section) error) error {
	b.reads.Add(1)
	s, ok := b.sections[string(digest)]
	if !ok {
		return fs.ErrNotExist
	}
	return readWholeFile(b.path, func(whole Section) error { return read(Section{whole.File, s.Offset, s.Size}) })
}

// ReadPacked leaves every second blob to Read.
func (b *packedBlobs) ReadPacked(digests [][]byte, each func(i int, content []byte) error) error {
	for i, digest := range digests {
		s, ok := b.sections[string(digest)]
		if !ok || i%2 == 1 {
			continue
		}
		b.reads.Add(1)
		if err := each(i, b.content[s.Offset:][:s.Size]); err != nil {
			return err
		}
	}
	return nil
}

func TestOnlyCopiesOfLocalBlobsNeedNoFetch(t *testing.T) {
	t.Parallel()
	b := newPackedBlobs(t)
	s := openStore(t)
	if s.NeedsNoFetch(b.file("a", "a")) {
		t.Error("a store without local blobs fetches nothing")
	}
	s.UseLocal(b)
	archive := b.file("env", "tar")
	otherSize := b.file("a", "content")
	large := b.file("model", "large")
	archive.Archive = true
	otherSize.Size++
	large.Size = maxCopyBytes + 1
	b.sections[string(large.GetDigest())] = Section{Size: large.GetSize()}
	for name, tt := range map[string]struct {
		in   *volleyv1.Input
		want bool
	}{
		"a file":             {b.file("a", "a"), true},
		"an empty one":       {b.file("a", ""), true},
		"a path that is bad": {b.file("../a", "a"), false},
		"not on this disk":   {file("other", 0o644), false},
		"an archive":         {archive, false},
		"another size":       {otherSize, false},
		"linked":             {large, false},
	} {
		if got := s.NeedsNoFetch(tt.in); got != tt.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestLocalBlobsDoNotTravel(t *testing.T) {
	t.Parallel()
	var packed bytes.Buffer
	w := tar.NewWriter(&packed)
	must(t, errors.Join(w.WriteHeader(&tar.Header{Name: "empty", Mode: 0o644}), w.Close()))
	b := newPackedBlobs(t)
	s := openStore(t)
	s.UseLocal(b)
	data := b.file("data", "rows")
	archive := b.file("env", packed.String())
	data.Size = UnknownSize
	archive.Archive = true
	refuse := func(context.Context, []byte, func([]byte) error) error { return errors.New("no connection") }
	for _, tt := range []struct {
		in          *volleyv1.Input
		inner, want string
	}{{data, "", "rows"}, {archive, "/empty", ""}} {
		path, err := s.Fetch(t.Context(), tt.in, refuse)
		must(t, err)
		if got, err := os.ReadFile(path + tt.inner); err != nil || string(got) != tt.want {
			t.Errorf("%s has %q: %v", tt.in.GetPath(), got, err)
		}
		must(t, s.ReleaseToCache([]*volleyv1.Input{tt.in}))
	}
	if left := tree(t, s.dir); len(left) > 0 {
		t.Errorf("second copies stay: %v", left)
	}
	if _, err := s.Fetch(t.Context(), file("elsewhere", 0o644), give("elsewhere")); err != nil {
		t.Errorf("what the coordinator has elsewhere: %v", err)
	}
}

func TestTruncatedBlobIsNoCopy(t *testing.T) {
	t.Parallel()
	b := newPackedBlobs(t)
	p := b.project(b.file("a", "content"))
	must(t, os.Truncate(b.path, 3))
	if err := p.Put(t.TempDir()); err == nil {
		t.Error("half a file was put in place")
	}
}

// TestPutBackFromLocalBlobs: a shell gets the task's version of a file, or the original with a warning.
func TestPutBackFromLocalBlobs(t *testing.T) {
	t.Parallel()
	b := newPackedBlobs(t)
	originals := t.TempDir()
	layout := LayoutOf(b.project(b.file("same", "same"), b.file("d/edited", "old")))
	must(t, os.Mkdir(originals+"/d", 0o755))
	must(t, os.WriteFile(originals+"/same", []byte("same"), 0o644))
	must(t, os.WriteFile(originals+"/d/edited", []byte("new"), 0o644))
	check := func(edited string, wantDiffering []string) {
		t.Helper()
		dir := t.TempDir()
		p, differing := PutBack(layout, dir, originals)
		want := map[string]string{"same": "-rw-r--r-- same", "d": "drwxr-xr-x", "d/edited": "-rw-r--r-- " + edited}
		if diff := cmp.Diff(want, tree(t, dir)) + cmp.Diff(wantDiffering, differing); diff != "" {
			t.Error(diff)
		}
		p.Strip(dir)
		if left := tree(t, dir); len(left) > 0 {
			t.Errorf("left after the shell: %v", left)
		}
	}
	check("old", nil)
	must(t, os.WriteFile(b.path, []byte("other blobs"), 0o600))
	check("new", []string{"d/edited"})
}

func TestReleasedFilesStayUntilASweep(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	in := file("a", 0o644)
	list := []*volleyv1.Input{in}
	if _, ok := s.FetchIfStored(t.Context(), in); ok {
		t.Fatal("an empty store has a file")
	}
	_, err := s.Fetch(t.Context(), in, give("a"))
	must(t, errors.Join(err, s.ReleaseToCache(list)))
	if _, ok := s.FetchIfStored(t.Context(), in); !ok {
		t.Fatal("the next job must fetch it again")
	}
	// A job is deleted, and its sweep overtakes the release.
	must(t, s.Sweep(time.Now().Add(time.Hour)))
	must(t, s.ReleaseToCache(list))
	if left := tree(t, s.dir); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}
