// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/objstoretest"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// tree writes files, folders ("name/") and links ("name" -> "->target").
func tree(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		var err error
		switch {
		case name[len(name)-1] == '/':
			err = os.MkdirAll(path, 0o750)
		case len(text) > 2 && text[:2] == "->":
			err = os.Symlink(text[2:], path)
		default:
			err = os.WriteFile(path, []byte(text), 0o640)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// shown is what a directory has: type, permissions, time and content of each file.
func shown(t *testing.T, dir string) map[string]string {
	t.Helper()
	out := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		text := ""
		switch {
		case info.Mode().IsRegular():
			b, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			text = string(b)
		case info.Mode()&fs.ModeSymlink != 0:
			if text, err = os.Readlink(path); err != nil {
				return err
			}
		}
		name, err := filepath.Rel(dir, path)
		out[name] = fmt.Sprint(info.Mode(), info.ModTime().UnixNano()) + text
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func same(t *testing.T, got, want map[string]string) {
	t.Helper()
	for name, w := range want {
		if g := got[name]; g != w {
			t.Errorf("%s is %.80q, want %.80q", name, g, w)
		}
	}
	for name := range got {
		if _, ok := want[name]; !ok {
			t.Errorf("there is %s", name)
		}
	}
}

func noise(seed uint64, n int) string {
	b := make([]byte, n)
	r := rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)})
	_, _ = r.Read(b)
	return string(b)
}

