// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// treeAttribute is the extended attribute that marks the directory of a Tree, with its project's creation
// time. A killed worker process leaves the tree where its last task ran.
const treeAttribute = "user.volley.project"

// markTree stores the project's creation time, in Unix seconds, and the mark of its files on a tree's directory for
// StripAbandoned; 0: the tree is incomplete and has nothing of a task. On file systems without extended attributes,
// abandoned trees are not cleaned up.
func markTree(dir string, made int64) {
	_ = unix.Setxattr(dir, treeAttribute, fmt.Appendf(nil, "%d %d", made, markOf(processStart)), 0)
}

func readTreeMark(dir string) (seconds, mark int64, isTree bool) {
	var b [32]byte
	n, err := unix.Getxattr(dir, treeAttribute, b[:])
	if err != nil {
		return 0, 0, false
	}
	fields, _ := fmt.Sscan(string(b[:n]), &seconds, &mark)
	return seconds, mark, fields > 0
}

// UnchangedByMark returns Project.IsUnchanged for a directory whose project is not known, as after a restart of the worker.
func UnchangedByMark(dir string) func(top *os.Root, path string) bool {
	seconds, mark, isTree := readTreeMark(dir)
	return func(top *os.Root, path string) bool {
		info, err := top.Lstat(path)
		return isTree && err == nil && isFileTime(info.ModTime(), time.Unix(seconds, 0), time.Duration(mark))
	}
}

// StripAbandoned is Strip for a working directory that a killed worker process has left. It recognises
// the project's files by the mark in their modification times, and removes the directory too if the task
// has left nothing in it.
func StripAbandoned(dir string) {
	if info, err := os.Lstat(dir); err != nil || !info.IsDir() {
		return
	}
	seconds, mark, isTree := readTreeMark(dir)
	if !isTree {
		return
	}
	if seconds == 0 {
		_ = RemoveAll(dir) // leftovers are harmless
		return
	}
	top, err := os.OpenRoot(dir)
	if err != nil {
		return
	}
	defer top.Close() //nolint:errcheck // only read
	made := time.Unix(seconds, 0)
	timeMark := cmp.Or(time.Duration(mark), markOf(made)) // releases before 0.5.0 store none
	var dirs []string
	_ = fs.WalkDir(top.FS(), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil //nolint:nilerr // what cannot be read stays
		}
		path = filepath.FromSlash(path)
		if d.IsDir() && d.Name() == pycacheName {
			_ = top.RemoveAll(path) // not a result of the task
			return fs.SkipDir
		}
		info, err := top.Lstat(path)
		switch {
		case err != nil || path == ".":
		case info.IsDir():
			dirs = append(dirs, path)
		case isFileTime(info.ModTime(), made, timeMark):
			_ = top.Remove(path) // leftovers are harmless
		}
		return nil
	})
	for _, path := range slices.Backward(dirs) {
		_ = top.Remove(path) // if it is empty
	}
	if os.Remove(dir) != nil { // as above
		unmarkTree(top)
	}
}

// unmarkTree is for a directory that stays because a task has left files in it.
func unmarkTree(dir *os.Root) {
	if f, err := dir.Open("."); err == nil {
		_ = unix.Fremovexattr(int(f.Fd()), treeAttribute) // it may have none
		_ = f.Close()                                     // only read
	}
}
