// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const testPieceBytes = 64 << 10

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func noise(seed byte, size int) []byte {
	content := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(content)
	return content
}

var writes atomic.Int64

// writeFile gives each version of a file a time of its own.
func writeFile(t testing.TB, path string, content []byte) {
	t.Helper()
	must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644), os.Chtimes(path, time.Time{}, time.Unix(1e9+writes.Add(1), 5))))
}

func newFolder(t testing.TB) string {
	root := t.TempDir()
	writeFile(t, root+"/model.bin", noise(255, 20*testPieceBytes+7))
	writeFile(t, root+"/empty", nil)
	for n := range 100 {
		writeFile(t, fmt.Sprintf("%s/images/%d/a %d.jpg", root, n%3, n), noise(byte(n), 9000+n))
	}
	must(t, errors.Join(os.Mkdir(root+"/nothing", 0o755), os.Chmod(root+"/empty", 0o755)))
	return root
}

func listAll(t testing.TB, root string) []string {
	paths, err := ListFolder(t.Context(), root, func(string, bool) bool { return false })
	must(t, err)
	return paths
}

func cutFolder(t testing.TB, root string) *Index {
	x, err := Cut(t.Context(), root, listAll(t, root), Options{WholeFolder: true, PieceBytes: testPieceBytes})
	must(t, err)
	x, err = parseIndex(x.encoded)
	must(t, err)
	return x
}

func describeFolder(t *testing.T, root string) map[string]string {
	all := map[string]string{}
	for _, path := range listAll(t, root) {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			all[path[len(root):]] = "directory"
		} else if content, err := os.ReadFile(path); err == nil {
			all[path[len(root):]] = fmt.Sprintf("%x %v %v", digestOf(content), info.Mode()&0o100, info.ModTime())
		}
	}
	return all
}

// countingSource fails once it has given limit bytes.
func countingSource(x *Index, bytes *atomic.Int64, limit int64) Source {
	return func(_ context.Context, digest []byte) ([]byte, error) {
		if bytes.Load() >= limit {
			return nil, io.ErrUnexpectedEOF
		}
		bytes.Add(x.BlobBytes(digest))
		return x.ReadBlob(x.Root, digest)
	}
}

func extractFrom(t *testing.T, x *Index, dir string, source Source) error {
	return Extract(t.Context(), x, dir, ExtractOptions{Source: source, MakeRoom: func(int64) error { return nil }, AddBytes: func(int64) {}})
}

// extractAndCompare returns the fetched bytes.
func extractAndCompare(t *testing.T, x *Index, dir string) int64 {
	t.Helper()
	var bytes atomic.Int64
	must(t, extractFrom(t, x, dir, countingSource(x, &bytes, maxBytes)))
	if diff := cmp.Diff(describeFolder(t, x.Root), describeFolder(t, dir+"/"+FilesDir)); diff != "" {
		t.Errorf("(-original +copy)\n%s", diff)
	}
	return bytes.Load()
}

func TestOnlyChangesTravel(t *testing.T) {
	t.Parallel()
	root, cache := newFolder(t), t.TempDir()
	first, original := cutFolder(t, root), describeFolder(t, root)
	if got := extractAndCompare(t, first, cache+"/first"); got != first.Bytes() {
		t.Errorf("fetched %d of %d bytes", got, first.Bytes())
	}
	for _, step := range []struct {
		name   string
		change func()
		most   int64
	}{
		{"new file", func() { writeFile(t, root+"/images/0/0.jpg", noise(200, 5000)) }, 250_000},
		{"removed file", func() { must(t, os.Remove(root+"/images/1/a 1.jpg")) }, 250_000},
		{"longer model", func() { writeFile(t, root+"/model.bin", noise(255, 20*testPieceBytes+8)) }, 8},
		{"renamed model", func() { must(t, os.Rename(root+"/model.bin", root+"/old.bin")) }, 0},
	} {
		step.change()
		if got := extractAndCompare(t, cutFolder(t, root), cache+"/"+step.name); got > step.most {
			t.Errorf("%s: fetched %d bytes, want at most %d", step.name, got, step.most)
		}
	}
	a, _ := os.Stat(cache + "/first/files/model.bin")
	b, _ := os.Stat(cache + "/new file/files/model.bin")
	if !os.SameFile(a, b) || a.Mode() != 0o444 || !cmp.Equal(original, describeFolder(t, cache+"/first/files")) {
		t.Error("want one read-only model for two versions, and the first version as it was")
	}
}

func TestExtractContinues(t *testing.T) {
	t.Parallel()
	x, dir := cutFolder(t, newFolder(t)), t.TempDir()+"/copy"
	var before atomic.Int64
	if err := extractFrom(t, x, dir, countingSource(x, &before, x.Bytes()/4)); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Fatalf("got %v, want the cut", err)
	}
	if after := extractAndCompare(t, x, dir); before.Load()+after != x.Bytes() {
		t.Errorf("fetched %d and %d of %d bytes", before.Load(), after, x.Bytes())
	}
}

