// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"slices"

	"github.com/volley-batch/volley/sharding"
)

// tablePart is what a Publisher knows of one id. One goroutine has it at a time.
type tablePart struct {
	id uint64
	// selected are the rows that the job's receipts name. digest and firstRecord are as in PartSelection.
	selected    sharding.Set
	digest      []byte
	firstRecord uint64
	// staying are rows of other records. wanted are the selected rows, and those staying ones that a file has.
	staying, wanted sharding.Set

	// files has several only after a kill. chosen is the one that gives the rows, or nil.
	files  []*partFile
	chosen *partFile
}

// chooseFile takes the file with the most wanted rows, and among equals the published one that was merged last.
func (t *tablePart) chooseFile() {
	t.chosen = nil
	t.wanted.Reset()
	for _, f := range t.files {
		if f.rows != nil {
			t.wanted.Union(f.rows)
		}
		if f.isPublished && t.selected.Empty() {
			t.firstRecord = f.firstRecord
		}
	}
	t.wanted.Intersect(&t.staying)
	t.wanted.Union(&t.selected)
	most := uint64(0)
	for _, f := range t.files {
		if n := f.positionsOf(&t.wanted).Len(); n > most || (n == most && t.prefersToChosen(f)) {
			t.chosen = f
			most = n
		}
	}
}

// prefersToChosen lets a publisher complete the merge of another, so that the two never remove each other's files.
func (t *tablePart) prefersToChosen(f *partFile) bool {
	return t.chosen != nil && f.isPublished && f.file().generation >= t.chosen.file().generation
}

// missingRows counts the wanted rows that the chosen file lacks.
func (t *tablePart) missingRows() uint64 {
	return t.wanted.Len() - t.chosen.positionsOf(&t.wanted).Len()
}

// hasExtraRows reports whether the chosen file has rows that no receipt names.
func (t *tablePart) hasExtraRows() bool {
	return t.chosen.positionsOf(&t.wanted).Len() < t.chosen.rows.Len()
}

// mayNeedAside reports whether the part may want rows that only a file with rows set aside has.
func (t *tablePart) mayNeedAside() bool { return !t.selected.Empty() || !t.staying.Empty() }

func (t *tablePart) forgetFile(path string) {
	t.files = slices.DeleteFunc(t.files, func(f *partFile) bool { return f.path == path })
}
