// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"testing"

	"github.com/volley-batch/volley/internal/data/blobstream"
)

func TestReadPacked(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a := []byte("<a>")
	b := []byte("<b>")
	damaged := []byte("<damaged>")
	empty := []byte{}
	loose := bytes.Repeat([]byte("loose"), blobstream.MaxPackedBytes)
	storeBatch(t, openStore(t, dir), a, damaged, loose)
	storeBatch(t, openStore(t, dir), b, empty)
	damageContent(t, dir, damaged)
	s := openStore(t, dir)
	digests := digestsOf(b, damaged, a, loose, []byte("missing"), empty, a)
	got := map[int]string{}
	must(t, s.ReadPacked(digests, func(i int, content []byte) error {
		got[i] = string(content)
		return nil
	}))
	if want := map[int]string{0: "<b>", 2: "<a>", 5: "", 6: "<a>"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if err := s.ReadPacked(digests, func(int, []byte) error { return fs.ErrNotExist }); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the caller's error became %v", err)
	}
}
