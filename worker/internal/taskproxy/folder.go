// SPDX-License-Identifier: Apache-2.0

package taskproxy

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const folderPrefix = ".proxy-"

// folder is the path of a job's files. Its random name keeps the tasks of other jobs out.
type folder string

func nameFolder(parent, job string) folder {
	return folder(filepath.Join(parent, folderPrefix+job+"-"+rand.Text()))
}

// writeFile returns the path of a file with this content. Calls must not overlap.
func (f folder) writeFile(ending string, content []byte) (string, error) {
	name := fmt.Sprintf("%.8x%s", sha256.Sum256(content), ending)
	return filepath.Join(string(f), name), f.writeNamedFile(name, content)
}

// writeNamedFile is writeFile for a name that always has the same content.
func (f folder) writeNamedFile(name string, content []byte) error {
	path := filepath.Join(string(f), name)
	if info, err := os.Stat(path); err == nil && info.Size() == int64(len(content)) {
		return nil
	}
	if err := os.MkdirAll(string(f), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(path, content, 0o600); err != nil {
		return err
	}
	return errors.Join(os.Chmod(string(f), 0o711), os.Chmod(path, 0o644)) // whatever the umask is
}

func (f folder) pythonFolder() folder { return folder(filepath.Join(string(f), "python")) }

func (f folder) remove() {
	_ = os.RemoveAll(string(f)) // RemoveLeftovers tries again
}

// RemoveLeftovers removes the folders in parent, except those of the running jobs.
func RemoveLeftovers(parent string, running []string) {
	entries, _ := os.ReadDir(parent) // it is missing until a task has run
	for _, e := range entries {
		rest, isOurs := strings.CutPrefix(e.Name(), folderPrefix)
		if job, _, _ := strings.Cut(rest, "-"); isOurs && !slices.Contains(running, job) {
			folder(filepath.Join(parent, e.Name())).remove()
		}
	}
}
