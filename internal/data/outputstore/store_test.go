// SPDX-License-Identifier: Apache-2.0

package outputstore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/objstoretest"
	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

func newDir(t *testing.T) objstore.Store {
	t.Helper()
	dir, err := objstore.OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func storeOn(objects objstore.Store, cluster string) *Store {
	return New(func(context.Context) (objstore.Store, string, error) { return objects, cluster, nil })
}

func digestOf(content string) []byte {
	sum := sha256.Sum256([]byte(content))
	return sum[:]
}

func mustPut(t *testing.T, s *Store, content string) {
	t.Helper()
	if err := s.Put(t.Context(), digestOf(content), strings.NewReader(content)); err != nil {
		t.Fatal(err)
	}
}

// hasContent fails the test if the store has anything else under its digest.
func hasContent(t *testing.T, s *Store, content string, offset int) bool {
	t.Helper()
	var got bytes.Buffer
	found, err := s.Read(t.Context(), digestOf(content), int64(offset), &got)
	if err != nil || found && got.String() != content[offset:] {
		t.Fatalf("read %d of %d bytes from %d: %v", got.Len(), len(content), offset, err)
	}
	return found
}

func TestSizesAndOffsets(t *testing.T) {
	t.Parallel()
	s, long := storeOn(newDir(t), "c"), strings.Repeat("abcdefg", partBytes/6)
	for _, content := range []string{"", "x", long[:partBytes], long} {
		mustPut(t, s, content)
		if !hasContent(t, s, content, len(content)/2) || !hasContent(t, s, content, max(0, len(content)-3)) {
			t.Errorf("%d bytes are missing", len(content))
		}
	}
}

func TestWholeOrNotAtAll(t *testing.T) {
	t.Parallel()
	dir, content := newDir(t), strings.Repeat("x", partBytes+1)
	s, digest := storeOn(dir, "c"), digestOf(content)
	for want, source := range map[error]io.Reader{
		ErrDigest:        strings.NewReader("y" + content[1:]),
		io.ErrClosedPipe: io.MultiReader(strings.NewReader(content), iotest.ErrReader(io.ErrClosedPipe)),
	} {
		if err := s.Put(t.Context(), digest, source); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	faulty := storeOn(objstoretest.NewFaulty(dir, 1, objstoretest.Faults{After: 1}), "c")
	if faulty.Put(t.Context(), digest, strings.NewReader(content)) == nil {
		t.Error("a part has failed, and the file counts as stored")
	}
	for left, err := range dir.List(t.Context(), "") {
		t.Errorf("left in the store: %v, %v", left, err)
	}
	if !s.memory.TryAcquire(partsInMemory) || !faulty.memory.TryAcquire(partsInMemory) {
		t.Error("a buffer is still in use")
	}
}

func TestCollect(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := newDir(t)
		s, other := storeOn(dir, "c"), storeOn(dir, "c2")
		mustPut(t, other, "unneeded")
		for _, content := range []string{"unneeded", "needed", "twice", "made again"} {
			mustPut(t, s, content)
		}
		half := partKey(newUploadName(s.location.Load().folderOf(digestOf("killed"))), 0)
		if _, err := dir.Put(t.Context(), half, strings.NewReader("kil"), objstore.Condition{}); err != nil || hasContent(t, s, "killed", 0) {
			t.Fatalf("a part counts as a file: %v", err)
		}
		time.Sleep(2 * ReuseTime)
		mustPut(t, s, "twice")
		mustPut(t, s, "relied on")
		time.Sleep(ReuseTime - time.Second)
		since := time.Now()
		mustPut(t, s, "made again")
		if err := s.Put(t.Context(), digestOf("relied on"), iotest.ErrReader(io.ErrClosedPipe)); err != nil {
			t.Fatal(err)
		}
		needed := map[string]bool{string(digestOf("needed")): true, string(digestOf("twice")): true, string(digestOf("killed")): true}
		if n, err := s.Collect(t.Context(), needed, since); n != 4 || err != nil {
			t.Errorf("%d uploads were removed: %v", n, err)
		}
		for _, content := range []string{"needed", "twice", "made again", "relied on"} {
			if !hasContent(t, s, content, 0) {
				t.Errorf("%q is gone", content)
			}
		}
		if hasContent(t, s, "unneeded", 0) || !hasContent(t, other, "unneeded", 0) {
			t.Error("a cluster must remove its own files, and only those")
		}
		if err := s.DropStored(t.Context(), needed); len(needed) != 1 {
			t.Errorf("%d are not stored: %v", len(needed), err)
		}
	})
}

func TestFindMissing(t *testing.T) {
	t.Parallel()
	s := storeOn(newDir(t), "c")
	mustPut(t, s, "0")
	for _, count := range []int{1, 3, MaxSingleLookups + 1} {
		var digests [][]byte
		for i := range count {
			digests = append(digests, digestOf(strconv.Itoa(i)))
		}
		if missing, err := s.FindMissing(t.Context(), digests); len(missing) != count-1 || err != nil {
			t.Errorf("%d of %d are missing: %v", len(missing), count, err)
		}
	}
}

func TestCollectKeepsFilesOfTheUser(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	part := "ab/" + strings.Repeat("ab", 32) + "/1000000000000-ABCDEFGHIJ.00000.last"
	foreigntest.Plant(t, dir+"/files", "report.pdf", "c/notes", "c/"+part+".bak", "c/copy/"+part, "c2/"+part)
	objects, err := objstore.OpenDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := storeOn(objects, "c").Collect(t.Context(), nil, time.Now()); err != nil {
		t.Error(err)
	}
}