func TestExtractRefusesWrongContent(t *testing.T) {
	t.Parallel()
	x := cutFolder(t, newFolder(t))
	err := extractFrom(t, x, t.TempDir()+"/copy", func(_ context.Context, d []byte) ([]byte, error) { return make([]byte, x.BlobBytes(d)), nil })
	if !strings.Contains(fmt.Sprint(err), "does not match its digest") {
		t.Errorf("got %v", err)
	}
}

func TestSalvage(t *testing.T) {
	t.Parallel()
	x, cache := cutFolder(t, newFolder(t)), t.TempDir()
	extractAndCompare(t, x, cache+"/a")
	must(t, os.Chmod(cache+"/a/files/images/0/a 0.jpg", 0o644))
	writeFile(t, cache+"/a/files/images/0/a 0.jpg", make([]byte, 9000))
	writeFile(t, cache+"/a/files/labels.cache", nil)
	Salvage(t.Context(), x, cache+"/a", cache+"/spare")
	must(t, os.RemoveAll(cache+"/a"))
	if got := extractAndCompare(t, x, cache+"/a"); got != x.chunks[0].Size {
		t.Errorf("fetched %d bytes, want only the chunk of the changed file", got)
	}
}

func TestLinksAreFollowed(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	writeFile(t, top+"/blobs/1", []byte("weights"))
	must(t, os.Mkdir(top+"/model", 0o755))
	for name, target := range map[string]string{"file": "../blobs/1", "folder": "../blobs", "up": "..", "self": ".", "broken": "gone"} {
		must(t, os.Symlink(target, top+"/model/"+name))
	}
	if got := extractAndCompare(t, cutFolder(t, top+"/model"), top+"/copy"); got != 14 {
		t.Errorf("fetched %d bytes, want the weights twice", got)
	}
}

