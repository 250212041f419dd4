// SPDX-License-Identifier: Apache-2.0

package blobsum

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestCopyFindsDamage(t *testing.T) {
	t.Parallel()
	content := bytes.Repeat([]byte("0123456789"), bufferBytes/4)
	digest := sha256.Sum256(content)
	flipped := bytes.Clone(content)
	flipped[bufferBytes+1] ^= 1
	noteRight := func(f *os.File) { Note(f, digest[:], Of(content)) }
	noteNothing := func(*os.File) {}
	for name, c := range map[string]struct {
		stored []byte
		note   func(*os.File)
		want   error
	}{
		"intact":                    {content, noteRight, nil},
		"intact without a note":     {content, noteNothing, nil},
		"one bit":                   {flipped, noteRight, ErrMismatch},
		"one bit without a note":    {flipped, noteNothing, ErrMismatch},
		"cut off":                   {content[:len(content)-1], noteRight, ErrMismatch},
		"emptied":                   {nil, noteRight, ErrMismatch},
		"appended to":               {append(bytes.Clone(content), 0), noteRight, ErrMismatch},
		"another blob and its note": {flipped, func(f *os.File) { Note(f, make([]byte, sha256.Size), Of(flipped)) }, ErrMismatch},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			f, err := os.Create(filepath.Join(dir, hex.EncodeToString(digest[:])))
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if _, err := f.Write(c.stored); err != nil {
				t.Fatal(err)
			}
			c.note(f)
			var got bytes.Buffer
			if err := Copy(&got, dir, digest[:]); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
			if c.want == nil && !bytes.Equal(got.Bytes(), content) {
				t.Error("the copy differs")
			}
		})
	}
	if err := Copy(io.Discard, t.TempDir(), digest[:]); !errors.Is(err, ErrNoFile) {
		t.Errorf("a missing blob: %v", err)
	}
}
