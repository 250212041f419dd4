// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
)

func TestChecksumOfFolder(t *testing.T) {
	t.Parallel()
	file := &fstest.MapFile{Data: []byte("1")}
	want := fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%x  a\n%[1]x  b/c\n", sha256.Sum256(file.Data))))
	for name, c := range map[string]struct {
		files  fstest.MapFS
		isSame bool
	}{
		"a copy":        {fstest.MapFS{"a": file, "b/c": file}, true},
		"with litter":   {fstest.MapFS{"a": file, "b/c": file, "b/.DS_Store": file, "__pycache__/x": file}, true},
		"with links":    {fstest.MapFS{"a": file, "b/c": {Mode: os.ModeSymlink, Data: []byte("../a")}, "b/up": {Mode: os.ModeSymlink, Data: []byte("..")}}, true},
		"one file more": {fstest.MapFS{"a": file, "b/c": file, "d": file}, false},
		"renamed":       {fstest.MapFS{"a": file, "b/d": file}, false},
		"edited":        {fstest.MapFS{"a": file, "b/c": {Data: []byte("2")}}, false},
	} {
		dir := filepath.Join(t.TempDir(), "data")
		if err := os.CopyFS(dir, c.files); err != nil {
			t.Fatal(err)
		}
		if got, err := Checksum(t.Context(), dir); err != nil || (got == want) != c.isSame {
			t.Errorf("%s: %s, %v; the original has %s", name, got, err, want)
		}
	}
}
