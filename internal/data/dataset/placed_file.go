// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"path/filepath"
	"time"
)

// PlacedFile is a file of a record that lies in the folder in which tasks start.
type PlacedFile struct {
	// Name is its clean path from that folder.
	Name string
	// Path is where this node has it. If that is empty, it is fetched by its Number, as for Set.FileToFetch.
	Path   string
	Number uint64
	// IsOriginal says that Path is the user's own file.
	IsOriginal bool
	// IsExecutable is only set for a file that is fetched.
	IsExecutable bool
	Size         int64
	Modified     time.Time
}

func findPlacedFile(s *Set, number uint64) (_ PlacedFile, isPlaced bool) {
	var f listedFile
	kind := NoFile
	sent := s.sent
	switch {
	case s.placedFrom == "":
	case s.cells != nil:
		f, kind = s.cells.fileOf(number)
		sent = s.cells.sent
	case s.isFiles() && !s.IsInS3():
		f = s.index.files.at(int(number))
		kind = LocalFile
	}
	if kind != LocalFile && kind != SentFile {
		return PlacedFile{}, false
	}
	original := location{dir: s.at.dir}.path(f)
	name, _ := filepath.Rel(s.placedFrom, original) // "" is not local
	placed := PlacedFile{Name: name, Number: number, Size: f.size, Modified: time.Unix(0, f.modTime)}
	if kind == SentFile || s.UsesCopies() {
		placed.IsExecutable = sent != nil && sent.IsExecutable(original)
	} else {
		placed.Path = s.at.path(f)
		placed.IsOriginal = placed.Path == original
	}
	return placed, filepath.IsLocal(name)
}

// choosePathForTask returns the path by which a task opens a file: as it was written if that leads to the placed file,
// and onNode for a file that is not placed.
func choosePathForTask(s *Set, number uint64, written, onNode string) string {
	f, isPlaced := findPlacedFile(s, number)
	switch {
	case !isPlaced:
		return onNode
	case filepath.Clean(written) == f.Name:
		return written
	}
	return f.Name
}
