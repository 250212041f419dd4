// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"bytes"
	"crypto/sha256"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/statcache"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

func TestMappedFileIsReadAgain(t *testing.T) {
	t.Parallel()
	const size = 1 << 20 // a smaller project gets no cache
	dir := tree(t, map[string]string{"data.bin": strings.Repeat("0", size)})
	path := filepath.Join(dir, "data.bin")
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	data, err := syscall.Mmap(int(f.Fd()), 0, size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Munmap(data) }()
	data[0] = 'A'

	cacheDir := t.TempDir()
	wrong := statcache.Open(cacheDir, dir)
	waittest.Until(t, "the file is old enough to be remembered", func() bool {
		info, _ := f.Stat()
		wrong.Put(path, statcache.StampOf(info), time.Now(), statcache.Facts{})
		_, ok := wrong.Get(path, statcache.StampOf(info))
		return ok
	})
	wrong.Save()
	for _, reread := range []bool{true, false, false} {
		data[0]++
		want := sha256.Sum256(data)
		l := loadIn(t, dir, "run: cat data.bin\ninputs: [data.bin]\n", Options{CacheDir: cacheDir, Reread: reread})
		if !bytes.Equal(l.Spec.GetInputs()[0].GetDigest(), want[:]) {
			t.Errorf("the job has old bytes instead of %c", data[0])
		}
	}
}
