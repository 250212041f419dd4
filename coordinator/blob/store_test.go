// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

func store(t *testing.T, s *Store, content []byte) {
	t.Helper()
	sum := sha256.Sum256(content)
	w, err := s.Create(sum[:])
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(content); err != nil {
		t.Fatal(err)
	}
	if err := w.Commit(); err != nil {
		t.Fatal(err)
	}
}

func TestStoreRoundTrip(t *testing.T) {
	t.Parallel()
	s, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	content := []byte("print('hello')\n")
	sum := sha256.Sum256(content)
	if has, err := s.Has(sum[:]); has || err != nil {
		t.Fatalf("Has before = %v, %v", has, err)
	}
	var wg sync.WaitGroup
	for range 8 { // the same content at the same time
		wg.Go(func() { store(t, s, content) })
	}
	wg.Wait()
	f, err := s.Open(sum[:])
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	got, err := io.ReadAll(f)
	if err != nil || !bytes.Equal(got, content) {
		t.Fatalf("read %q, %v", got, err)
	}
	all, err := s.All()
	if err != nil || len(all) != 1 || !bytes.Equal(all[0], sum[:]) {
		t.Fatalf("All = %x, %v", all, err)
	}
	if err := errors.Join(s.Remove(sum[:]), s.Remove(sum[:])); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Open(sum[:]); !errors.Is(err, ErrNotFound) {
		t.Fatalf("Open after Remove: %v", err)
	}
}

func TestStoreRefuses(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256([]byte("announced"))
	w, err := s.Create(sum[:])
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write([]byte("received")); err != nil {
		t.Fatal(err)
	}
	if err := w.Commit(); !errors.Is(err, ErrDigest) {
		t.Errorf("Commit of other content: %v", err)
	}
	if _, err := s.Create([]byte("short")); !errors.Is(err, ErrDigest) {
		t.Errorf("Create with a short digest: %v", err)
	}
	if w, err = s.Create(sum[:]); err != nil {
		t.Fatal(err)
	}
	w.size = MaxSize // as if so much had come already
	if _, err := w.Write([]byte("x")); !errors.Is(err, ErrTooLarge) {
		t.Errorf("too large: %v", err)
	}
	w.Abort()
	if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestOpenRemovesPartial(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, ".partial-1"), []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(dir); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// TestDamage: a damaged blob is found when it is read, also by the process that wrote it, and not when it is only named.
// It is missing then, and storing it again mends it.
func TestDamage(t *testing.T) {
	t.Parallel()
	content := bytes.Repeat([]byte("data"), 1000)
	other := []byte("another")
	digest := digestOf(content)
	open := func(s *Store) error {
		f, err := s.Open(digest)
		if err == nil {
			err = f.Close()
		}
		return err
	}
	openSection := func(s *Store) error {
		section, err := s.OpenSection(digest)
		if err == nil {
			err = section.Close()
		}
		return err
	}
	scrub := func(s *Store) error {
		damaged, err := s.Scrub(t.Context())
		if damaged == 1 && err == nil {
			return ErrNotFound
		}
		return err
	}
	for place, put := range map[string]func(*testing.T, *Store, []byte){
		"file": store, "pack": func(t *testing.T, s *Store, content []byte) { storeBatch(t, s, other, content) },
	} {
		for name, tt := range map[string]struct {
			read     func(*Store) error
			restarts bool
		}{
			"open": {open, true}, "section": {openSection, true}, "section of the writer": {openSection, false},
			"scrub": {scrub, true}, "scrub of the writer": {scrub, false},
		} {
			t.Run(place+"/"+name, func(t *testing.T) {
				t.Parallel()
				s := openStore(t, t.TempDir())
				put(t, s, other)
				put(t, s, content)
				path := damageContent(t, s.dir, content)
				if tt.restarts {
					s = openStore(t, s.dir)
				}
				var told []string
				s.OnDamage(func(path string) { told = append(told, path) })
				if has, err := s.Keep(digest); !has || err != nil {
					t.Fatalf("Keep has read it: %v, %v", has, err)
				}
				if err := tt.read(s); !errors.Is(err, ErrNotFound) || !slices.Equal(told, []string{path}) {
					t.Fatalf("read: %v; told of %v", err, told)
				}
				wantBlobs(t, openStore(t, s.dir), other)
				put(t, s, content)
				wantBlobs(t, s, other, content)
			})
		}
	}
}

func TestArchive(t *testing.T) {
	t.Parallel()
	from, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	contents := [][]byte{[]byte("first"), {}, bytes.Repeat([]byte("x"), 100_000)}
	var digests [][]byte
	for _, c := range contents {
		store(t, from, c)
		d := sha256.Sum256(c)
		digests = append(digests, d[:])
	}
	gone := sha256.Sum256([]byte("gone"))
	var archive bytes.Buffer
	if err := from.WriteArchive(&archive, append(digests, gone[:])); err != nil {
		t.Fatal(err)
	}
	whole := archive.Bytes()
	to, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if n, err := to.ReadArchive(bytes.NewReader(whole)); n != len(contents) || err != nil {
		t.Fatalf("%d blobs: %v", n, err)
	}
	for i, d := range digests {
		f, err := to.Open(d)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(f); err != nil || !bytes.Equal(got, contents[i]) {
			t.Errorf("blob %d has %d bytes: %v", i, len(got), err)
		}
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	}
	if n, err := to.ReadArchive(bytes.NewReader(nil)); n != 0 || err != nil {
		t.Errorf("nothing: %d, %v", n, err)
	}
	damaged := bytes.Clone(whole)
	damaged[len(archiveHead)+sha256.Size+8] ^= 1
	for name, b := range map[string][]byte{"damaged": damaged, "cut off": whole[:len(whole)-1], "cut in a blob": whole[:1000], "something else": []byte("something else entirely")} {
		if _, err := to.ReadArchive(bytes.NewReader(b)); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func TestFilesOfTheUserAreNoDamagedBlobs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	foreigntest.Plant(t, dir, "pack-list.txt", ".partitions", "model.pt")
	s, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.RemoveAllBefore([][]byte{make([]byte, 32)}, time.Now()); err != nil {
		t.Error(err)
	}
}
