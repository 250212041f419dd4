// SPDX-License-Identifier: Apache-2.0

package taskfile

import (
	"os"
	"strings"
)

// AttemptDir returns the directory of the attempt that path lies in, below the
// root of all working directories: ROOT/JOB/INDEX.ATTEMPT, as package workdir
// names it. For any other path it returns path.
func AttemptDir(root, path string) string {
	rest, ok := strings.CutPrefix(path, root+"/")
	for level := 0; ok && level < 3; level++ { // large arrays have one level more
		var name string
		name, rest, ok = strings.Cut(rest, "/")
		if name == "" || strings.Trim(name, "0123456789.") != "" {
			break
		}
		if ok && level > 0 && strings.Contains(name, ".") {
			return path[:len(path)-len(rest)-1]
		}
	}
	return path
}

// rootName is the last element of the root of all working directories.
const rootName = "/work"

// splitAtAttempt splits the path of a file in a subdirectory of an attempt's
// directory. ok is false for other files.
func splitAtAttempt(path string) (dir, name string, ok bool) {
	for end := 0; ; {
		i := strings.Index(path[end:], rootName+"/")
		if i < 0 {
			return "", "", false
		}
		end += i + len(rootName)
		if dir = AttemptDir(path[:end], path); dir != path {
			name = path[len(dir)+1:]
			return dir, name, strings.Contains(name, "/")
		}
	}
}

// OpenFile is os.OpenFile that follows no link from a subdirectory of an
// attempt's directory out of that.
func OpenFile(path string, flags int, perm os.FileMode) (*os.File, error) {
	dir, name, ok := splitAtAttempt(path)
	if !ok {
		return os.OpenFile(path, flags, perm)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close() //nolint:errcheck // only read
	return root.OpenFile(name, flags, perm)
}

// Remove is os.Remove in the same way.
func Remove(path string) error {
	dir, name, ok := splitAtAttempt(path)
	if !ok {
		return os.Remove(path)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // nothing was written through it
	return root.Remove(name)
}
