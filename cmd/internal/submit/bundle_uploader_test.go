// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"context"
	"crypto/sha256"
	"errors"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/volley-batch/volley/internal/data/blobsum"
	"github.com/volley-batch/volley/internal/data/bundle"
)

// fakeBundleStore counts the uploads of each blob.
type fakeBundleStore struct {
	mu      sync.Mutex
	uploads map[string]int
	refusal error
}

func (s *fakeBundleStore) FindMissingBundleBlobs(_ context.Context, digests [][]byte) ([][]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(digests, func(digest []byte) bool { return s.uploads[string(digest)] > 0 }), nil
}

func (s *fakeBundleStore) PutBundleBlobWithChecksum(_ context.Context, _ string, digest, content []byte, sum *uint32) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	hash := sha256.Sum256(content)
	if !slices.Equal(hash[:], digest) || (sum != nil && *sum != blobsum.Of(content)) {
		return errors.New("wrong content")
	}
	s.uploads[string(digest)]++
	return s.refusal
}

func cutInPairs(t *testing.T, content string, onHashed func(bundle.Blob)) *bundle.Index {
	t.Helper()
	root := t.TempDir()
	if err := os.WriteFile(root+"/data", []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	x, err := bundle.Cut(t.Context(), root, []string{root + "/data"}, bundle.Options{PieceBytes: 2, OnHashed: onHashed})
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func TestChunksAreSentOnceAndEarly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &fakeBundleStore{uploads: map[string]int{}}
		u := newBundleUploader(store, "data")
		x := cutInPairs(t, "aabbaaccddeeffgghhiijjaa", u.startEarly(t.Context()))
		synctest.Wait()
		if err := u.stopEarly(); err != nil || len(store.uploads) != 10 {
			t.Fatalf("%d chunks were sent early, want 10: %v", len(store.uploads), err)
		}
		if err := u.uploadMissing(t.Context(), x.Blobs(), func(int64, int64) {}); err != nil {
			t.Fatal(err)
		}
		for _, digest := range bundle.BlobsOf(x.Bundle()) {
			if n := store.uploads[string(digest)]; n != 1 {
				t.Errorf("%x was sent %d times", digest, n)
			}
		}
	})
}

func TestFailedEarlyUploadDoesNotHoldUpTheHashing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &fakeBundleStore{uploads: map[string]int{}, refusal: errors.New("the disk is full")}
		u := newBundleUploader(store, "data")
		cutInPairs(t, string(make([]byte, 4*maxEarlyChunks)), u.startEarly(t.Context()))
		synctest.Wait()
		if err := u.stopEarly(); !errors.Is(err, store.refusal) {
			t.Errorf("got %v", err)
		}
	})
}
