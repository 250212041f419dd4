// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"fmt"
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
}

// fileKind has the paths that differ only in their numbers, including those that are gone.
type fileKind struct {
	pattern string // see patternOf
	paths   []countedPath
	// parts has the number of versions by rank; nil: no number in the paths is a rank.
	parts map[int]int
	// rankAt is the position of the rank in countedPath.numbers.
	rankAt int
	// saves is the largest value of parts, or else the number of all versions.
	saves int
}

type countedPath struct {
	name     string
	numbers  []int
	versions int
	writer   int // the lowest node that has written it; -1: none
	restored bool
}

// saveRule returns why the files are not those of one whole save; empty: it sees no reason.
type saveRule func(*saveTally) string

var saveRules = []saveRule{findRemovedSave, findPartInTemporaryFolder, findShardsWithoutMetadata, findLateRank, findRankWithoutFirstPart, findLateFile}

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
	t := &saveTally{nodes: len(trees), ranks: ranks, present: map[string]bool{}}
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
		k.countSaves(t.nodes, t.ranks)
		if slices.ContainsFunc(k.paths, func(p countedPath) bool { return t.present[p.name] }) {
			t.kinds = append(t.kinds, k)
		} else {
			t.goneKinds = append(t.goneKinds, k)
		}
	}
	return t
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
			if w.GetCount() > 0 {
				p.writer = node
				p.versions = int(w.GetCount()) - settled[name]
			}
			paths[name] = p
		}
	}
	return paths
}

// textsBeforeNumbers has an element for each number of the paths.
func (k *fileKind) textsBeforeNumbers() []string {
	texts := strings.Split(k.pattern, "#")
	return texts[:len(texts)-1]
}

func (k *fileKind) countSaves(nodes, ranks int) {
	for i, before := range k.textsBeforeNumbers() {
		byNumber := map[int]int{}
		for _, p := range k.paths {
			byNumber[p.numbers[i]] += p.versions
		}
		isRank := beforeRankRE.MatchString(before) || (!beforeStepRE.MatchString(before) && k.isSpreadLikeRanks(i, len(byNumber), nodes, ranks))
		if isRank && len(byNumber) > len(k.parts) {
			k.parts = byNumber
			k.rankAt = i
		}
	}
	for _, p := range k.paths {
		k.saves += p.versions
	}
	if k.parts != nil {
		k.saves = slices.Max(slices.Collect(maps.Values(k.parts)))
	}
}

// isSpreadLikeRanks reports whether the i-th numbers count up from 0, and each node has written only its own stretch.
// There may be more of them than ranks, since a rank may be a launcher.
func (k *fileKind) isSpreadLikeRanks(i, distinct, nodes, ranks int) bool {
	fitsNodes := distinct == ranks || (nodes > 1 && distinct%nodes == 0)
	return distinct > 1 && fitsNodes && !slices.ContainsFunc(k.paths, func(p countedPath) bool {
		return p.numbers[i] >= distinct || (p.writer >= 0 && p.writer != p.numbers[i]/(distinct/nodes))
	})
}

// mayBeOfAllRanks guesses from the names alone, as for shard0.pt, which may yet get a shard1.pt.
func (k *fileKind) mayBeOfAllRanks(ranks int) bool {
	texts := k.textsBeforeNumbers()
	if i := slices.IndexFunc(texts, beforeRankRE.MatchString); i >= 0 {
		return !strings.HasSuffix(texts[i], "mp_rank_") // DeepSpeed's is one for each part of the model
	}
	if !strings.Contains(path.Base(k.pattern), "#") {
		return false
	}
	last := len(texts) - 1
	if slices.ContainsFunc(k.paths, func(p countedPath) bool { return p.numbers[last] >= ranks }) {
		return false
	}
	return !beforeStepRE.MatchString(texts[last]) && (k.paths[0].numbers[last] == 0 || k.paths[0].writer > 0)
}

// isInEverySave reports whether the program seems to write this kind each time.
func (k *fileKind) isInEverySave() bool {
	isRepeated := k.saves > len(k.paths) || (k.saves > 1 && seriesOf(k.paths[0].name) != k.paths[0].name)
	isRegular := k.parts != nil || isRepeated || isTrainingState(k.pattern)
	return isRegular && !occasionalRE.MatchString(k.pattern)
}

