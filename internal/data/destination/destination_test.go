// SPDX-License-Identifier: Apache-2.0

package destination

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"slices"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore/s3test"
)

//test:system
func TestWholeOrNotAtAll(t *testing.T) {
	server := s3test.Start(t)
	server.Bucket("bucket")
	server.Setenv()
	content := bytes.Repeat([]byte("in two parts"), 700_000)
	digest, size, errSource := sha256.Sum256(content), int64(len(content)), errors.New("the source has failed")
	for name, folder := range map[string]string{"folder": t.TempDir() + "/new", "s3": "s3://bucket/new"} {
		t.Run(name, func(t *testing.T) {
			ctx, where := t.Context(), Join(folder, "a b+c")
			write := func(data []byte, failure error) error {
				return Write(ctx, where, Options{Digest: digest[:]}, func(w io.Writer) error {
					_, err := w.Write(data)
					return errors.Join(err, failure)
				})
			}
			if err := write(content, nil); err != nil {
				t.Fatal(err)
			}
			if err := write(content[1:], errSource); !errors.Is(err, errSource) {
				t.Errorf("a write that fails: %v", err)
			}
			if got, err := List(ctx, folder); len(got) != 1 || !slices.Equal(got, []Entry{{"a b+c", size, got[0].Version}}) {
				t.Errorf("the folder has %v: %v", got, err)
			}
			if !HasContent(ctx, where, size, digest[:]) || HasContent(ctx, where, size, make([]byte, sha256.Size)) {
				t.Error("HasContent does not go by the digest")
			}
			r, err := Open(ctx, where)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			if got, err := io.ReadAll(r); !bytes.Equal(got, content) {
				t.Errorf("other content, of %d bytes: %v", len(got), err)
			}
			if err := errors.Join(Remove(ctx, where), Remove(ctx, where)); err != nil {
				t.Error(err)
			}
			if _, err := Open(ctx, where); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("after Remove: %v", err)
			}
		})
	}
}
