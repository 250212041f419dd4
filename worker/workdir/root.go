// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/volley-batch/volley/worker/stage"
)

// sparePrefix is the prefix of the name of a slot's directory while no task uses it.
const sparePrefix = ".slot-"

// RemoveSpares removes the directories that the slots of an earlier process kept for their next
// tasks.
func RemoveSpares(root string) error {
	left, err := filepath.Glob(filepath.Join(root, sparePrefix+"*"))
	if err != nil {
		return fmt.Errorf("working directories: %w", err)
	}
	for _, dir := range left {
		if err := stage.RemoveAll(dir); err != nil {
			return fmt.Errorf("working directories: %w", err)
		}
	}
	return nil
}

// StripAbandoned removes the job's files from the working directories that a killed agent left, except
// those that are still in use.
func StripAbandoned(root string, inUse func(dir string) bool) {
	for _, pattern := range []string{"*/*.*", "*/*/*.*"} {
		dirs, _ := filepath.Glob(filepath.Join(root, pattern)) // the pattern is right
		for _, dir := range dirs {
			if strings.Contains(filepath.Base(filepath.Dir(dir)), ".") {
				continue // it is inside a working directory, or a stable path
			}
			if !inUse(dir) {
				stage.StripAbandoned(dir)
			}
		}
	}
}

// Find returns the directory in which an attempt is running or has left files; empty: there is none. If
// the attempt ran several times, it is that of the last run. See also Guests.
func Find(root, job string, index uint64, attempt uint32) string {
	dir, name := filepath.Join(root, job), attemptName(index, attempt)
	for _, parent := range []string{filepath.Join(dir, bucketName(index)), dir} {
		again, _ := filepath.Glob(filepath.Join(parent, name+".*")) // the pattern is right
		slices.SortFunc(again, func(a, b string) int { return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(b, a)) })
		for _, at := range append(again, filepath.Join(parent, name)) {
			if hasEntries(at) {
				return at
			}
		}
		if host := findHost(dir, parent, name); host != "" {
			return host
		}
	}
	return ""
}

// hasEntries reports whether dir is a directory that is not empty. It does not read all of a large one.
func hasEntries(dir string) bool {
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	names, _ := f.Readdirnames(1) // an empty directory gives io.EOF
	return len(names) > 0
}

func attemptName(index uint64, attempt uint32) string {
	return strconv.FormatUint(index, 10) + "." + strconv.FormatUint(uint64(attempt), 10)
}

// bucketSize is how many tasks of a large array have their directories in one parent.
const bucketSize = 1000

func bucketName(index uint64) string { return strconv.FormatUint(index/bucketSize, 10) }

// NotesDir returns the directory in which a worker notes how it has started the tasks of a job. It goes with the job.
func NotesDir(root, job string) string { return filepath.Join(filepath.Dir(root), "notes", job) }
