// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// saveRule returns why the files are not those of one whole save; empty: it sees no reason.
type saveRule func(*saveTally) string

var saveRules = []saveRule{
	findRemovedSave, findTemporaryFolder, findShardsWithoutMetadata, findLateRank, findRankWithoutFirstPart, findFirstSaveWithoutEnd, findLateFile,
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
			if lacking[rank] == k.mostParts { // else see findLateRank
				return fmt.Sprintf("%s of rank %d is gone", k.glob(), rank)
			}
		}
	}
	return ""
}

// findTemporaryFolder: such a folder gets its name when it is complete.
func findTemporaryFolder(t *saveTally) string {
	for _, name := range t.written {
		if temporary, _ := splitTemporaryFolder(path.Dir(name)); temporary != "" {
			return fmt.Sprintf("the folder %s has not been renamed", temporary)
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
			if k.parts[rank] < k.mostParts && !isOfLargerAttempt {
				return fmt.Sprintf("rank %d has written %s less often than others", rank, k.glob())
			}
		}
	}
	return ""
}

// findRankWithoutFirstPart: with no earlier save to show which parts there are, each node must have as many.
func findRankWithoutFirstPart(t *saveTally) string {
	if !t.isFirstSave() {
		return ""
	}
	for _, k := range t.kinds {
		byNode := make([]int, t.nodes)
		for _, p := range k.paths {
			byNode[max(p.writer, 0)]++
		}
		hasAll := slices.Min(byNode) == slices.Max(byNode) && len(k.paths) >= t.ranks
		if k.saves > 0 && !hasAll && k.mayBeOfAllRanks(t.nodes, t.ranks) {
			return fmt.Sprintf("not all ranks have written %s", k.glob())
		}
	}
	return ""
}

// saveEnds has files with which common frameworks begin a save, and those with which they end it.
var saveEnds = []struct{ first, last *lazyregexp.Regexp }{
	{lazyregexp.New(`\d/(adapter_|pytorch_)?model[^/]*\.(safetensors|bin)$`), lazyregexp.New(`optim|state`)},
	{lazyregexp.New(`checkpoint-\d+/training_args\.bin$`), lazyregexp.New(`trainer_state\.json$`)},                     // Transformers
	{lazyregexp.New(`pytorch_model_fsdp|(^|/)optimizer\.bin$`), lazyregexp.New(`random_states_|trainer_state\.json$`)}, // Accelerate
	{lazyregexp.New(`model_states\.pt$`), lazyregexp.New(`(^|/)latest$`)},                                              // DeepSpeed
	{lazyregexp.New(`iter_\d{7}/|model_world_size_`), lazyregexp.New(`latest_checkpointed_iteration\.txt$`)},           // Megatron and verl
}

// findFirstSaveWithoutEnd: likewise, only saveEnds show that files are still to come.
func findFirstSaveWithoutEnd(t *saveTally) string {
	for _, ends := range saveEnds {
		first := slices.IndexFunc(t.written, ends.first.MatchString)
		if first >= 0 && !slices.ContainsFunc(t.written, ends.last.MatchString) && t.isFirstSave() {
			return t.written[first] + " looks like the beginning of one"
		}
	}
	return ""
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
	for _, k := range t.goneKinds {
		if k.isInEverySave() && slices.ContainsFunc(k.paths, func(p countedPath) bool { return t.awaited[p.name] }) {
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
