// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/sharding"
)

// matchPaths returns the files and folders that a shell would find. With ** it has only files, as the glob of a map has.
// A bad pattern matches nothing.
func matchPaths(pattern string) (paths []string) {
	if strings.Contains(pattern, "**") {
		dir, _ := os.Getwd()
		found, _ := sharding.SearchFiles(context.Background(), dir, pattern)
		for _, file := range found.Files {
			paths = append(paths, file.Name(dir))
		}
		return paths
	}
	pattern, wantsFolders := strings.CutSuffix(pattern, "/")
	matches, _ := filepath.Glob(pattern)
	for _, path := range slices.DeleteFunc(matches, func(path string) bool { return isHiddenFrom(pattern, path) }) {
		if !wantsFolders {
			paths = append(paths, path)
		} else if info, err := os.Stat(path); err == nil && info.IsDir() {
			paths = append(paths, path+"/")
		}
	}
	return paths
}

// isHiddenFrom reports whether a wildcard has matched the leading dot of any part of a path, as in .git/objects.
func isHiddenFrom(pattern, path string) bool {
	countDotted := func(name string) int { return strings.Count("/"+filepath.Clean(name), "/.") }
	return countDotted(path) > countDotted(pattern)
}

// matchFolders returns the folders of a glob that ends in a slash; nil for other words.
func matchFolders(glob string) []string {
	if !strings.HasSuffix(glob, "/") || !isGlob(glob) || strings.Contains(glob, "**") {
		return nil
	}
	return matchPaths(glob)
}
