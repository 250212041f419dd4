// SPDX-License-Identifier: Apache-2.0

package folderlog

import (
	"maps"
	"path"
	"slices"
)

// FolderID stays with a folder when it is renamed.
type FolderID struct {
	Inode uint64
	// Born is in Unix nanoseconds, or 0 if the file system does not say. It tells a folder from an earlier one with its inode.
	Born int64
}

type knownFolder struct {
	ID       FolderID
	HadFiles bool
	watch    int32 // 0: not tried yet; negative: it cannot be watched
}

// folderEvent says that a folder has left its name, or has arrived at it. Both halves of a renaming have the same cookie,
// and other events have none.
type folderEvent struct {
	watch      int32
	cookie     uint32
	name       string
	hasArrived bool
	// isClosedFile: it says instead that a file, which was open for writing, has been closed.
	isClosedFile bool
}

// watchedName is how events name a file.
type watchedName struct {
	watch int32
	name  string
}

// folderSet has the folders of a directory by path, as far as changes have been logged.
type folderSet map[string]*knownFolder

// applyChange renames a folder with all below it, or removes it if to is empty.
func (s folderSet) applyChange(from, to string) {
	moved := folderSet{}
	for name, f := range s {
		if !IsWithin(name, from) {
			continue
		}
		delete(s, name)
		if to != "" {
			moved[rebase(name, from, to)] = f
		}
	}
	delete(s, to) // a renaming replaces an empty folder
	maps.Copy(s, moved)
}

// pathOfEvent returns the empty string for an event in a folder that is no longer in the directory.
func (s folderSet) pathOfEvent(e folderEvent) string {
	for name, f := range s {
		if f.watch == e.watch {
			return path.Join(name, e.name)
		}
	}
	return ""
}

// findChange returns the first of the changes that lead to a listing; from is empty if there are none. A folder goes
// before those in it, and before one that takes its name.
func (s folderSet) findChange(listed map[string]FolderID) (from, to string) {
	var displaced []string
	for name, f := range s {
		if name != parentFolder && listed[name] != f.ID {
			displaced = append(displaced, name)
		}
	}
	if len(displaced) == 0 {
		return "", ""
	}
	slices.Sort(displaced)
	places := map[FolderID]string{}
	for name, id := range listed {
		places[id] = name
	}
	isMoved := func(name string) bool { return places[s[name].ID] != "" }
	for _, name := range displaced {
		if isMoved(name) && s[places[s[name].ID]] == nil {
			return name, places[s[name].ID]
		}
	}
	for _, name := range displaced {
		if !slices.ContainsFunc(displaced, func(other string) bool { return IsWithin(other, name) && isMoved(other) }) {
			return name, ""
		}
	}
	return displaced[0], displaced[0] + "\x00" // folders have swapped their names, by way of one that no file can have
}
