// SPDX-License-Identifier: Apache-2.0

package dirsize

import (
	"errors"
	"os"
	"testing"
)

func TestBytesCountsContentOnce(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := errors.Join(
		os.Mkdir(dir+"/sub", 0o700), os.WriteFile(dir+"/sub/file", []byte("12345"), 0o600),
		os.Link(dir+"/sub/file", dir+"/hard"), os.Symlink("sub", dir+"/soft"),
	); err != nil {
		t.Fatal(err)
	}
	if got := Bytes(t.Context(), dir+"/missing", dir); got != 5 {
		t.Errorf("got %d bytes, want 5", got)
	}
}
