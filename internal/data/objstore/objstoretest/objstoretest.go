// SPDX-License-Identifier: Apache-2.0

package objstoretest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"flag"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore"
)

var full = flag.Bool("objstore.full", false, "run the tests of stores that have two sizes at the large one")

// sized returns short, or with -objstore.full large.
func sized(short, large int) int {
	if *full {
		return large
	}
	return short
}

// Run executes the suite. Open is called once per subtest, and returns an empty store.
func Run(t *testing.T, open func(t *testing.T) objstore.Store) {
	tests := map[string]func(*testing.T, objstore.Store){
		"round trip":                  testRoundTrip,
		"replace":                     testReplace,
		"sizes":                       testSizes,
		"ranges":                      testRanges,
		"body is read from its start": testBodyStart,
		"body fails":                  testBodyFails,
		"nothing there":               testMissing,
		"keys":                        testKeys,
		"bad keys":                    testBadKeys,
		"list":                        testList,
		"list thousands":              testListThousands,
		"delete":                      testDelete,
		"cancelled":                   testCancelled,
		"absent":                      testAbsent,
		"tag":                         testTag,
		"one of many writers wins":    testOneWins,
		"counter loses no update":     testCounter,
		"readers see no torn object":  testTorn,
		"probe":                       testProbe,
	}
	for name, f := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f(t, open(t))
		})
	}
}

// put writes, and fails the test unless that works.
func put(t *testing.T, s objstore.Store, key string, data []byte) objstore.Object {
	t.Helper()
	obj, err := s.Put(t.Context(), key, bytes.NewReader(data), objstore.Condition{})
	if err != nil {
		t.Fatalf("put: %v", err)
	}
	return obj
}

// read is a part of an object.
func read(t *testing.T, s objstore.Store, key string, offset, n int64) ([]byte, objstore.Object, error) {
	t.Helper()
	body, obj, err := s.Get(t.Context(), key, offset, n)
	if err != nil {
		return nil, obj, err
	}
	data, err := io.ReadAll(body)
	return data, obj, errors.Join(err, body.Close())
}

// get is a whole object, and fails the test unless that works.
func get(t *testing.T, s objstore.Store, key string) ([]byte, objstore.Object) {
	t.Helper()
	data, obj, err := read(t, s, key, 0, -1)
	if err != nil {
		t.Fatalf("get: %v", err)
	}
	return data, obj
}

// list is the keys with a prefix, as they come.
func list(t *testing.T, s objstore.Store, prefix string) []string {
	t.Helper()
	var keys []string
	for obj, err := range s.List(t.Context(), prefix) {
		if err != nil {
			t.Fatalf("list %q: %v", prefix, err)
		}
		keys = append(keys, obj.Key)
	}
	return keys
}

// pattern is data in which every part differs from its neighbours.
func pattern(seed, n int) []byte {
	data := make([]byte, n)
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], uint64(seed))
	_, _ = rand.NewChaCha8(key).Read(data) // never fails
	return data
}

func testRoundTrip(t *testing.T, s objstore.Store) {
	want := []byte("some bytes")
	written := put(t, s, "a/b", want)
	if written.Key != "a/b" || written.Size != int64(len(want)) || written.Tag == "" {
		t.Errorf("put returns %+v", written)
	}
	data, obj := get(t, s, "a/b")
	if !bytes.Equal(data, want) {
		t.Errorf("got %q", data)
	}
	if obj.Key != "a/b" || obj.Size != int64(len(want)) || obj.Tag != written.Tag || obj.Changed.IsZero() {
		t.Errorf("get returns %+v, put had returned %+v", obj, written)
	}
}

func testReplace(t *testing.T, s objstore.Store) {
	first := put(t, s, "a", []byte("one"))
	second := put(t, s, "a", []byte("two"))
	if data, obj := get(t, s, "a"); string(data) != "two" || obj.Tag != second.Tag {
		t.Errorf("got %q, %+v", data, obj)
	}
	if first.Tag == second.Tag {
		t.Errorf("both have the tag %s", first.Tag)
	}
}

func testSizes(t *testing.T, s objstore.Store) {
	for _, size := range []int{0, 1, 4096, 1<<20 + 1, 16 << 20} {
		want := pattern(size, size)
		if obj := put(t, s, "a", want); obj.Size != int64(size) {
			t.Errorf("put of %d bytes returns %+v", size, obj)
		}
		if data, obj := get(t, s, "a"); !bytes.Equal(data, want) || obj.Size != int64(size) {
			t.Errorf("got %d bytes, or others, for %d: %+v", len(data), size, obj)
		}
	}
}

