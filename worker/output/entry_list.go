// SPDX-License-Identifier: Apache-2.0

package output

import "iter"

// entriesPerBlock makes blocks of 128 KiB.
const entriesPerBlock = 4096

// entryList is a list that grows by blocks. One slice for a large job would be copied again and again, and would take
// more than twice its memory each time.
type entryList struct {
	// blocks are full, except for the last. The first grows as a slice does, since most jobs are small.
	blocks [][]entry
	length int
}

func (l *entryList) add(e entry) {
	if l.length%entriesPerBlock == 0 {
		l.blocks = append(l.blocks, make([]entry, 0, min(l.length, entriesPerBlock)))
	}
	last := &l.blocks[len(l.blocks)-1]
	*last = append(*last, e)
	l.length++
}

func (l *entryList) at(i int) *entry { return &l.blocks[i/entriesPerBlock][i%entriesPerBlock] }

func (l *entryList) valuesFrom(first int) iter.Seq[entry] {
	return func(yield func(entry) bool) {
		for i := first; i < l.length; i++ {
			if !yield(*l.at(i)) {
				return
			}
		}
	}
}
