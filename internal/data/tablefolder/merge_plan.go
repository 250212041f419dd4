// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"cmp"
	"math/bits"
	"slices"
)

const (
	// A file is small below both of these. A merged file has at most four times the bytes, and twice the members.
	smallFileBytes   = 32 << 20
	smallFileMembers = 250
	maxMergedBytes   = 4 * smallFileBytes
	maxMergedMembers = 2 * smallFileMembers
	// firstTierBytes is so little that rewriting it costs no more than a few requests.
	firstTierBytes = 1 << 20
)

// mergeRule says which small files are worth a merge.
type mergeRule struct {
	minFiles int
	// hasTiers merges only files of about one size, so that a row is rewritten a few times, however often jobs add.
	hasTiers bool
	// needsDigests leaves out the files of older programs, which could not be deleted afterwards.
	needsDigests bool
}

var (
	afterJob  = mergeRule{minFiles: 4, hasTiers: true, needsDigests: true}
	onRequest = mergeRule{minFiles: 2}
)

func isSmall(f *partFile) bool { return f.size < smallFileBytes && len(f.parts()) < smallFileMembers }

// tierOf grows by one with each factor of four in a size.
func (r mergeRule) tierOf(size int64) int {
	if !r.hasTiers {
		return 0
	}
	return (bits.Len64(uint64(size/firstTierBytes)) + 1) / 2
}

func mayShareFile(a, b *partFile) bool {
	return a.access.hasReadersOf(b.access) && a.parts()[0].schema.MayShareFileWith(b.parts()[0].schema)
}

// hasOrder reports whether the names of the files put their rows in order. Each job that adds counts its records from 0.
func hasOrder(files []*partFile) bool {
	seen := map[uint64]bool{}
	for _, f := range files {
		for _, part := range f.parts() {
			if seen[part.firstRecord] {
				return false
			}
			seen[part.firstRecord] = true
		}
	}
	return true
}

func byFirstRecord(a, b *partFile) int {
	return cmp.Or(cmp.Compare(a.firstRecord, b.firstRecord), cmp.Compare(a.id, b.id))
}

// fileGroup are files that become one.
type fileGroup struct {
	files   []*partFile
	bytes   int64
	members int
}

func (g *fileGroup) hasRoomFor(f *partFile) bool {
	return g.bytes+f.size <= maxMergedBytes && g.members+len(f.parts()) <= maxMergedMembers
}

func (g *fileGroup) add(f *partFile) {
	g.files = append(g.files, f)
	g.bytes += f.size
	g.members += len(f.parts())
}

// groupFiles takes all files of a table, and those among them that may be merged.
func (r mergeRule) groupFiles(all, candidates []*partFile) (groups [][]*partFile) {
	if !hasOrder(all) {
		return r.groupByTier(candidates)
	}
	all = slices.SortedFunc(slices.Values(all), byFirstRecord)
	for tier := r.tierOf(smallFileBytes - 1); tier >= 0; tier-- {
		isFree := map[*partFile]bool{}
		for _, f := range candidates {
			isFree[f] = r.tierOf(f.size) <= tier // smaller files come along, or they would keep the others apart
		}
		for _, f := range slices.Concat(groups...) {
			isFree[f] = false
		}
		for _, g := range groupNeighbours(all, isFree) {
			ofTier := slices.DeleteFunc(slices.Clone(g.files), func(f *partFile) bool { return r.tierOf(f.size) < tier })
			if len(ofTier) >= r.minFiles {
				groups = append(groups, g.files)
			}
		}
	}
	return groups
}

// groupNeighbours returns the free files in groups that have no other file between them.
func groupNeighbours(sorted []*partFile, isFree map[*partFile]bool) (groups []*fileGroup) {
	var open *fileGroup
	for _, f := range sorted {
		if !isFree[f] {
			open = nil
			continue
		}
		if open == nil || !open.hasRoomFor(f) || !mayShareFile(open.files[0], f) {
			open = new(fileGroup)
			groups = append(groups, open)
		}
		open.add(f)
	}
	return groups
}

// maxOpenGroups bounds the comparisons for one file, in a table whose parts all have other metadata.
const maxOpenGroups = 64

// groupByTier passes over the files that do not fit a group.
func (r mergeRule) groupByTier(files []*partFile) (groups [][]*partFile) {
	var all, open []*fileGroup
	for _, f := range slices.SortedFunc(slices.Values(files), byFirstRecord) {
		i := slices.IndexFunc(open, func(g *fileGroup) bool {
			return r.tierOf(g.files[0].size) == r.tierOf(f.size) && mayShareFile(g.files[0], f)
		})
		if i >= 0 && !open[i].hasRoomFor(f) {
			open = slices.Delete(open, i, i+1)
			i = -1
		}
		if i < 0 {
			all = append(all, new(fileGroup))
			open = append(open[max(len(open)+1-maxOpenGroups, 0):], all[len(all)-1])
			i = len(open) - 1
		}
		open[i].add(f)
	}
	for _, g := range all {
		if len(g.files) >= r.minFiles {
			groups = append(groups, g.files)
		}
	}
	return groups
}
