// SPDX-License-Identifier: Apache-2.0

package output

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore"
)

const theNode = "0198-node"

func openObjects(t testing.TB) objstore.Store {
	t.Helper()
	d, err := objstore.OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// kept reads an attempt from the store, as another worker would.
func kept(t testing.TB, a *Archive, ref Ref, stream Stream, from int64) string {
	t.Helper()
	var b bytes.Buffer
	if err := a.Read(t.Context(), theNode, ref, stream, from, &b); err != nil {
		t.Fatalf("read %s %s from the archive: %v", ref, stream, err)
	}
	return b.String()
}

func send(t testing.TB, x *Sender, a *Archive, epoch uint64) {
	t.Helper()
	if err := x.Send(t.Context(), a, theNode, epoch); err != nil {
		t.Fatal(err)
	}
}

func packs(t testing.TB, a *Archive) []Pack {
	t.Helper()
	list, err := a.Packs(t.Context(), theNode)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func TestArchive(t *testing.T) {
	t.Parallel()
	dir, objects := t.TempDir(), openObjects(t)
	a := NewArchive(objects, "c1")
	s := openStore(t, dir, Options{})
	x := s.NewSender(func(job uint64) []Run {
		if job == 3 {
			return []Run{{0, 10}, {10, 5}}
		}
		return nil
	})
	send(t, x, a, 7)
	if n := len(packs(t, a)); n != 0 {
		t.Errorf("%d objects for no output", n)
	}
	one, two := s.Slot(0), s.Slot(1)
	attemptOf(t, one, Ref{1, 5, 1}, "five", "")
	attemptOf(t, two, Ref{1, 3, 1}, "three", "error of three")
	attemptOf(t, one, Ref{1, 4, 1}, "", "")
	attemptOf(t, one, Ref{2, 5, 1}, "", "only errors")
	attemptOf(t, two, Ref{1, 5, 2}, "five again", "x")
	attemptOf(t, one, Ref{3, 10, 1}, "of ten to fourteen", "")
	open, _ := begin(t, one, Ref{1, 6, 1})
	put(t, open, "not yet")
	send(t, x, a, 7)
	for _, tt := range []struct {
		ref    Ref
		stream Stream
		from   int64
		want   string
	}{
		{Ref{1, 5, 1}, Stdout, 0, "five"},
		{Ref{1, 5, 1}, Stderr, 0, ""},
		{Ref{1, 5, 2}, Stdout, -5, "again"},
		{Ref{1, 5, 2}, Stderr, 0, "x"},
		{Ref{1, 3, 1}, Stderr, 9, "three"},
		{Ref{1, 4, 1}, Stdout, 0, ""},
		{Ref{2, 5, 1}, Stderr, -1000, "only errors"},
		{Ref{3, 10, 1}, Stdout, 0, "of ten to fourteen"},
		{Ref{3, 14, 1}, Stdout, 0, "of ten to fourteen"},
	} {
		if got := kept(t, a, tt.ref, tt.stream, tt.from); got != tt.want {
			t.Errorf("%s %s from %d: %q, want %q", tt.ref, tt.stream, tt.from, got, tt.want)
		}
	}
	for _, ref := range []Ref{{1, 6, 1}, {1, 5, 3}, {3, 15, 1}, {3, 9, 1}, {9, 0, 1}} {
		if err := a.Read(t.Context(), theNode, ref, Stdout, 0, &bytes.Buffer{}); !errors.Is(err, ErrNotFound) {
			t.Errorf("%s: %v, want ErrNotFound", ref, err)
		}
	}
	if err := a.Read(t.Context(), "another", Ref{1, 5, 1}, Stdout, 0, &bytes.Buffer{}); !errors.Is(err, ErrNotFound) {
		t.Errorf("of another node: %v, want ErrNotFound", err)
	}
	end(t, one)
	send(t, x, a, 7)
	if got := kept(t, a, Ref{1, 6, 1}, Stdout, 0); got != "not yet" {
		t.Errorf("what has ended since is %q", got)
	}

	// The next process sends nothing again, and what is new.
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	before := len(packs(t, a))
	s = openStore(t, dir, Options{})
	x = s.NewSender(nil)
	send(t, x, a, 8)
	sent := int64(0)
	for _, p := range packs(t, a)[:len(packs(t, a))-before] {
		sent += p.Bytes
	}
	if sent > 100 {
		t.Errorf("%d bytes were sent again", sent)
	}
	attemptOf(t, s.Slot(0), Ref{1, 7, 1}, "later", "")
	send(t, x, a, 8)
	if got := kept(t, a, Ref{1, 7, 1}, Stdout, 0); got != "later" {
		t.Errorf("after a restart: %q", got)
	}
}

// TestRunningAttempts: the end of what a long attempt has written is in the archive while it
// runs, and all of it when it has ended.
func TestRunningAttempts(t *testing.T) {
	t.Parallel()
	a := NewArchive(openObjects(t), "c1")
	s := openStore(t, t.TempDir(), Options{})
	x := s.NewSender(nil)
	slot, ref := s.Slot(0), Ref{4, 2, 1}
	attemptOf(t, slot, Ref{4, 1, 1}, "before", "")
	out, errs := begin(t, slot, ref)
	put(t, out, "begins\n")
	send(t, x, a, 1)
	if n := len(packs(t, a)); n != 1 {
		t.Errorf("%d objects when it has just begun", n)
	}
	send(t, x, a, 1)
	if got := kept(t, a, ref, Stdout, 0); got != "begins\n" {
		t.Errorf("%q is there of a running attempt", got)
	}
	before := packs(t, a)
	send(t, x, a, 1)
	if got := packs(t, a); got[0].Key != before[0].Key {
		t.Error("it was sent again though nothing was new")
	}
	long := strings.Repeat("0123456789abcde\n", runningBytes/16)
	put(t, out, long)
	put(t, errs, "trouble")
	send(t, x, a, 1)
	b := NewArchive(a.store, "c1") // another worker, which has no list yet
	if got := kept(t, b, ref, Stdout, 0); got != long {
		t.Errorf("%d bytes are there, want the last %d", len(got), len(long))
	}
	if got := kept(t, b, ref, Stderr, 0); got != "trouble" {
		t.Errorf("stderr: %q", got)
	}
	end(t, slot)
	attemptOf(t, slot, Ref{4, 3, 1}, "after", "")
	send(t, x, a, 1)
	if got := kept(t, NewArchive(a.store, "c1"), ref, Stdout, 0); got != "begins\n"+long {
		t.Errorf("%d bytes when it has ended", len(got))
	}
	if n := len(packs(t, a)); n != 1 {
		t.Errorf("%d objects in the end", n)
	}
}

// TestFewObjects: a worker whose tasks end one by one leaves few objects, and sends little more
// than they wrote.
func TestFewObjects(t *testing.T) {
	t.Parallel()
	counted := &countingStore{Store: openObjects(t)}
	a := NewArchive(counted, "c1")
	s := openStore(t, t.TempDir(), Options{})
	x := s.NewSender(nil)
	const n = 500
	text := strings.Repeat("x", 1000)
	for i := range uint64(n) {
		attemptOf(t, s.Slot(0), Ref{1, i, 1}, text, fmt.Sprint(i))
		send(t, x, a, 1)
	}
	if got := len(packs(t, a)); got > 10 {
		t.Errorf("%d objects for %d rounds", got, n)
	}
	if most := int64(12 * n * 1000); counted.written > most {
		t.Errorf("%d bytes written for %d of output", counted.written, n*1000)
	}
	for i := range uint64(n) {
		if got := kept(t, a, Ref{1, i, 1}, Stderr, 0); got != fmt.Sprint(i) {
			t.Fatalf("index %d has %q", i, got)
		}
	}
}

type countingStore struct {
	objstore.Store
	written int64
}

func (s *countingStore) Put(ctx context.Context, key string, body io.ReadSeeker, cond objstore.Condition) (objstore.Object, error) {
	o, err := s.Store.Put(ctx, key, body, cond)
	s.written += o.Size
	return o, err
}

// TestLostSegment: files that somebody has deleted here stay in the archive, and hold up
// nothing that comes after them.
func TestLostSegment(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a := NewArchive(openObjects(t), "c1")
	s := openStore(t, dir, Options{})
	x := s.NewSender(nil)
	attemptOf(t, s.Slot(0), Ref{1, 0, 1}, "sent", "")
	send(t, x, a, 1)
	attemptOf(t, s.Slot(0), Ref{1, 1, 1}, "not sent", "")
	files, err := filepath.Glob(filepath.Join(dir, "*.out"))
	if err != nil || len(files) != 1 {
		t.Fatal(files, err)
	}
	if err := os.Remove(files[0]); err != nil {
		t.Fatal(err)
	}
	attemptOf(t, s.Slot(1), Ref{1, 2, 1}, "this is longer than what was sent before it", "")
	send(t, x, a, 1)
	if got := kept(t, a, Ref{1, 0, 1}, Stdout, 0); got != "sent" {
		t.Errorf("what was sent is %q", got)
	}
	if got := kept(t, a, Ref{1, 2, 1}, Stdout, 0); !strings.HasPrefix(got, "this is") {
		t.Errorf("what came after is %q", got)
	}
}

// TestDamagedPack: an object that is not what was written is an error, not output.
func TestDamagedPack(t *testing.T) {
	t.Parallel()
	objects := openObjects(t)
	a := NewArchive(objects, "c1")
	s := openStore(t, t.TempDir(), Options{})
	attemptOf(t, s.Slot(0), Ref{1, 0, 1}, "text", "")
	send(t, s.NewSender(nil), a, 1)
	key := packs(t, a)[0].Key
	whole, err := a.getRange(t.Context(), key, 0, -1)
	if err != nil {
		t.Fatal(err)
	}
	for name, bad := range map[string][]byte{
		"empty":     {},
		"cut short": whole[:packHeader+3],
		"flipped":   append(append([]byte{}, whole[:packHeader+9]...), append([]byte{whole[packHeader+9] ^ 1}, whole[packHeader+10:]...)...),
		"other":     []byte("something else that is long enough"),
	} {
		if _, err := objects.Put(t.Context(), key, bytes.NewReader(bad), objstore.Condition{}); err != nil {
			t.Fatal(err)
		}
		err := NewArchive(objects, "c1").Read(t.Context(), theNode, Ref{1, 0, 1}, Stdout, 0, &bytes.Buffer{})
		if !errors.Is(err, ErrIndex) {
			t.Errorf("%s: %v, want ErrIndex", name, err)
		}
	}
}