func openDir(t *testing.T) objstore.Store {
	t.Helper()
	s, err := objstore.OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func open(t *testing.T, r *Repo, lease uint64) *History {
	t.Helper()
	l, err := r.Open(t.Context(), "c/1/0", Attempt{Lease: lease, Node: "n"})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func commit(t *testing.T, l *History, dir string, note *checkpointv1.Note) *checkpointv1.Commit {
	t.Helper()
	c, err := l.Commit(t.Context(), dir, note)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestRoundTrip: what was committed comes back, on another machine, to the bit and the
// nanosecond, and what did not change is not sent again.
func TestRoundTrip(t *testing.T) {
	t.Parallel()
	store := openDir(t)
	dir := filepath.Join(t.TempDir(), "ckpt")
	tree(t, dir, map[string]string{
		"model.bin": noise(1, 2*blockSize+12345), "exact.bin": noise(2, blockSize), "small/a": "a", "small/b": "b", "small/none": "",
		"empty/": "", "latest": "->model.bin", "gone": "->nowhere", "name with\nbreak \xff": "x", "large": noise(3, smallFileBytes),
	})
	if err := os.Chmod(filepath.Join(dir, "small/b"), 0o400); err != nil {
		t.Fatal(err)
	}
	want := shown(t, dir)
	l := open(t, NewRepo(store), 1)
	first := commit(t, l, dir, nil)
	if first.GetNumber() != 1 || first.GetFiles() != 11 || first.GetSent() != first.GetBytes() {
		t.Errorf("first %v", first)
	}
	if again := commit(t, l, dir, nil); again.GetNumber() != 1 {
		t.Errorf("nothing has changed, and there is %v", again)
	}

	other := open(t, NewRepo(store), 2)
	back := filepath.Join(t.TempDir(), "a", "ckpt")
	if c, err := other.Restore(t.Context(), back); err != nil || c.GetNumber() != 1 {
		t.Fatal(c, err)
	}
	same(t, shown(t, back), want)
	if again := commit(t, other, back, nil); again.GetNumber() != 1 {
		t.Errorf("nothing has changed since it was restored, and there is %v", again)
	}
	// One byte of a large file costs its block.
	f, err := os.OpenFile(filepath.Join(back, "model.bin"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("!"), blockSize+7); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if c := commit(t, other, back, nil); c.GetNumber() != 2 || c.GetSent() != blockSize {
		t.Errorf("after one byte: %v", c)
	}
	if _, err := l.Commit(t.Context(), dir, &checkpointv1.Note{}); !errors.Is(err, ErrFenced) {
		t.Errorf("an attempt that was replaced: %v", err)
	}
	if _, err := NewRepo(store).Open(t.Context(), "c/1/0", Attempt{Lease: 1}); !errors.Is(err, ErrFenced) {
		t.Errorf("an earlier attempt comes back: %v", err)
	}
	want = shown(t, back)
	once := filepath.Join(t.TempDir(), "once")
	if _, err := NewRepo(store).Get(t.Context(), "c/1/0", 0, once); err != nil {
		t.Fatal(err)
	}
	same(t, shown(t, once), want)
	if _, err := NewRepo(store).Get(t.Context(), "c/1/0", 1, filepath.Join(t.TempDir(), "x")); !errors.Is(err, ErrNoCheckpoint) {
		t.Errorf("one that was not kept: %v", err)
	}
	if _, err := other.Restore(t.Context(), back); err == nil {
		t.Error("a directory with files was overwritten")
	}
	same(t, shown(t, back), want)
}

// TestManySmall: five thousand files are few objects.
//
//test:system
//test:norace
func TestManySmall(t *testing.T) {
	t.Parallel()
	const n = 5_000
	store := openDir(t)
	dir := t.TempDir()
	for i := range n {
		if i%1000 == 0 {
			if err := os.Mkdir(filepath.Join(dir, fmt.Sprint(i/1000)), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i/1000), fmt.Sprint(i)), fmt.Append(nil, "record ", i), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	l := open(t, NewRepo(store), 1)
	if c := commit(t, l, dir, nil); c.GetFiles() != n+n/1000 {
		t.Errorf("%v", c)
	}
	if got := objects(t, store); got > 20 {
		t.Errorf("%d objects", got)
	}
	back := filepath.Join(t.TempDir(), "back")
	begin := time.Now()
	if _, err := open(t, NewRepo(store), 2).Restore(t.Context(), back); err != nil {
		t.Fatal(err)
	}
	t.Logf("restored in %v", time.Since(begin))
	b, err := os.ReadFile(filepath.Join(back, "4", "4999"))
	if string(b) != "record 4999" {
		t.Errorf("%q, %v", b, err)
	}
}

func objects(t *testing.T, s objstore.Store) (n int) {
	t.Helper()
	for _, err := range s.List(context.WithoutCancel(t.Context()), "") {
		if err != nil {
			t.Fatal(err)
		}
		n++
	}
	return n
}

func readAll(t *testing.T, s objstore.Store, key string) string {
	t.Helper()
	r, _, err := s.Get(t.Context(), key, 0, -1)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	b, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// TestInheritCondemned: a line that begins with the checkpoint of another names no block that
// is about to be deleted, though the other one does.
func TestInheritCondemned(t *testing.T) {
	t.Parallel()
	mem := &memory{time: time.Unix(1_800_000_000, 0), objects: map[string]stored{}}
	dir := t.TempDir()
	tree(t, dir, map[string]string{"model": noise(1, 100)})
	writer := newRepo(mem, mem.now)
	if _, _, err := writer.blocks.put(t.Context(), []byte(noise(1, 100))); err != nil { // and nothing names it
		t.Fatal(err)
	}
	mem.pass(DeleteDelay + time.Hour)
	if err := writer.blocks.refreshCondemned(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := newRepo(mem, mem.now).Collect(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	// The writer has read what is condemned before that, and finds the block.
	commit(t, open(t, writer, 1), dir, nil)
	l, err := newRepo(mem, mem.now).Open(t.Context(), "c/2/0", Attempt{Lease: 2, From: []Source{{History: "c/1/0", Required: true}}})
	if err != nil {
		t.Fatal(err)
	}
	m, err := l.repo.readManifest(t.Context(), l.name, l.Last())
	if err != nil || len(m.GetBlocks()) != 1 || m.GetBlocks()[0].GetGeneration() != 1 {
		t.Errorf("it names %v: %v", m.GetBlocks(), err)
	}
	if _, err := writer.Drop(t.Context(), "c/1/0"); err != nil {
		t.Fatal(err)
	}
	mem.pass(DeleteDelay + time.Hour)
	if c, err := newRepo(mem, mem.now).Collect(t.Context(), false); err != nil || c.Deleted.Blocks != 1 {
		t.Errorf("collected %+v, %v", c, err)
	}
	got := filepath.Join(t.TempDir(), "got")
	if _, err := l.Restore(t.Context(), got); err != nil {
		t.Fatal(err)
	}
	same(t, shown(t, got), shown(t, dir))
}

// touching calls do before each block is written.
type touching struct {
	objstore.Store
	do func()
}

func (s touching) Put(ctx context.Context, key string, body io.ReadSeeker, cond objstore.Condition) (objstore.Object, error) {
	if strings.HasPrefix(key, "blocks/") {
		s.do()
	}
	return s.Store.Put(ctx, key, body, cond)
}

// TestCommitQuiet: a task changes its files while a checkpoint is made that it has not asked
// for. There is none then: one file of before with another of after is nothing that it has
// ever had.
func TestCommitQuiet(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		// before is done just before, and meanwhile when the first block is sent.
		before, meanwhile func(dir string) error
		want              error
	}{
		{"at rest", nil, nil, nil},
		{"written", nil, func(dir string) error { return os.WriteFile(filepath.Join(dir, "a"), []byte("new"), 0o600) }, ErrNeverQuiet},
		{"removed", nil, func(dir string) error { return os.Remove(filepath.Join(dir, "a")) }, ErrNeverQuiet},
		{"added", nil, func(dir string) error { return os.WriteFile(filepath.Join(dir, "c"), nil, 0o600) }, ErrNeverQuiet},
		{"removed before", func(dir string) error { return os.Remove(filepath.Join(dir, "a")) }, nil, ErrNeverQuiet},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			tree(t, dir, map[string]string{"a": "old", "b": noise(1, 2<<20)})
			old := time.Now().Add(-time.Minute)
			for _, name := range []string{"a", "b", "."} {
				if err := os.Chtimes(filepath.Join(dir, name), old, old); err != nil {
					t.Fatal(err)
				}
			}
			var once sync.Once
			l := open(t, NewRepo(touching{openDir(t), func() {
				once.Do(func() {
					if tt.meanwhile != nil {
						if err := tt.meanwhile(dir); err != nil {
							t.Error(err)
						}
					}
				})
			}}), 1)
			if quiet, err := l.IsQuiet(dir); !quiet || err != nil {
				t.Fatalf("quiet: %v, %v", quiet, err)
			}
			if tt.before != nil {
				if err := tt.before(dir); err != nil {
					t.Fatal(err)
				}
			}
			c, err := l.CommitQuiet(t.Context(), dir)
			if !errors.Is(err, tt.want) || (err == nil) != (c != nil) || (l.Last() == nil) != (tt.want != nil) {
				t.Errorf("%v, %v; want %v", c, err, tt.want)
			}
		})
	}
}

// TestOpenFails: whoever could not take over a line has none. With one he would find no
// checkpoints in it, and begin from nothing.
func TestOpenFails(t *testing.T) {
	t.Parallel()
	store := objstoretest.NewFaulty(openDir(t), 1, objstoretest.Faults{Before: 1})
	if l, err := NewRepo(store).Open(t.Context(), "c/1/0", Attempt{Lease: 1}); l != nil || !errors.Is(err, objstoretest.ErrInjected) {
		t.Errorf("%v, %v", l, err)
	}
}

func TestOnlySavedVersionsAreRemoved(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	h := open(t, NewRepo(openDir(t)), 1)
	large := noise(1, smallFileBytes)
	if err := errors.Join(overwrite(dir, "saved.pt", large), overwrite(dir, "changed.pt", large)); err != nil {
		t.Fatal(err)
	}
	commit(t, h, dir, nil)
	if err := errors.Join(overwrite(dir, "changed.pt", large+"more"), overwrite(dir, "new.pt", large)); err != nil {
		t.Fatal(err)
	}
	want := shown(t, dir)
	delete(want, "saved.pt")
	h.RemoveLargeSavedFiles(dir)
	same(t, shown(t, dir), want)
}