func testRanges(t *testing.T, s objstore.Store) {
	whole := pattern(1, 100_000)
	put(t, s, "a", whole)
	put(t, s, "empty", nil)
	tests := []struct {
		key       string
		offset, n int64
		want      []byte
	}{
		{"a", 0, -1, whole},
		{"a", 0, 10, whole[:10]},
		{"a", 0, 0, nil},
		{"a", 50_000, 0, nil},
		{"a", 50_000, 10_000, whole[50_000:60_000]},
		{"a", 50_000, -1, whole[50_000:]},
		{"a", 99_999, 1, whole[99_999:]},
		{"a", 99_999, 100, whole[99_999:]},
		{"a", 0, 1 << 40, whole},
		{"a", 100_000, -1, nil},
		{"a", 100_000, 5, nil},
		{"a", 200_000, 5, nil},
		{"empty", 0, -1, nil},
		{"empty", 0, 5, nil},
		{"empty", 5, -1, nil},
	}
	for _, tt := range tests {
		data, obj, err := read(t, s, tt.key, tt.offset, tt.n)
		if err != nil || !bytes.Equal(data, tt.want) {
			t.Errorf("%s from %d for %d: %d bytes, or others, want %d; %v", tt.key, tt.offset, tt.n, len(data), len(tt.want), err)
		}
		if size := int64(len(whole)); err == nil && tt.key == "a" && obj.Size != size {
			t.Errorf("%s from %d for %d: the object has %d bytes, want %d", tt.key, tt.offset, tt.n, obj.Size, size)
		}
	}
	if _, _, err := read(t, s, "a", -1, 5); err == nil {
		t.Error("an offset below zero was accepted")
	}
}

func testBodyStart(t *testing.T, s objstore.Store) {
	body := strings.NewReader("all of it")
	if _, err := io.CopyN(io.Discard, body, 4); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Put(t.Context(), "a", body, objstore.Condition{}); err != nil {
		t.Fatal(err)
	}
	if data, _ := get(t, s, "a"); string(data) != "all of it" {
		t.Errorf("got %q", data)
	}
}

// broken is a body that can be read in part only.
type broken struct {
	data *bytes.Reader // not embedded: io.Copy would find WriteTo and pass Read by
	err  error
}

func (b broken) Seek(offset int64, whence int) (int64, error) { return b.data.Seek(offset, whence) }

func (b broken) Read(p []byte) (int, error) {
	if b.data.Len() < 1000 {
		return 0, b.err
	}
	return b.data.Read(p[:min(len(p), 500)])
}

func testBodyFails(t *testing.T, s objstore.Store) {
	put(t, s, "there", []byte("before"))
	bad := errors.New("the disk is broken")
	for _, key := range []string{"there", "new"} {
		if _, err := s.Put(t.Context(), key, broken{bytes.NewReader(pattern(1, 5000)), bad}, objstore.Condition{}); !errors.Is(err, bad) {
			t.Errorf("put of a body that fails: %v", err)
		}
	}
	if data, _ := get(t, s, "there"); string(data) != "before" {
		t.Errorf("the object is %q now", data)
	}
	if keys := list(t, s, ""); !slices.Equal(keys, []string{"there"}) {
		t.Errorf("there is %q", keys)
	}
}

func testMissing(t *testing.T, s objstore.Store) {
	put(t, s, "a/b", nil)
	for _, key := range []string{"b", "a/c", "c/d/e", "a"} {
		for _, n := range []int64{-1, 0, 5} {
			if _, _, err := read(t, s, key, 0, n); !errors.Is(err, objstore.ErrNotFound) {
				t.Errorf("get %s for %d: %v", key, n, err)
			}
		}
	}
	if err := s.Delete(t.Context(), "b", "a/c", "c/d/e", "a"); err != nil {
		t.Errorf("delete: %v", err)
	}
	if keys := list(t, s, ""); !slices.Equal(keys, []string{"a/b"}) {
		t.Errorf("there is %q", keys)
	}
}

func testProbe(t *testing.T, s objstore.Store) {
	if err := objstore.Probe(t.Context(), s); err != nil {
		t.Error(err)
	}
	if keys := list(t, s, ""); len(keys) > 0 {
		t.Errorf("it has left %q", keys)
	}
}
