// SPDX-License-Identifier: Apache-2.0

package project

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/sharding"
)

// Glob is filepath.Glob for an absolute path of which only a part is a pattern:
// an existing directory `exp[v2]` is taken literally. As in a shell, `*` does
// not match hidden files.
func Glob(path string) []string {
	pattern, _ := patternOf(path)
	pattern, err := sharding.TranslateGlob(pattern)
	if err != nil {
		return nil // a malformed pattern matches nothing
	}
	files, _ := filepath.Glob(pattern) // validated before
	wanted := strings.Split(pattern, "/")
	visible := files[:0]
	for _, file := range files {
		if !isHiddenMatch(strings.Split(file, "/"), wanted) {
			visible = append(visible, file)
		}
	}
	return visible
}

// GlobAll returns a path if it exists, and otherwise what it matches as a glob in which `**` crosses directories.
func GlobAll(path string) []string {
	if _, err := os.Lstat(path); err == nil {
		return []string{path}
	}
	return globRecursive(path)
}

func isHiddenMatch(names, pattern []string) bool {
	for i, name := range names {
		if strings.HasPrefix(name, ".") && i < len(pattern) && !strings.HasPrefix(pattern[i], ".") {
			return true
		}
	}
	return false
}

// patternOf escapes the elements of a path that exist literally, and reports
// whether a wildcard remains.
func patternOf(path string) (string, bool) {
	if !strings.ContainsAny(path, `*?[\`) {
		return path, false
	}
	parts := strings.Split(path, "/")
	end := -1 // of the part, in path
	for i, part := range parts {
		if end += 1 + len(part); !strings.ContainsAny(part, `*?[\`) {
			continue
		}
		if _, err := os.Lstat(path[:end]); err != nil {
			return strings.Join(parts, "/"), true
		}
		parts[i] = quotePattern(part)
	}
	return strings.Join(parts, "/"), false
}

// matchesAnything reports whether the first element of a pattern is entirely
// unknown: `*`, `./*`, `*/*.txt`. Its matches would be the whole project.
func matchesAnything(pattern string) bool {
	first, _, _ := strings.Cut(strings.TrimLeft(pattern, "./"), "/")
	return strings.Trim(first, "*.") == ""
}

// globRecursive is Glob where `**` matches all directories except hidden ones
// and environments.
func globRecursive(pattern string) []string {
	top, rest, deep := strings.Cut(pattern, "/**/")
	if !deep {
		return Glob(pattern)
	}
	var files []string
	seen := 0
	_ = filepath.WalkDir(top+"/", func(path string, e fs.DirEntry, err error) error { // what cannot be read matches nothing
		switch seen++; {
		case seen > maxFound:
			return fs.SkipAll
		case err != nil || !e.IsDir():
			return nil //nolint:nilerr // see above
		case seen > 1 && (e.Name()[0] == '.' || e.Name() == "__pycache__" || environment.Is(path)):
			return fs.SkipDir
		}
		files = append(files, slices.DeleteFunc(Glob(filepath.Join(path, rest)), isDir)...)
		return nil
	})
	return files
}

func quotePattern(s string) string {
	return strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`).Replace(s)
}
