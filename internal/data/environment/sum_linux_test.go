// SPDX-License-Identifier: Apache-2.0

package environment

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestRereadDropsAWrongSummaryAndRemembersNoFileWithAWriter(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	dir := filepath.Join(root, ".venv")
	writeAged(t, dir+"/lib/a.py", "A", 0)
	l, err := List(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	l.newest = time.Now().Add(-time.Hour)
	cache := Cache{Dir: t.TempDir(), Reread: true}
	file := summaryFile(root, dir, cache.Dir, l)
	writeSummary(file, l, time.Now(), &Summary{Identity: make([]byte, 32)})
	writer, err := os.OpenFile(dir+"/lib/a.py", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()

	if s, err := Sum(t.Context(), root, dir, cache, l); err != nil || !bytes.Equal(s.Identity, summarize(t, dir, "").Identity) {
		t.Errorf("the files were not read again (%v)", err)
	}
	if readSummary(file, l) != nil {
		t.Error("the summary is remembered")
	}
}
