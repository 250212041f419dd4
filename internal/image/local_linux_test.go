// SPDX-License-Identifier: Apache-2.0

package image

import (
	"os"
	"testing"

	"github.com/volley-batch/volley/internal/image/imagetest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

func TestRereadDropsADescriptionAndNoFileWithAWriterIsCached(t *testing.T) {
	t.Parallel()
	cacheDir := t.TempDir()
	path := writeFile(t, imagetest.Tar(armProgram))
	isCachedAfterOpen := func() bool {
		openSettled(t, path, cacheDir)
		return newCache(cacheDir).get(localKey(path, "")) != nil
	}
	waittest.Until(t, "the image is cached", isCachedAfterOpen)
	writer, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	l, err := Reread(t.Context(), path, cacheDir)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if isCachedAfterOpen() {
		t.Error("the image is still cached")
	}
}