func (k *fileKind) glob() string { return strings.ReplaceAll(k.pattern, "#", "*") }

func (k *fileKind) holdsModel() bool {
	return (k.parts != nil || weightsRE.MatchString(k.pattern)) && !occasionalRE.MatchString(k.pattern)
}

// findRemovedSave: a program may remove its save, or a rank its part, before it writes the next.
func findRemovedSave(t *saveTally) string {
	gone := slices.IndexFunc(t.goneKinds, (*fileKind).holdsModel)
	if gone >= 0 && !slices.ContainsFunc(t.kinds, (*fileKind).holdsModel) {
		return t.goneKinds[gone].glob() + " is gone"
	}
	for _, k := range t.kinds {
		lacking := maps.Clone(k.parts)
		for _, p := range k.paths {
			if k.parts != nil && t.present[p.name] {
				delete(lacking, p.numbers[k.rankAt])
			}
		}
		for _, rank := range slices.Sorted(maps.Keys(lacking)) {
			if lacking[rank] == k.saves { // else see findLateRank
				return fmt.Sprintf("%s of rank %d is gone", k.glob(), rank)
			}
		}
	}
	return ""
}

// findPartInTemporaryFolder: a folder that gets its name when it is complete must get it on each node.
func findPartInTemporaryFolder(t *saveTally) string {
	for _, k := range t.kinds {
		folder := path.Dir(k.glob())
		isRenamedLater := temporaryRE.MatchString(path.Base(folder)) && path.Base(folder) != "tmp"
		if k.parts != nil && k.saves > 0 && isRenamedLater {
			return fmt.Sprintf("the folder %s has not been renamed on each node", folder)
		}
	}
	return ""
}

// findShardsWithoutMetadata: torch.distributed.checkpoint ends a save with that file.
func findShardsWithoutMetadata(t *saveTally) string {
	for _, name := range t.written {
		if path.Base(name) != "__0_0.distcp" {
			continue
		}
		folder := path.Dir(name)
		if !t.present[path.Join(folder, ".metadata")] && !t.present[path.Join(folder, "__0.metadata")] {
			return name + " has no .metadata"
		}
	}
	return ""
}

// findLateRank: all ranks have written their part equally often.
func findLateRank(t *saveTally) string {
	for _, k := range t.kinds {
		for _, rank := range slices.Sorted(maps.Keys(k.parts)) {
			isOfLargerAttempt := rank >= t.ranks && k.parts[rank] == 0 && k.saves > 1
			if k.parts[rank] < k.saves && !isOfLargerAttempt {
				return fmt.Sprintf("rank %d has written %s less often than others", rank, k.glob())
			}
		}
	}
	return ""
}

// findRankWithoutFirstPart: with no earlier save to show which parts there are, each node must have as many.
func findRankWithoutFirstPart(t *saveTally) (flaw string) {
	for _, k := range t.kinds {
		byNode := make([]int, t.nodes)
		for _, p := range k.paths {
			if p.restored {
				return ""
			}
			if p.writer >= 0 {
				byNode[p.writer]++
			}
		}
		hasAll := slices.Min(byNode) == slices.Max(byNode) && len(k.paths) >= t.ranks
		isOfRanks := k.mayBeOfAllRanks(t.ranks)
		isSecondSave := k.saves > 1 && (isOfRanks || isTrainingState(k.pattern))
		if isOfRanks && k.parts == nil { // its numbers are steps if a node has more of them than it has ranks
			isSecondSave = k.saves > len(k.paths) || slices.Max(byNode) > t.ranks/t.nodes
		}
		if isSecondSave {
			return ""
		}
		if isOfRanks && k.saves > 0 && !hasAll {
			flaw = fmt.Sprintf("not all ranks have written %s", k.glob())
		}
	}
	return flaw
}

// findLateFile: nothing is one save behind, like an optimizer that is still being gathered. A kind that is further
// behind has a rhythm of its own.
func findLateFile(t *saveTally) string {
	bySaves := map[int]*fileKind{}
	for _, k := range t.kinds {
		if k.isInEverySave() {
			bySaves[k.saves] = k
		}
	}
	for _, saves := range slices.Sorted(maps.Keys(bySaves)) {
		if ahead := bySaves[saves+1]; ahead != nil {
			return fmt.Sprintf("%s is one save behind %s", bySaves[saves].glob(), ahead.glob())
		}
	}
	return ""
}
