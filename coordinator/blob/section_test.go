// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"bytes"
	"errors"
	"testing"

	"github.com/volley-batch/volley/internal/data/blobstream"
	"github.com/volley-batch/volley/internal/data/blobsum"
)

func TestNotedChecksumsFindDamageAfterARestart(t *testing.T) {
	t.Parallel()
	for _, content := range [][]byte{[]byte("packed"), bytes.Repeat([]byte("loose"), blobstream.MaxPackedBytes)} {
		dir := t.TempDir()
		storeBatch(t, openStore(t, dir), content)
		damageContent(t, dir, content)
		if _, err := openStore(t, dir).Open(digestOf(content)); !errors.Is(err, ErrNotFound) {
			t.Errorf("%d bytes: got %v", len(content), err)
		}
	}
}

func TestIndexHasTheChecksums(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	contents := makeContents("output", packsPerTier)
	for _, content := range contents { // the last of these merges packs that it has not verified
		storeBatch(t, openStore(t, dir), content)
	}
	s := openStore(t, dir)
	for _, content := range contents {
		c, err := s.packs.open(digestOf(content))
		must(t, err)
		must(t, c.Close())
		if want := (checksum{crc: blobsum.Of(content), isKnown: true}); c.sum != want {
			t.Errorf("%s: got %+v, want %+v", content, c.sum, want)
		}
	}
}

func TestVerifyDoesNotRelyOnTheSendersChecksum(t *testing.T) {
	t.Parallel()
	s := openStore(t, t.TempDir())
	digest := digestOf([]byte("announced"))
	w, err := s.CreateWithChecksum(digest, blobsum.Of([]byte("sent")))
	must(t, err)
	_, err = w.Write([]byte("sent"))
	must(t, errors.Join(err, w.Commit()))
	if isSound, err := s.Verify(digest); isSound || err != nil {
		t.Errorf("sound: %t, %v", isSound, err)
	}
}

func TestRemoveDamaged(t *testing.T) {
	t.Parallel()
	for _, content := range [][]byte{[]byte("packed"), bytes.Repeat([]byte("loose"), blobstream.MaxPackedBytes)} {
		dir := t.TempDir()
		sound := []byte("sound")
		storeBatch(t, openStore(t, dir), sound, content)
		hasAll := func(s *Store) bool {
			all, err := s.RemoveDamaged(digestsOf(sound, content))
			must(t, err)
			return all
		}
		earlier := openStore(t, dir)
		if !hasAll(earlier) {
			t.Errorf("%d bytes: a sound blob is missing", len(content))
		}
		damageContent(t, dir, content)
		if !hasAll(earlier) {
			t.Errorf("%d bytes: one process has read the blob twice", len(content))
		}
		s := openStore(t, dir)
		if hasAll(s) {
			t.Errorf("%d bytes: the damage was not found", len(content))
		}
		wantBlobs(t, s, sound)
	}
}
