// SPDX-License-Identifier: Apache-2.0

package inputdiff

import (
	"bytes"
	"cmp"
	"path"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Index has the inputs of the new job. It builds each of its tables when that is first needed.
type Index struct {
	inputs    []*volleyv1.Input
	positions map[string]int // by name
	// filesBelow counts the inputs in and below each folder.
	filesBelow map[string]int
	diffs      map[listID]*Diff
}

// listID is equal for two slices of the same memory.
type listID struct {
	first  **volleyv1.Input
	length int
}

func identifyList(inputs []*volleyv1.Input) listID {
	if len(inputs) == 0 {
		return listID{}
	}
	return listID{&inputs[0], len(inputs)}
}

// NewIndex keeps the list, which must not change afterwards.
func NewIndex(inputs []*volleyv1.Input) *Index {
	x := &Index{inputs: inputs}
	x.diffs = map[listID]*Diff{identifyList(inputs): {now: x}}
	return x
}

// Compare is [Index.Compare] for two jobs.
func Compare(now, earlier *volleyv1.JobSpec) *Diff {
	return NewIndex(now.GetInputs()).Compare(earlier.GetInputs())
}

// Find returns the input of a name, or nil.
func (x *Index) Find(name string) *volleyv1.Input {
	if i, ok := x.findPosition(name); ok {
		return x.inputs[i]
	}
	return nil
}

func (x *Index) findPosition(name string) (int, bool) {
	if x.positions == nil {
		x.positions = make(map[string]int, len(x.inputs))
		for i, in := range x.inputs {
			x.positions[sharding.InputName(in)] = i
		}
	}
	i, ok := x.positions[name]
	return i, ok
}

// Compare returns how the inputs of an earlier job differ. Jobs that share a list get the same Diff.
func (x *Index) Compare(earlier []*volleyv1.Input) *Diff {
	id := identifyList(earlier)
	if x.diffs[id] == nil {
		x.diffs[id] = &Diff{Changes: x.listChanges(earlier), now: x}
	}
	return x.diffs[id]
}

// span is a range of positions in the new list.
type span struct{ first, end int }

// listChanges walks both lists side by side, and looks a name up only where they part.
func (x *Index) listChanges(earlier []*volleyv1.Input) (changes []Change) {
	var matched []span
	for first := 0; len(earlier) > 0; {
		n := countAlike(x.inputs[first:], earlier)
		if n > 0 {
			matched = append(matched, span{first, first + n})
			first += n
			earlier = earlier[n:]
			continue
		}
		was := earlier[0]
		name := sharding.InputName(was)
		earlier = earlier[1:]
		at := first
		isKept := first < len(x.inputs) && sharding.InputName(x.inputs[first]) == name
		if !isKept {
			at, isKept = x.findPosition(name)
		}
		if !isKept {
			changes = append(changes, Change{Name: name, Was: was})
			continue
		}
		if !areAlike(x.inputs[at], was) {
			changes = append(changes, Change{Name: name, Is: x.inputs[at], Was: was})
		}
		matched = append(matched, span{at, at + 1})
		first = at + 1
	}
	changes = append(changes, x.listUnmatched(matched)...)
	slices.SortFunc(changes, func(a, b Change) int { return strings.Compare(a.Name, b.Name) })
	return changes
}

// listUnmatched returns the inputs outside the spans, which are new.
func (x *Index) listUnmatched(matched []span) (changes []Change) {
	slices.SortFunc(matched, func(a, b span) int { return cmp.Compare(a.first, b.first) })
	next := 0
	for _, s := range append(matched, span{len(x.inputs), len(x.inputs)}) {
		for _, in := range x.inputs[next:max(next, s.first)] {
			changes = append(changes, Change{Name: sharding.InputName(in), Is: in})
		}
		next = max(next, s.end)
	}
	return changes
}

// countAlike returns the length of the beginning that two lists have in common.
func countAlike(a, b []*volleyv1.Input) int {
	type block = [32]*volleyv1.Input // is compared as one piece of memory
	n := min(len(a), len(b))
	for first := 0; first < n; first += len(block{}) {
		end := min(first+len(block{}), n)
		if end-first == len(block{}) && *(*block)(a[first:]) == *(*block)(b[first:]) {
			continue
		}
		for i := first; i < end; i++ {
			if a[i] != b[i] && !areAlike(a[i], b[i]) {
				return i
			}
		}
	}
	return n
}

// areAlike leaves out what no result depends on, such as the time of a file and how it travels.
func areAlike(a, b *volleyv1.Input) bool {
	hasSamePlace := a.GetPath() == b.GetPath() && a.GetExternal() == b.GetExternal() && a.GetDirectory() == b.GetDirectory()
	hasSameContent := a.GetSize() == b.GetSize() && bytes.Equal(a.GetDigest(), b.GetDigest()) && bytes.Equal(a.GetIdentity(), b.GetIdentity())
	hasSameRole := a.GetRole() == b.GetRole() && a.GetOfRecord() == b.GetOfRecord()
	return hasSamePlace && hasSameContent && hasSameRole
}

func (x *Index) countFilesBelow(folder string) int {
	if x.filesBelow == nil {
		x.filesBelow = map[string]int{}
		for _, in := range x.inputs {
			addToFolders(x.filesBelow, sharding.InputName(in), 1)
		}
	}
	return x.filesBelow[folder]
}

// addToFolders adds n to the counts of all folders above a name, except the top.
func addToFolders(counts map[string]int, name string, n int) {
	for dir := path.Dir(name); !isTop(dir); dir = path.Dir(dir) {
		counts[dir] += n
	}
}

func isTop(dir string) bool { return dir == "." || dir == "/" }
