// SPDX-License-Identifier: Apache-2.0

package metricfiles

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxEntries bounds one search, and maxEntriesOfFolder keeps a folder of samples from using all of it.
	maxEntries         = 100_000
	maxEntriesOfFolder = 10_000
)

// skippedFolders hold programs. Hidden folders are skipped too.
var skippedFolders = []string{"__pycache__", "site-packages", "node_modules"}

// Folder is a directory in which a task may write metric files. Names are relative to it.
type Folder struct {
	// Path tells whether two folders have the same file.
	Path string
	// Visit calls read with the rights of the task, unless the folder cannot be opened.
	Visit func(read func(*os.Root))
	// Starts are the files and folders to search.
	Starts []string
	// IsOwn reports whether only this task can have written a file. nil: all are its own.
	IsOwn func(name string) bool
	// Input returns the job's input with a name, or nil. It may be nil.
	Input func(name string) *volleyv1.Input
}

func (d *Folder) inputAt(name string) *volleyv1.Input {
	if d.Input == nil {
		return nil
	}
	return d.Input(name)
}

// search calls found for the regular files with the name of a metric file, the nearest first.
func (d *Folder) search(root *os.Root, found func(name string, info fs.FileInfo)) {
	left := maxEntries
	for queue := slices.Clone(d.Starts); len(queue) > 0; queue = queue[1:] {
		name := queue[0]
		if formatOf(name) != noFormat {
			if info, err := root.Lstat(name); err == nil && info.Mode().IsRegular() {
				found(name, info)
				continue
			}
		}
		for _, e := range listFolder(root, name, min(left, maxEntriesOfFolder)) {
			left--
			isWanted := e.IsDir() && !slices.Contains(skippedFolders, e.Name()) || e.Type().IsRegular() && formatOf(e.Name()) != noFormat
			if isWanted && !strings.HasPrefix(e.Name(), ".") {
				queue = append(queue, path.Join(name, e.Name()))
			}
		}
	}
}

func listFolder(root *os.Root, name string, most int) []fs.DirEntry {
	if most <= 0 {
		return nil
	}
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return nil
	}
	defer f.Close()
	entries, _ := f.ReadDir(most) // an empty folder gives io.EOF
	return entries
}
