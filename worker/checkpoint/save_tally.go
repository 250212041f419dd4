// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
)

// saveTally is the united directory of all nodes, with how often each kind of file has been written.
type saveTally struct {
	nodes, ranks int
	// present has the paths of the regular files, and written those of them that this attempt has written, in order.
	present map[string]bool
	written []string
	// kinds have a file that is present, and goneKinds have none. Both are in the order of their patterns.
	kinds, goneKinds []*fileKind
	// awaited has the paths that one node has cleared away for another, from a folder that is in use again.
	awaited map[string]bool
}

// findFlaw returns the reason of the first rule that has one.
func (t *saveTally) findFlaw() string {
	for _, rule := range saveRules {
		if flaw := rule(t); flaw != "" {
			return strings.ToValidUTF8(flaw, "?")
		}
	}
	return ""
}

// versionCounts returns the versions by path.
func (t *saveTally) versionCounts() map[string]int {
	counts := map[string]int{}
	for _, k := range t.kinds {
		for _, p := range k.paths {
			counts[p.name] = p.versions
		}
	}
	return counts
}

// tallySaves counts the versions that came after those in settled.
func tallySaves(trees []nodeTree, union []*file, ranks int, settled map[string]int) *saveTally {
	t := &saveTally{nodes: len(trees), ranks: ranks, present: map[string]bool{}, awaited: findAwaitedPaths(trees, union)}
	paths := countPaths(trees, settled)
	kinds := map[string]*fileKind{}
	for _, f := range union {
		if !f.mode.IsRegular() {
			delete(paths, f.path)
			continue
		}
		t.present[f.path] = true
		if paths[f.path].versions > 0 {
			t.written = append(t.written, f.path)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(paths)) {
		if isByproduct(name) || temporaryRE.MatchString(path.Base(name)) || strings.Contains(name, "#") {
			continue
		}
		pattern := patternOf(&file{path: name})
		if kinds[pattern] == nil {
			kinds[pattern] = &fileKind{pattern: pattern}
		}
		kinds[pattern].paths = append(kinds[pattern].paths, paths[name])
	}
	for _, pattern := range slices.Sorted(maps.Keys(kinds)) {
		k := kinds[pattern]
		k.countParts(t.nodes, t.ranks)
		k.countSaves()
		if slices.ContainsFunc(k.paths, func(p countedPath) bool { return t.present[p.name] }) {
			t.kinds = append(t.kinds, k)
		} else {
			t.goneKinds = append(t.goneKinds, k)
		}
	}
	return t
}

func findAwaitedPaths(trees []nodeTree, union []*file) map[string]bool {
	inUse := map[string]bool{}
	for _, f := range union {
		inUse[path.Dir(f.path)] = true
	}
	awaited := map[string]bool{}
	for _, tree := range trees {
		for name, folder := range tree.clearedBy {
			awaited[name] = inUse[folder]
		}
	}
	return awaited
}

func countPaths(trees []nodeTree, settled map[string]int) map[string]countedPath {
	paths := map[string]countedPath{}
	for node, tree := range slices.Backward(trees) {
		for name, w := range tree.writes {
			p, isKnown := paths[name]
			if !isKnown {
				p = countedPath{name: name, writer: -1, restored: w.GetRestored() || settled[name] > 0}
				for _, text := range digits.FindAllString(name, -1) {
					number, _ := strconv.Atoi(text) // one that is too long is no rank
					p.numbers = append(p.numbers, number)
				}
			}
			switch {
			case w.GetMoved() && p.writer < 0: // any node may have written it, in an earlier attempt
				p.versions = int(w.GetCount()) - settled[name]
			case !w.GetMoved() && w.GetCount() > 0:
				p.writer = node
				p.versions = int(w.GetCount()) - settled[name]
			}
			paths[name] = p
		}
	}
	return paths
}

// isFirstSave reports whether no earlier save shows which files belong to one.
func (t *saveTally) isFirstSave() bool {
	return !slices.ContainsFunc(t.kinds, func(k *fileKind) bool {
		isRestored := slices.ContainsFunc(k.paths, func(p countedPath) bool { return p.restored })
		isRepeated := (k.saves > 1 && !k.isUnsure) || k.saves > max(t.ranks, mostShards)
		isOfSave := k.holdsModel() || isTrainingState(k.pattern) || k.mayBeOfAllRanks(t.nodes, t.ranks)
		return isOfSave && (isRestored || isRepeated)
	})
}

// mostShards is how many numbered files are still taken for those of one save.
const mostShards = 16
