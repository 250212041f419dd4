// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// fileKind has the paths that differ only in their numbers, including those that are gone.
type fileKind struct {
	pattern string // see patternOf
	paths   []countedPath
	// parts has the number of versions by rank, and mostParts is the largest; nil: no number in the paths is a rank.
	parts     map[int]int
	mostParts int
	// rankAt is the position of the rank in countedPath.numbers.
	rankAt int
	// saves is how many saves have written this kind. With isUnsure they may be the files of one, as model_1 and model_2.
	saves    int
	isUnsure bool
}

type countedPath struct {
	name     string
	numbers  []int
	versions int
	writer   int // the lowest node that has written it; -1: none
	restored bool
}

// textsBeforeNumbers has an element for each number of the paths.
func (k *fileKind) textsBeforeNumbers() []string {
	texts := strings.Split(k.pattern, "#")
	return texts[:len(texts)-1]
}

func (k *fileKind) countParts(nodes, ranks int) {
	for i, before := range k.textsBeforeNumbers() {
		byNumber := map[int]int{}
		for _, p := range k.paths {
			byNumber[p.numbers[i]] += p.versions
		}
		isRank := beforeRankRE.MatchString(before) || (!beforeStepRE.MatchString(before) && k.isSpreadLikeRanks(i, len(byNumber), nodes, ranks))
		if isRank && len(byNumber) > len(k.parts) {
			k.parts = byNumber
			k.mostParts = slices.Max(slices.Collect(maps.Values(byNumber)))
			k.rankAt = i
		}
	}
}

// countSaves follows countParts.
func (k *fileKind) countSaves() {
	positions, isGuess := k.findSteps()
	byStep := map[string]int{}
	for _, p := range k.paths {
		var numbers []int
		for _, i := range positions {
			numbers = append(numbers, p.numbers[i])
		}
		step := fmt.Sprint(numbers)
		byStep[step] = max(byStep[step], p.versions)
	}
	for _, versions := range byStep {
		k.saves += versions
	}
	k.isUnsure = isGuess && slices.ContainsFunc(positions, k.hasSmallNumbers)
}

// findSteps returns the positions of the numbers that change from save to save.
func (k *fileKind) findSteps() (positions []int, isGuess bool) {
	var named, ofFolders, others []int
	for i, before := range k.textsBeforeNumbers() {
		isOfFolder := i < strings.Count(path.Dir(k.pattern), "#")
		varies := slices.ContainsFunc(k.paths, func(p countedPath) bool { return p.numbers[i] != k.paths[0].numbers[i] })
		switch {
		case !varies, k.parts != nil && i == k.rankAt:
		case beforeStepRE.MatchString(before), isOfFolder && stepNumberRE.MatchString(before+"0"):
			named = append(named, i)
		case isOfFolder:
			ofFolders = append(ofFolders, i)
		default:
			others = append(others, i)
		}
	}
	isOverwritten := slices.ContainsFunc(k.paths, func(p countedPath) bool { return p.versions > 1 || (p.restored && p.versions > 0) })
	switch {
	case named != nil:
		return named, false
	case isOverwritten:
		return nil, false
	case ofFolders != nil:
		return ofFolders[:1], true
	}
	return others, true
}

// hasSmallNumbers reports whether the i-th numbers could count the files of one save.
func (k *fileKind) hasSmallNumbers(i int) bool {
	return !slices.ContainsFunc(k.paths, func(p countedPath) bool { return p.numbers[i] > 2*len(k.paths) })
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
func (k *fileKind) mayBeOfAllRanks(nodes, ranks int) bool {
	texts := k.textsBeforeNumbers()
	last := len(texts) - 1
	switch {
	case ofOneRankRE.MatchString(k.pattern):
		return false
	case slices.ContainsFunc(texts, beforeRankRE.MatchString):
		return true
	case !strings.Contains(path.Base(k.pattern), "#"), beforeStepRE.MatchString(texts[last]):
		return false
	}
	hasOtherNumbers := slices.ContainsFunc(k.paths, func(p countedPath) bool { return p.numbers[last]/(ranks/nodes) != p.writer })
	return !hasOtherNumbers && (k.paths[0].numbers[last] == 0 || k.paths[0].writer > 0)
}

// isInEverySave reports whether the program seems to write this kind each time.
func (k *fileKind) isInEverySave() bool {
	isRegular := k.parts != nil || k.saves > 1 || isTrainingState(k.pattern)
	return isRegular && !k.isUnsure && !occasionalRE.MatchString(k.pattern)
}

// partName is the end of the pattern from its last name with a number, such as rank#/shard.dat; empty: it has no number.
func (k *fileKind) partName() string {
	number := strings.LastIndex(k.pattern, "#")
	if number < 0 {
		return ""
	}
	return k.pattern[strings.LastIndex(k.pattern[:number], "/")+1:]
}

// listWriters returns each node once.
func (k *fileKind) listWriters() (nodes []int) {
	for _, p := range k.paths {
		if p.writer >= 0 && !slices.Contains(nodes, p.writer) {
			nodes = append(nodes, p.writer)
		}
	}
	return nodes
}

func (k *fileKind) glob() string { return strings.ReplaceAll(k.pattern, "#", "*") }

func (k *fileKind) holdsModel() bool {
	return (k.parts != nil || weightsRE.MatchString(k.pattern)) && !occasionalRE.MatchString(k.pattern)
}
