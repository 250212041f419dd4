// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"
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

type zeros struct{}

func (zeros) Read(b []byte) (int, error) { clear(b); return len(b), nil }

// TestDamage: a blob whose file was damaged is found when it is first used after a
// start, or by Scrub, and is not there then; storing it again mends it.
func TestDamage(t *testing.T) {
	t.Parallel()
	for name, use := range map[string]func(*Store, []byte) (bool, error){
		"has":  (*Store).Has,
		"keep": (*Store).Keep,
		"open": func(s *Store, d []byte) (bool, error) {
			f, err := s.Open(d)
			if errors.Is(err, ErrNotFound) {
				return false, nil
			}
			if err != nil {
				return false, err
			}
			return true, f.Close()
		},
		"scrub": func(s *Store, d []byte) (bool, error) {
			n, err := s.Scrub(t.Context())
			if err != nil {
				return false, err
			}
			has, err := s.Has(d)
			if (n == 1) == has {
				t.Errorf("%d were damaged, and it is there: %v", n, has)
			}
			return has, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			s, err := Open(dir)
			if err != nil {
				t.Fatal(err)
			}
			content := bytes.Repeat([]byte("data"), 1000)
			sum := sha256.Sum256(content)
			store(t, s, content)
			store(t, s, []byte("another"))
			path, err := s.path(sum[:])
			if err != nil {
				t.Fatal(err)
			}
			for bit := range 8 {
				bad := bytes.Clone(content)
				bad[len(bad)/8*bit] ^= 1 << bit
				if err := os.WriteFile(path, bad, 0o600); err != nil {
					t.Fatal(err)
				}
				if s, err = Open(dir); err != nil {
					t.Fatal(err)
				}
				var told []string
				s.OnDamage(func(p string) { told = append(told, p) })
				if has, err := use(s, sum[:]); has || err != nil {
					t.Fatalf("bit %d: there: %v, %v", bit, has, err)
				}
				if len(told) != 1 || told[0] != path {
					t.Errorf("told of %v", told)
				}
				if all, err := s.All(); err != nil || len(all) != 1 {
					t.Errorf("%x, %v", all, err)
				}
				store(t, s, content)
				if has, err := use(s, sum[:]); !has || err != nil {
					t.Fatalf("bit %d: stored again, and there: %v, %v", bit, has, err)
				}
			}
		})
	}
}

// TestLargeBlobsAreVerifiedDaily: the next process takes a large blob as it is, unless it
// was cut off, or nobody has looked at it for a day.
func TestLargeBlobsAreVerifiedDaily(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	h := sha256.New()
	if _, err := io.Copy(h, io.LimitReader(zeros{}, largeBytes)); err != nil {
		t.Fatal(err)
	}
	digest := h.Sum(nil)
	path, err := s.path(digest)
	if err != nil {
		t.Fatal(err)
	}
	has := func(want bool, when string) {
		t.Helper()
		s, err := Open(dir) // as the next process does
		if err != nil {
			t.Fatal(err)
		}
		if got, err := s.Has(digest); err != nil || got != want {
			t.Errorf("%s: Has is %v, %v, want %v", when, got, err, want)
		}
	}
	// A sparse file of zeros: the disk holds nothing of it.
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, largeBytes); err != nil {
		t.Fatal(err)
	}
	has(true, "first")
	damage, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer damage.Close()
	if _, err := damage.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	has(true, "within the day")
	// Whoever reads it gets nothing wrong.
	if s, err = Open(dir); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Open(digest); !errors.Is(err, ErrNotFound) {
		t.Errorf("Open of a damaged one: %v", err)
	}
	if err := errors.Join(os.WriteFile(path, []byte("x"), 0o600), os.Truncate(path, largeBytes)); err != nil {
		t.Fatal(err)
	}
	has(true, "another one of this size")
	old := time.Now().Add(-2 * verifyEvery)
	if err := os.Chtimes(s.markerPath(digest), old, old); err != nil {
		t.Fatal(err)
	}
	has(false, "a day later")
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
