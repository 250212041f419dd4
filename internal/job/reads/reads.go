// SPDX-License-Identifier: Apache-2.0

package reads

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The flags of PathUse.uses.
const (
	// Read: it was opened, or found by a look at its name.
	Read uint32 = 1 << iota
	// Missed: it was looked for in vain.
	Missed
	// Listed is for a folder, or for the pattern of [SiblingPattern].
	Listed
	// Searched: Python has listed the folder to find modules, which hides whether another program has too.
	Searched
	// Written: it is the job's own work.
	Written
	// Module: the name is that of a module or package that Python was asked for.
	Module
	// Crowded: any entry of the folder may have been used.
	Crowded
	// Doubtful: it was opened in a shared folder, perhaps by an editor or another job.
	Doubtful
	// Executed: Python has run the file as a script or a module.
	Executed
	// firstNoteFlag and all above it are taken: see IsNote.
	firstNoteFlag
)

// IsNote reports whether an entry is no path, but a note about a trial as jobs of 0.6.0 have stored them. Nothing reads those.
func IsNote(use *volleyv1.PathUse) bool { return use.GetUses() >= firstNoteFlag }

// The flags of Reads.gaps.
const (
	// OpensUnknown: any file of the project may have been opened.
	OpensUnknown uint32 = 1 << iota
	// LookupsUnknown: a program without the hook may have tested for a file, or used a package.
	LookupsUnknown
)

// Special values of PathUse.stamp.
const (
	NoFile uint64 = 1 + iota
	Varies
)

// PluginModule stands for all packages that offer entry points to others.
const PluginModule = "entry_points.txt"

// Limits of a record, which bound what a worker can add to the coordinator's state.
const (
	maxPaths     = 16_384
	MaxPathBytes = 1024
)

// Unknown returns the record of tasks that nobody has observed.
func Unknown() *volleyv1.Reads { return &volleyv1.Reads{Gaps: OpensUnknown | LookupsUnknown} }

// StampOf returns the PathUse.stamp of a size in bytes and a modification time in Unix nanoseconds.
func StampOf(size, modified int64) uint64 {
	return (uint64(size)*0x9e3779b97f4a7c15 + uint64(modified)) | 1<<63
}

// FindUse returns what a result of Merge says of a name, or nil.
func FindUse(r *volleyv1.Reads, name string) *volleyv1.PathUse {
	i, ok := slices.BinarySearchFunc(r.GetPaths(), name, func(u *volleyv1.PathUse, name string) int { return strings.Compare(u.GetPath(), name) })
	if !ok {
		return nil
	}
	return r.GetPaths()[i]
}

// CombineUses returns the sum of two uses of one name: known itself, which may be nil, if more adds nothing.
func CombineUses(known, more *volleyv1.PathUse) *volleyv1.PathUse {
	uses := known.GetUses() | more.GetUses()
	stamp := combineStamps(known.GetStamp(), more.GetStamp())
	entries := combineEntries(known, more)
	if uses == known.GetUses() && stamp == known.GetStamp() && entries == known.GetEntriesStamp() {
		return known
	}
	return &volleyv1.PathUse{Path: more.GetPath(), Uses: uses, Stamp: stamp, EntriesStamp: entries}
}

func combineStamps(a, b uint64) uint64 {
	if a != 0 && b != 0 && a != b {
		return Varies
	}
	return cmp.Or(a, b)
}

// combineEntries takes care of a use that has seen another state of a folder and does not tell its entries, as those of
// older workers do not.
func combineEntries(a, b *volleyv1.PathUse) uint64 {
	entries := combineStamps(a.GetEntriesStamp(), b.GetEntriesStamp())
	isOneUntold := entries != 0 && min(a.GetEntriesStamp(), b.GetEntriesStamp()) == 0
	haveStamps := a.GetStamp() != 0 && b.GetStamp() != 0
	if isOneUntold && haveStamps && combineStamps(a.GetStamp(), b.GetStamp()) == Varies {
		return Varies
	}
	return entries
}

// Merge returns the sum of two records, sorted by name. known is nil or an earlier result, and is returned if more adds
// nothing. What does not fit becomes a gap.
func Merge(known, more *volleyv1.Reads) *volleyv1.Reads {
	gaps, count := known.GetGaps()|more.GetGaps(), len(known.GetPaths())
	changed := map[string]*volleyv1.PathUse{}
	for i, use := range more.GetPaths() {
		was := changed[use.GetPath()]
		if was == nil {
			was = findUseNear(known, use.GetPath(), i)
		}
		if was == nil && IsNote(use) && !hasRoomForNote(count, use) {
			continue
		}
		if was == nil && (count >= maxPaths || len(use.GetPath()) > MaxPathBytes) {
			gaps |= OpensUnknown | LookupsUnknown
			continue
		}
		if was == nil {
			count++
		}
		sum := CombineUses(was, use)
		if sum != was {
			changed[use.GetPath()] = sum
		}
	}
	if known != nil && len(changed) == 0 && gaps == known.GetGaps() {
		return known
	}
	paths := slices.DeleteFunc(slices.Clone(known.GetPaths()), func(u *volleyv1.PathUse) bool { return changed[u.GetPath()] != nil })
	paths = slices.AppendSeq(paths, maps.Values(changed))
	slices.SortFunc(paths, func(a, b *volleyv1.PathUse) int { return strings.Compare(a.GetPath(), b.GetPath()) })
	return &volleyv1.Reads{Paths: paths, Gaps: gaps}
}

// hasRoomForNote keeps the notes of many nodes from making a gap, which would run tasks again.
func hasRoomForNote(count int, note *volleyv1.PathUse) bool {
	return count < maxPaths*3/4 && len(note.GetPath()) <= MaxPathBytes
}

// findUseNear is FindUse with a guess of the position: the runs of one job mostly have the same names.
func findUseNear(r *volleyv1.Reads, name string, guess int) *volleyv1.PathUse {
	if paths := r.GetPaths(); guess < len(paths) && paths[guess].GetPath() == name {
		return paths[guess]
	}
	return FindUse(r, name)
}

// MergeAll is Merge for records of which the first is nil or a result of Merge. It returns nil if there are none, and
// may return one of them.
func MergeAll(records []*volleyv1.Reads) *volleyv1.Reads {
	if len(records) == 0 {
		return nil
	}
	all := cmp.Or(records[0], &volleyv1.Reads{})
	for _, more := range records[1:] {
		if isEmpty := len(all.GetPaths()) == 0 && all.GetGaps() == 0; isEmpty && isMerged(more) {
			all = more // as for each job that has only reused results
		} else {
			all = Merge(all, more)
		}
	}
	return all
}

// isMerged reports whether a record has each name once and in order, like a result of Merge.
func isMerged(r *volleyv1.Reads) bool {
	paths := r.GetPaths()
	for i := 1; i < len(paths); i++ {
		if paths[i-1].GetPath() >= paths[i].GetPath() {
			return false
		}
	}
	return r != nil
}