func TestIsInPlace(t *testing.T) {
	t.Parallel()
	asCopy := func(x *Index) {
		for _, f := range x.files {
			f.ChangedNs = 1
		}
	}
	for name, tt := range map[string]struct {
		change       func(x *Index)
		writtenAfter time.Time
		want         bool
	}{
		"same files":                       {change: func(*Index) {}, want: true},
		"shared, and a task has moved one": {change: func(x *Index) { must(t, os.Rename(x.Root+"/a", x.Root+"/c")) }, want: true},
		"exact copy":                       {change: asCopy, want: true},
		"no folder":                        {change: func(x *Index) { x.Root += "/x" }},
		"copy that lacks a file":           {change: func(x *Index) { asCopy(x); os.Remove(x.Root + "/a") }},
		"copy with another file":           {change: func(x *Index) { asCopy(x); writeFile(t, x.Root+"/c", nil) }},
		"copy with another version":        {change: func(x *Index) { asCopy(x); x.files[0].ModifiedNs++ }},
		"written by an earlier step":       {change: func(x *Index) { asCopy(x); x.files[0].ModifiedNs++ }, writtenAfter: time.Unix(1, 0), want: true},
		"old snapshot of the disk":         {change: func(x *Index) { x.files[0].ModifiedNs++; x.files[0].ChangedNs++ }},
	} {
		root := t.TempDir()
		writeFile(t, root+"/a", []byte("1"))
		writeFile(t, root+"/b", []byte("2"))
		x := cutFolder(t, root)
		tt.change(x)
		if got := x.IsInPlace(t.Context(), tt.writtenAfter); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestReaderFetchesWhatIsRead(t *testing.T) {
	t.Parallel()
	x := cutFolder(t, newFolder(t))
	var bytes atomic.Int64
	model, err := NewReader(x, countingSource(x, &bytes, maxBytes)).Open(t.Context(), x.Root+"/model.bin")
	must(t, err)
	for range 2 {
		got := make([]byte, 10)
		_, err := model.ReadAt(got, testPieceBytes-5)
		if err != nil || !cmp.Equal(got, noise(255, testPieceBytes+5)[testPieceBytes-5:]) || bytes.Load() != 2*testPieceBytes {
			t.Errorf("got %x, %v, with %d bytes fetched", got, err, bytes.Load())
		}
	}
}

func TestDigestsAreRemembered(t *testing.T) {
	t.Parallel()
	root, dir := t.TempDir(), t.TempDir()
	for n, name := range []string{"/changed", "/fresh", "/same"} {
		writeFile(t, root+name, noise(byte(n), testPieceBytes))
	}
	x := cutFolder(t, root)
	cache := openDigestCache(dir, x)
	for n, age := range []time.Duration{time.Minute, 0, time.Minute} {
		cache.put(n, time.Unix(0, x.files[n].ChangedNs).Add(age))
	}
	cache.save()
	writeFile(t, root+"/changed", noise(9, testPieceBytes))
	var read atomic.Int64
	again, err := Cut(t.Context(), root, listAll(t, root), Options{WholeFolder: true, CacheDir: dir, OnProgress: func(_, total int64) { read.Store(total) }})
	must(t, err)
	if read.Load() != 2*testPieceBytes || !cmp.Equal(again.digest, cutFolder(t, root).digest) {
		t.Errorf("read %d bytes; want two files, and the same index as without a cache", read.Load())
	}
}

func TestLender(t *testing.T) {
	t.Parallel()
	root, lender := t.TempDir(), &Lender{Dir: t.TempDir()}
	writeFile(t, root+"/a", []byte("one"))
	must(t, Lend(lender.Dir, cutFolder(t, root)))
	for _, tt := range []struct{ written, asked, want string }{
		{"one", "one", "one <nil>"}, {"two", "two", " <nil>"}, {"two", "one", " " + root + "/a has changed since the submit"},
	} {
		writeFile(t, root+"/a", []byte(tt.written))
		content, err := lender.ReadBlob(digestOf([]byte(tt.asked)))
		if got := fmt.Sprintf("%s %v", content, err); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}

func TestLenderIgnoresIndexesOfOthers(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	writeFile(t, root+"/a", []byte("one"))
	x := cutFolder(t, root)
	changes := map[string]func(path string) error{
		"writable": func(path string) error { return os.Chmod(path, 0o660) },
		"a link": func(path string) error {
			return errors.Join(os.Rename(path, path+"-blob"), os.Symlink(path+"-blob", path))
		},
	}
	if os.Geteuid() == 0 {
		changes["of another user"] = func(path string) error { return os.Chown(path, 1, 1) }
	}
	for name, change := range changes {
		lender := &Lender{Dir: t.TempDir()}
		must(t, Lend(lender.Dir, x))
		must(t, change(fmt.Sprintf("%s/%x", lender.Dir, x.digest)))
		if content, _ := lender.ReadBlob(digestOf([]byte("one"))); content != nil || lender.Lends(x.digest) {
			t.Errorf("an index that is %s lends %q", name, content)
		}
	}
}

func TestTooLargeIsRefusedUnread(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	writeFile(t, root+"/a", nil)
	must(t, os.Truncate(root+"/a", maxBytes+1))
	if _, err := Cut(t.Context(), root, listAll(t, root), Options{}); !errors.Is(err, errTooLarge) {
		t.Errorf("got %v", err)
	}
}

func FuzzParseIndex(f *testing.F) {
	for _, name := range []string{"a", "../a", "/a", "a/../../b", ""} {
		f.Add(name, int64(1), int64(1))
	}
	f.Add("a", int64(2), int64(1))
	f.Add("a", int64(-1), int64(-1))
	f.Fuzz(func(t *testing.T, name string, fileBytes, chunkBytes int64) {
		encoded, err := encodeIndex(&volleyv1.BundleIndex{Root: []byte("/r"), Files: []*file{{Path: []byte(name), Size: fileBytes}}, Chunks: []*chunk{{Digest: digestOf(nil), Size: chunkBytes}}})
		must(t, err)
		if _, err := parseIndex(encoded); err == nil && (!filepath.IsLocal(name) || fileBytes != chunkBytes || fileBytes <= 0) {
			t.Error("a bad index is accepted")
		}
	})
}

func TestExtractReadsSoundChunksFromTheBlobDir(t *testing.T) {
	t.Parallel()
	x := cutFolder(t, newFolder(t))
	blobDir := t.TempDir()
	blobs := x.Blobs()
	for n, b := range blobs {
		content, err := b.Read(nil)
		must(t, err)
		if n == 0 {
			content[0]++
		}
		if n != 1 {
			writeFile(t, fmt.Sprintf("%s/%x", blobDir, b.Digest), content)
		}
	}
	var fetched atomic.Int64
	dir := t.TempDir() + "/copy"
	must(t, Extract(t.Context(), x, dir, ExtractOptions{
		Source: countingSource(x, &fetched, maxBytes), BlobDir: blobDir, MakeRoom: func(int64) error { return nil }, AddBytes: func(int64) {},
	}))
	if want := blobs[0].Size + blobs[1].Size; fetched.Load() != want {
		t.Errorf("%d bytes were fetched, want the %d of the damaged and the missing chunk", fetched.Load(), want)
	}
	if !maps.Equal(describeFolder(t, x.Root), describeFolder(t, dir+"/"+FilesDir)) {
		t.Error("the copy differs")
	}
}
