// SPDX-License-Identifier: Apache-2.0

package objstoretest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/objstore"
)

func testKeys(t *testing.T, s objstore.Store) {
	element := strings.Repeat("e", 255)
	keys := []string{
		"a", "-", "_", "=", "...", ".hidden", "a..b", "UPPER/lower", "step=12/rank-0_1.pt",
		element, element + "/" + element + "/" + element + "/" + strings.Repeat("e", 132), // 900 bytes
	}
	// One after the other: some are folders of others.
	for _, key := range keys {
		put(t, s, key, []byte(key))
		if data, _ := get(t, s, key); string(data) != key {
			t.Errorf("%s holds %q", key, data)
		}
		if got := list(t, s, key); !slices.Equal(got, []string{key}) {
			t.Errorf("list %s: %q", key, got)
		}
		if err := s.Delete(t.Context(), key); err != nil {
			t.Errorf("delete %s: %v", key, err)
		}
	}
}

func testBadKeys(t *testing.T, s objstore.Store) {
	bad := []string{
		"", "/", "/a", "a/", "a//b", ".", "..", "./a", "../a", "a/..", "a/../b", "a/./b", "a/..//b",
		"a b", "a\\b", "a\x00", "a\n", "a+b", "a%2e", "é", "a?b", "a#b", "a:b", "~", "\xff",
		strings.Repeat("a/", 450) + "a", strings.Repeat("a", 256),
	}
	for _, key := range bad {
		if _, err := s.Put(t.Context(), key, strings.NewReader("x"), objstore.Condition{}); err == nil {
			t.Errorf("put %q was accepted", key)
		}
		if _, _, err := read(t, s, key, 0, -1); err == nil || errors.Is(err, objstore.ErrNotFound) {
			t.Errorf("get %q: %v", key, err)
		}
		if err := s.Delete(t.Context(), "good", key); err == nil {
			t.Errorf("delete %q was accepted", key)
		}
	}
	for _, prefix := range []string{"/", "a//", "../", "a/../", "a b", strings.Repeat("a", 256)} {
		if listError(t.Context(), s, prefix) == nil {
			t.Errorf("list %q was accepted", prefix)
		}
	}
	if keys := list(t, s, ""); len(keys) > 0 {
		t.Errorf("there is %q", keys)
	}
}

// listError is what a list ends with.
func listError(ctx context.Context, s objstore.Store, prefix string) error {
	for _, err := range s.List(ctx, prefix) {
		if err != nil {
			return err
		}
	}
	return nil
}

func testList(t *testing.T, s objstore.Store) {
	// In the order of bytes; folders must not upset it.
	keys := []string{"a-b", "a.b", "a/b", "a/c/d", "a/c0", "a0", "a=b", "aa/b", "b/x-1", "b/x-2", "b/x/y"}
	for i := range keys {
		key := keys[(i*7)%len(keys)]
		put(t, s, key, []byte(key))
	}
	for _, prefix := range []string{"", "a", "a/", "a/c", "a/c/", "b/x", "b/x-", "b/x-2", "c", "c/d/", "a/b/", "a/.", "."} {
		var want []string
		for _, key := range keys {
			if strings.HasPrefix(key, prefix) {
				want = append(want, key)
			}
		}
		if d := cmp.Diff(want, list(t, s, prefix)); d != "" {
			t.Errorf("list %q (-want +got):\n%s", prefix, d)
		}
	}
	for obj, err := range s.List(t.Context(), "") {
		if err != nil || obj.Size != int64(len(obj.Key)) || obj.Changed.IsZero() {
			t.Errorf("list has %+v, %v", obj, err)
		}
		break // which has to stop it
	}
}

func testListThousands(t *testing.T, s objstore.Store) {
	n := sized(1050, 2500) // S3 lists and deletes 1000 keys a request
	want := make([]string, n)
	var wg sync.WaitGroup
	next := make(chan string)
	for range 8 {
		wg.Go(func() {
			for key := range next {
				if _, err := s.Put(t.Context(), key, bytes.NewReader(nil), objstore.Condition{}); err != nil {
					t.Errorf("put: %v", err)
				}
			}
		})
	}
	for i := range want {
		want[i] = fmt.Sprintf("many/%d/%04d", i/1000, i)
		next <- want[i]
	}
	close(next)
	wg.Wait()
	if d := cmp.Diff(want, list(t, s, "many/")); d != "" {
		t.Fatalf("(-want +got):\n%s", d)
	}
	if err := s.Delete(t.Context(), want[1:]...); err != nil {
		t.Fatalf("delete: %v", err)
	}
	if d := cmp.Diff(want[:1], list(t, s, "")); d != "" {
		t.Errorf("after deleting the others (-want +got):\n%s", d)
	}
}

func testDelete(t *testing.T, s objstore.Store) {
	for _, key := range []string{"a/b", "a/c", "d"} {
		put(t, s, key, []byte(key))
	}
	if err := s.Delete(t.Context()); err != nil {
		t.Errorf("delete nothing: %v", err)
	}
	if err := s.Delete(t.Context(), "a/b", "a/b", "missing", "d"); err != nil {
		t.Errorf("delete: %v", err)
	}
	if d := cmp.Diff([]string{"a/c"}, list(t, s, "")); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	if _, _, err := read(t, s, "d", 0, -1); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("get a deleted one: %v", err)
	}
	if _, err := s.Put(t.Context(), "d", strings.NewReader("again"), objstore.Condition{Absent: true}); err != nil {
		t.Errorf("put a deleted one: %v", err)
	}
}

func testCancelled(t *testing.T, s objstore.Store) {
	put(t, s, "a", []byte("before"))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	check := func(what string, err error) {
		if !errors.Is(err, context.Canceled) || objstore.Permanent(err) {
			t.Errorf("%s: %v", what, err)
		}
	}
	for _, cond := range []objstore.Condition{{}, {Absent: true}, {Tag: "tag"}} {
		_, err := s.Put(ctx, "b", strings.NewReader("x"), cond)
		check("put", err)
	}
	body, _, err := s.Get(ctx, "a", 0, -1)
	if err == nil {
		body.Close()
	}
	check("get", err)
	check("delete", s.Delete(ctx, "a"))
	check("list", listError(ctx, s, ""))
	if keys := list(t, s, ""); !slices.Equal(keys, []string{"a"}) {
		t.Errorf("there is %q", keys)
	}
}
