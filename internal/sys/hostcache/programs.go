// SPDX-License-Identifier: Apache-2.0

package hostcache

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// TrimPrograms notes a use of the program at own, if that is a copy in volley/bin/HASH as SSH pools make them, and
// removes the copies beside it that have not been used for MaxAge.
func TrimPrograms(own string) {
	bin := filepath.Dir(filepath.Dir(own))
	if !strings.HasSuffix(bin, "/volley/bin") {
		return
	}
	touch(filepath.Dir(own))
	copies, _ := fs.Glob(os.DirFS(bin), strings.Repeat("[0-9a-f]", 24)) // the pattern is valid
	for _, name := range copies {
		dir := filepath.Join(bin, name)
		if info, err := os.Lstat(dir); err == nil && info.IsDir() && time.Since(info.ModTime()) > MaxAge {
			unfinished, _ := fs.Glob(os.DirFS(dir), "volley.??????") // from mktemp
			for _, program := range append(unfinished, "volley") {
				os.Remove(filepath.Join(dir, program))
			}
			os.Remove(dir) // unless the user has put more there
		}
	}
}
