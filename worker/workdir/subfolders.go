// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"iter"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/volley-batch/volley/worker/stage"
)

// maxSearchedEntries bounds what FilesInSubfolders adds to the end of a task: a system call for each.
const maxSearchedEntries = 4096

// FilesInSubfolders yields the relative paths of the regular files that a task has created in folders below its
// directory, the nearest first, among the first maxSearchedEntries. It leaves out hidden folders and links.
func (s *Slot) FilesInSubfolders(dir string, project *stage.Project) iter.Seq[string] {
	return func(yield func(string) bool) {
		root, err := os.OpenRoot(dir)
		if err != nil {
			return // the task has removed it
		}
		defer root.Close() //nolint:errcheck // only read
		// Where the changes are known, the folders of the project need not be read.
		queue, known := s.Changes(dir)
		if !known {
			queue = []string{"."}
		}
		for left := maxSearchedEntries; len(queue) > 0 && left > 0; queue, left = queue[1:], left-1 {
			path := queue[0]
			info, err := root.Lstat(path)
			switch {
			case err != nil:
			case info.Mode().IsRegular():
				isNew := known || !project.Has(path)
				if isNew && filepath.Dir(path) != "." && !yield(path) {
					return
				}
			case info.IsDir() && (path == "." || !strings.HasPrefix(info.Name(), ".")):
				for _, name := range namesIn(root, path, left-len(queue)) {
					queue = append(queue, filepath.Join(path, name))
				}
			}
		}
	}
}

// namesIn returns up to most names of a folder.
func namesIn(root *os.Root, folder string, most int) []string {
	if most <= 0 {
		return nil
	}
	f, err := root.OpenFile(folder, os.O_RDONLY|syscall.O_DIRECTORY, 0) // a pipe in its place would block
	if err != nil {
		return nil
	}
	defer f.Close()
	names, _ := f.Readdirnames(most) // an empty folder gives io.EOF
	return names
}
