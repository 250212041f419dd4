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

// tierOf grows by one with each factor of four.
func tierOf(f *partFile) int { return (bits.Len64(uint64(f.size/firstTierBytes)) + 1) / 2 }

func (r mergeRule) mayJoin(a, b *partFile) bool {
	isOtherTier := r.hasTiers && tierOf(a) != tierOf(b)
	return !isOtherTier && a.parts()[0].schema.MayShareFileWith(b.parts()[0].schema)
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

// maxOpenGroups bounds the comparisons for one file, in a table whose parts all have other metadata.
const maxOpenGroups = 64

// groupFiles takes small files, and keeps neighbours together.
func (r mergeRule) groupFiles(files []*partFile) (groups [][]*partFile) {
	var all, open []*fileGroup
	for _, f := range slices.SortedFunc(slices.Values(files), byFirstRecord) {
		i := slices.IndexFunc(open, func(g *fileGroup) bool { return r.mayJoin(g.files[0], f) })
		if i >= 0 && !open[i].hasRoomFor(f) {
			open = slices.Delete(open, i, i+1)
			i = -1
		}
		if i < 0 {
			all = append(all, new(fileGroup))
			open = append(open[max(len(open)+1-maxOpenGroups, 0):], all[len(all)-1])
			i = len(open) - 1
		}
		open[i].files = append(open[i].files, f)
		open[i].bytes += f.size
		open[i].members += len(f.parts())
	}
	for _, g := range all {
		if len(g.files) >= r.minFiles {
			groups = append(groups, g.files)
		}
	}
	return groups
}
