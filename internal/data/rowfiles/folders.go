// SPDX-License-Identifier: Apache-2.0

package rowfiles

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/volley-batch/volley/internal/data/destination"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Folders are the places in which a job may store files. The zero value has none.
type Folders struct {
	names  []string
	inodes []uint64
	// base is where relative names start.
	base string
}

// FoldersOf takes any spec, and nil.
func FoldersOf(spec *volleyv1.JobSpec) Folders {
	table := spec.GetResults()
	return Folders{names: table.GetFileFolders(), inodes: table.GetFileFolderInodes(), base: spec.GetSubmitDir()}
}

// IsEmpty reports whether the job stores no files.
func (f Folders) IsEmpty() bool { return len(f.names) == 0 }

// List returns absolute paths and URLs.
func (f Folders) List() (places []string) {
	for _, name := range f.names {
		places = append(places, f.Resolve(name))
	}
	return places
}

// Resolve returns the absolute path or the URL of what a row names.
func (f Folders) Resolve(path string) string {
	if destination.IsURL(path) || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(f.base, path)
}

// Locate is Resolve for a file that is to be written. ok is false unless it is below one of the folders.
func (f Folders) Locate(path string) (where string, ok bool) {
	isBelow := func(folder string) bool {
		name, found := strings.CutPrefix(path, folder+"/")
		return found && isPlainName(name)
	}
	return f.Resolve(path), slices.ContainsFunc(f.names, isBelow)
}

// isPlainName reports whether a relative path has no step that is empty, "." or "..".
func isPlainName(name string) bool {
	return name != "." && fs.ValidPath(name) && !strings.Contains(name, "\x00")
}

// Make creates the local folders, and returns ResultTable.file_folder_inodes. isSlotUser is that of
// destination.MakeSharedFolder.
func (f Folders) Make(isSlotUser bool) ([]uint64, error) {
	var inodes []uint64
	for _, place := range f.List() {
		if !destination.IsURL(place) {
			if err := destination.MakeSharedFolder(place, isSlotUser); err != nil {
				return nil, err
			}
		}
		inodes = append(inodes, readInode(place))
	}
	return inodes, nil
}

// AreVisible reports whether this process sees the very folders that Make has found, and not others with their paths.
// A file server gives all its clients the same inodes, and unlike a marker they leave nothing among the user's files.
func (f Folders) AreVisible() bool {
	return slices.EqualFunc(f.List(), f.inodes, func(place string, inode uint64) bool { return readInode(place) == inode })
}

// readInode returns 0 for a URL, and for a folder that is not there.
func readInode(place string) uint64 {
	if destination.IsURL(place) {
		return 0
	}
	info, err := os.Stat(place)
	if err != nil {
		return 0
	}
	return info.Sys().(*syscall.Stat_t).Ino
}
