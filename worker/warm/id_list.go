// SPDX-License-Identifier: Apache-2.0

package warm

import "sort"

// idRun is a run of successive ids for successive offsets. It ends where the next begins.
type idRun struct{ id, offset uint64 }

// idList knows the records that have been handed out by their ids. Ids count up in the order of handing out,
// so those of a batch have no gaps, whatever its offsets. A record that is handed out again gets a new one.
type idList struct {
	first, next uint64 // the ids in the list are from first up to next
	runs        []idRun
	// A bit for each id, from first on.
	held        []uint64 // the program has not answered it
	batchStarts []uint64
	holds       int // bits in held
}

// clear forgets all ids. They are not given again.
func (l *idList) clear() { *l = idList{first: l.next, next: l.next} }

// addBatch gives ids to at least one item, and returns the first.
func (l *idList) addBatch(items []item) (first uint64) {
	first = l.next
	for words := (first-l.first+uint64(len(items))-1)/64 + 1; uint64(len(l.held)) < words; {
		l.held, l.batchStarts = append(l.held, 0), append(l.batchStarts, 0)
	}
	l.batchStarts[(first-l.first)/64] |= 1 << ((first - l.first) % 64)
	for i := range items {
		if n := len(l.runs); n == 0 || items[i].offset-l.runs[n-1].offset != l.next-l.runs[n-1].id {
			l.runs = append(l.runs, idRun{l.next, items[i].offset})
		}
		l.held[(l.next-l.first)/64] |= 1 << ((l.next - l.first) % 64)
		l.next++
	}
	l.holds += len(items)
	return first
}

// has reports whether the bit of an id is set.
func (l *idList) has(bits []uint64, id uint64) bool {
	return id >= l.first && id < l.next && bits[(id-l.first)/64]&(1<<((id-l.first)%64)) != 0
}

// batchSize returns how many records the batch has that begins with an id; 0: none does.
func (l *idList) batchSize(first uint64) int {
	if !l.has(l.batchStarts, first) {
		return 0
	}
	end := first + 1
	for end < l.next && !l.has(l.batchStarts, end) {
		end++
	}
	return int(end - first)
}

// release notes that an id is answered, and returns the offset of its record. ok is false if it was not held.
func (l *idList) release(id uint64) (offset uint64, ok bool) {
	if !l.has(l.held, id) {
		return 0, false
	}
	l.held[(id-l.first)/64] &^= 1 << ((id - l.first) % 64)
	l.holds--
	return l.offsetOf(id), true
}

// heldOffsets returns the records that are not answered, in the order in which they were handed out.
func (l *idList) heldOffsets() (offsets []uint64) {
	for id := l.first; id < l.next; id++ {
		if l.has(l.held, id) {
			offsets = append(offsets, l.offsetOf(id))
		}
	}
	return offsets
}

func (l *idList) offsetOf(id uint64) uint64 {
	run := l.runs[len(l.runs)-1]
	if id < run.id {
		run = l.runs[sort.Search(len(l.runs), func(i int) bool { return l.runs[i].id > id })-1]
	}
	return run.offset + (id - run.id)
}
