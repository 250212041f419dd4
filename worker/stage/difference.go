// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"bytes"
	"errors"
	"slices"
)

// difference is what turns a copy of one project into a copy of another.
type difference struct {
	// stale are the entries of the old project to remove, a directory after its contents.
	stale []int
	// fresh are the entries of the new project to create, and retimed those that only need another time.
	fresh, retimed []int
	// oldIndex has, for each entry of the new project, the same one in the old project, or -1.
	oldIndex []int
}

func (d *difference) isEmpty() bool { return len(d.stale)+len(d.fresh)+len(d.retimed) == 0 }

var errDirectoryMode = errors.New("a directory of the project has another mode")

func compareProjects(from, to *Project) (*difference, error) {
	d := &difference{oldIndex: make([]int, len(to.entries))}
	old := 0 // both are sorted by path
	for i := range to.entries {
		e := &to.entries[i]
		for ; old < len(from.entries) && from.entries[old].path < e.path; old++ {
			d.stale = append(d.stale, old)
		}
		var was *entry
		if old < len(from.entries) && from.entries[old].path == e.path {
			was = &from.entries[old]
		}
		if was == nil || !was.hasContentOf(e) {
			d.oldIndex[i] = -1
			d.fresh = append(d.fresh, i)
			continue // the next round takes was for stale
		}
		if e.kind == directory && was.mode != e.mode {
			return nil, errDirectoryMode
		}
		if e.kind != directory && !was.modified.Equal(e.modified) {
			d.retimed = append(d.retimed, i)
		}
		d.oldIndex[i] = old
		old++
	}
	for ; old < len(from.entries); old++ {
		d.stale = append(d.stale, old)
	}
	slices.Reverse(d.stale)
	return d, nil
}

// hasContentOf reports whether a copy of e can stand for one of other, apart from its time and the mode of a directory.
func (e *entry) hasContentOf(other *entry) bool {
	switch {
	case e.kind != other.kind:
		return false
	case e.kind == copied:
		return e.mode == other.mode && bytes.Equal(e.input.GetDigest(), other.input.GetDigest())
	case e.kind == linked: // what is read in place may have changed behind the same link
		return e.source == other.source && bytes.Equal(e.input.GetDigest(), other.input.GetDigest())
	}
	return true
}
