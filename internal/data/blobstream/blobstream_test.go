// SPDX-License-Identifier: Apache-2.0

package blobstream

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestReadsWhatWasWrittenAndNoticesEveryCut(t *testing.T) {
	t.Parallel()
	want := []string{"first", "", "third"}
	var stream bytes.Buffer
	for _, content := range want {
		digest := sha256.Sum256([]byte(content))
		if err := WriteHeader(&stream, digest[:], int64(len(content))); err != nil {
			t.Fatal(err)
		}
		stream.WriteString(content)
	}
	if err := WriteEnd(&stream); err != nil {
		t.Fatal(err)
	}
	read := func(length int) (got []string, err error) {
		r := bytes.NewReader(stream.Bytes()[:length])
		err = Read(r, func(digest []byte, size int64) error {
			content := make([]byte, size)
			if err := ReadFull(r, content); err != nil {
				return err
			}
			if sha256.Sum256(content) != [sha256.Size]byte(digest) {
				t.Errorf("%q has the digest %x", content, digest)
			}
			got = append(got, string(content))
			return nil
		})
		return got, err
	}
	if got, err := read(stream.Len()); err != nil || !cmp.Equal(got, want) {
		t.Errorf("read %q, %v", got, err)
	}
	for length := range stream.Len() {
		if _, err := read(length); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("cut off after %d bytes: %v", length, err)
		}
	}
}
