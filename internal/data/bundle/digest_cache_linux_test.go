// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"bytes"
	"os"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

func TestRereadDropsAWrongDigestAndRemembersNoFileWithAWriter(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	dir := t.TempDir()
	writeFile(t, root+"/data", []byte("new"))
	x := cutFolder(t, root)
	x.chunks[0].Digest = digestOf([]byte("old"))
	wrong := openDigestCache(dir, x)
	waittest.Until(t, "the file is old enough to be remembered", func() bool {
		wrong.put(0, time.Now())
		return len(wrong.used) > 0
	})
	wrong.save()
	writer, err := os.OpenFile(root+"/data", os.O_RDWR, 0)
	must(t, err)
	defer writer.Close()

	again, err := Cut(t.Context(), root, listAll(t, root), Options{CacheDir: dir, Reread: true})
	must(t, err)
	if !bytes.Equal(again.chunks[0].Digest, digestOf([]byte("new"))) {
		t.Error("the file was not read again")
	}
	if openDigestCache(dir, x).get(0) != nil {
		t.Error("the file is remembered")
	}
}
