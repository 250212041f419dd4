// SPDX-License-Identifier: Apache-2.0

package folderlog

import (
	"cmp"
	"slices"
	"sort"

	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// nodeLog is a FolderLog with indexes.
type nodeLog struct {
	*checkpointv1.FolderLog
	// commits are those that all nodes have. They divide the attempt into periods.
	commits []uint64
	// changesOf has the changes by the path of their folder, and repeats by that, its new name and the period.
	changesOf map[string][]*checkpointv1.FolderChange
	repeats   map[periodKey][]*checkpointv1.FolderChange
	// versionsOf has the versions by path. The other two leave out incidental ones. All are in the order of writing.
	versionsOf   map[string][]*checkpointv1.FileVersion
	writesIn     map[periodKey][]*checkpointv1.FileVersion // by each folder around them
	writesOfKind map[periodKey][]*checkpointv1.FileVersion // by kindOf
	newestOfKind map[string]*checkpointv1.FileVersion
	// numberInKind is the position in writesOfKind.
	numberInKind map[*checkpointv1.FileVersion]int
	// foreignChanges has, by folder, the changes of other nodes that apply to the files of this one.
	foreignChanges map[string][]tidying
}

// tidying has the changes of one folder by one node.
type tidying struct {
	tidier  *nodeLog
	changes []*checkpointv1.FolderChange
}

type periodKey struct {
	period int
	name   string
}

func indexLog(log *checkpointv1.FolderLog, commits []uint64) *nodeLog {
	n := &nodeLog{
		FolderLog: log, commits: commits,
		changesOf: map[string][]*checkpointv1.FolderChange{}, repeats: map[periodKey][]*checkpointv1.FolderChange{},
		newestOfKind: map[string]*checkpointv1.FileVersion{},
		versionsOf:   map[string][]*checkpointv1.FileVersion{}, numberInKind: map[*checkpointv1.FileVersion]int{},
		writesIn: map[periodKey][]*checkpointv1.FileVersion{}, writesOfKind: map[periodKey][]*checkpointv1.FileVersion{},
	}
	for _, c := range log.GetChanges() {
		n.changesOf[string(c.GetPath())] = append(n.changesOf[string(c.GetPath())], c)
		n.repeats[n.keyOf(c)] = append(n.repeats[n.keyOf(c)], c)
	}
	for _, v := range log.GetVersions() {
		n.versionsOf[string(v.GetPath())] = append(n.versionsOf[string(v.GetPath())], v)
	}
	for _, v := range slices.SortedStableFunc(slices.Values(log.GetVersions()), compareWritten) {
		if v.GetIncidental() {
			continue
		}
		kind := n.kindOf(v)
		n.newestOfKind[kind.name] = v
		n.numberInKind[v] = len(n.writesOfKind[kind])
		n.writesOfKind[kind] = append(n.writesOfKind[kind], v)
		for folder := range pathAndParents(string(v.GetPath())) {
			key := periodKey{kind.period, folder}
			n.writesIn[key] = append(n.writesIn[key], v)
		}
	}
	return n
}

func (n *nodeLog) keyOf(c *checkpointv1.FolderChange) periodKey {
	return periodKey{n.periodOf(c.GetAt()), string(c.GetPath()) + "//" + string(c.GetRenamedTo())}
}

// hasMirrored reports whether this node has made the change of another for itself. It then takes care of its own files, and
// need not wait. If it has done so less often, as only at its start, each time stands for the other's nearest.
func (n *nodeLog) hasMirrored(other *nodeLog, c *checkpointv1.FolderChange) bool {
	own := n.repeats[n.keyOf(c)]
	others := other.repeats[n.keyOf(c)]
	if len(own) == 0 || len(own) >= len(others) {
		return len(own) > 0
	}
	shift, _ := (&race{writer: n, tidier: other, change: c}).compareClocks()
	nearest := findNearest(own, c.GetAt().GetLatestNs()-int64(shift))
	return findNearest(others, nearest.GetAt().GetLatestNs()+int64(shift)) == c
}

func findNearest(changes []*checkpointv1.FolderChange, ns int64) *checkpointv1.FolderChange {
	return changes[sort.Search(len(changes)-1, func(i int) bool {
		return ns-changes[i].GetAt().GetLatestNs() <= changes[i+1].GetAt().GetLatestNs()-ns
	})]
}

func isRemoval(c *checkpointv1.FolderChange) bool { return len(c.GetRenamedTo()) == 0 }

func compareWritten(a, b *checkpointv1.FileVersion) int {
	return cmp.Or(
		cmp.Compare(a.GetWritten().GetChanges(), b.GetWritten().GetChanges()),
		cmp.Compare(a.GetWritten().GetLatestNs(), b.GetWritten().GetLatestNs()),
	)
}

// isWrittenAfter compares a version and a change of the same node.
func isWrittenAfter(v *checkpointv1.FileVersion, c *checkpointv1.FolderChange) bool {
	return v.GetWritten().GetChanges() > c.GetAt().GetChanges()
}

func (n *nodeLog) periodOf(m *checkpointv1.Moment) int {
	return sort.Search(len(n.commits), func(i int) bool { return n.commits[i] > m.GetCommit() })
}

// kindOf is equal for the versions of one period whose paths differ only in their digits.
func (n *nodeLog) kindOf(v *checkpointv1.FileVersion) periodKey {
	return periodKey{n.periodOf(v.GetWritten()), patternOf(string(v.GetPath()))}
}

// findWritesAround returns when this node last wrote into a folder before its change c, and when first after it; nil: not
// in that period.
func (n *nodeLog) findWritesAround(c *checkpointv1.FolderChange, folder string) (last, next *checkpointv1.Moment) {
	writes := n.writesIn[periodKey{n.periodOf(c.GetAt()), folder}]
	i := sort.Search(len(writes), func(i int) bool { return isWrittenAfter(writes[i], c) })
	if i > 0 {
		last = writes[i-1].GetWritten()
	}
	if i < len(writes) {
		next = writes[i].GetWritten()
	}
	return last, next
}

// findNextChange returns the first change after c of a folder around a path; nil: there is none.
func (n *nodeLog) findNextChange(name string, c *checkpointv1.FolderChange) (next *checkpointv1.FolderChange) {
	for folder := range pathAndParents(name) {
		changes := n.changesOf[folder]
		i := sort.Search(len(changes), func(i int) bool { return changes[i].GetAt().GetChanges() > c.GetAt().GetChanges() })
		if i == len(changes) {
			continue
		}
		if next == nil || changes[i].GetAt().GetChanges() < next.GetAt().GetChanges() {
			next = changes[i]
		}
	}
	return next
}

func (n *nodeLog) findLastRenaming() *checkpointv1.FolderChange {
	for _, c := range slices.Backward(n.GetChanges()) {
		if !isRemoval(c) {
			return c
		}
	}
	return nil
}

// findLastWrite goes by modification times, since a file that arrives under a new name is no new write.
func (n *nodeLog) findLastWrite() *checkpointv1.Moment {
	var newest *checkpointv1.FileVersion
	for _, v := range n.GetVersions() {
		isNewer := cmp.Or(cmp.Compare(v.GetModifiedNs(), newest.GetModifiedNs()), compareWritten(newest, v)) > 0
		if isNewer && !v.GetIncidental() {
			newest = v
		}
	}
	return newest.GetWritten()
}
