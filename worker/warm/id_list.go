// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"iter"
	"slices"
	"sort"

	"github.com/volley-batch/volley/sharding"
)

// minTrimWords is the length of the bit sets from which an idList drops answered ids.
const minTrimWords = 4

// idRun is a run of successive ids for successive offsets of a queue. It ends where the next begins.
type idRun struct {
	id, offset uint64
	queue      *Queue
}

// span is an idRun with its length.
type span struct {
	idRun
	count uint64
}

func (p span) offsets() sharding.Run { return sharding.Run{First: p.offset, Count: p.count} }

// idList knows the records that have been handed out by their ids. Ids count up in the order of handing out,
// so those of a batch have no gaps, whatever its queues and offsets. A record that is handed out again gets a new one.
type idList struct {
	first, next uint64 // the ids in the list are from first up to next
	runs        []idRun
	// A bit for each id, from first on.
	held        []uint64 // the program works on it
	computed    []uint64 // it is in the program's open part
	batchStarts []uint64

	holds, numComputed int    // bits in held and computed
	keptWords          int    // by the last trim
	oldest             uint64 // no lower id is held
}

// restartAt forgets all ids. They are not given again, and neither are those below id.
func (l *idList) restartAt(id uint64) {
	id = max(id, l.next)
	*l = idList{first: id, next: id}
}

// open returns how many records are held or computed.
func (l *idList) open() int { return l.holds + l.numComputed }

// beginBatch returns the first id of a batch. At least one add must follow.
func (l *idList) beginBatch() (first uint64) {
	if len(l.held) >= 2*l.keptWords+minTrimWords {
		l.trim()
	}
	l.grow(1)
	l.flip(l.batchStarts, l.next, 1)
	return l.next
}

// add gives the next ids to some records.
func (l *idList) add(q *Queue, offsets sharding.Run) {
	if last := len(l.runs) - 1; last < 0 || l.runs[last].queue != q || offsets.First-l.runs[last].offset != l.next-l.runs[last].id {
		l.runs = append(l.runs, idRun{l.next, offsets.First, q})
	}
	l.grow(offsets.Count)
	l.flip(l.held, l.next, offsets.Count)
	l.next += offsets.Count
	l.holds += int(offsets.Count)
}

func (l *idList) grow(ids uint64) {
	for uint64(len(l.held))*64 < l.next-l.first+ids {
		l.held, l.computed, l.batchStarts = append(l.held, 0), append(l.computed, 0), append(l.batchStarts, 0)
	}
}

// trim forgets the batches before the first that has an open record, and so lets go of their queues.
func (l *idList) trim() {
	words := 0 // to drop: up to the last batch that begins among answered ids
	for i := 0; i < len(l.held) && l.held[i]|l.computed[i] == 0; i++ {
		if l.batchStarts[i] != 0 {
			words = i
		}
	}
	l.first += uint64(words) * 64
	l.held, l.computed = slices.Delete(l.held, 0, words), slices.Delete(l.computed, 0, words)
	l.batchStarts = slices.Delete(l.batchStarts, 0, words)
	l.runs = slices.Delete(l.runs, 0, l.runOf(l.first))
	l.keptWords = len(l.held)
}

// has reports whether the bit of an id is set.
func (l *idList) has(bits []uint64, id uint64) bool {
	return id >= l.first && id < l.next && bits[(id-l.first)/64]&(1<<((id-l.first)%64)) != 0
}

// flip inverts the bits of count ids.
func (l *idList) flip(bits []uint64, id, count uint64) {
	for at := id - l.first; count > 0; {
		n := min(count, 64-at%64)
		bits[at/64] ^= (1<<n - 1) << (at % 64)
		at, count = at+n, count-n
	}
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

// checkOpen returns an error unless all of some ids are held or computed.
func (l *idList) checkOpen(ids sharding.Run) error {
	for i := range ids.Count {
		if id := ids.First + i; !l.has(l.held, id) && !l.has(l.computed, id) {
			return errNotHeld(id)
		}
	}
	return nil
}

// release notes that an id is answered, and returns its record. q is nil if it was neither held nor computed.
func (l *idList) release(id uint64) (q *Queue, offset uint64) {
	switch {
	case l.has(l.held, id):
		l.held[(id-l.first)/64] &^= 1 << ((id - l.first) % 64)
		l.holds--
	case l.has(l.computed, id):
		l.releaseComputed(id, 1)
	default:
		return nil, 0
	}
	run := &l.runs[l.runOf(id)]
	return run.queue, run.offset + (id - run.id)
}

func (l *idList) releaseHeld(id, count uint64) {
	l.flip(l.held, id, count)
	l.holds -= int(count)
}

func (l *idList) releaseComputed(id, count uint64) {
	l.flip(l.computed, id, count)
	l.numComputed -= int(count)
}

// markComputed takes held ids.
func (l *idList) markComputed(id, count uint64) {
	l.releaseHeld(id, count)
	l.flip(l.computed, id, count)
	l.numComputed += int(count)
}

func (l *idList) all() sharding.Run { return sharding.Run{First: l.first, Count: l.next - l.first} }

// spans yields the records of those ids whose bits are set. The caller may change the bits of what it has got.
func (l *idList) spans(bits []uint64, ids sharding.Run) iter.Seq[span] {
	return func(yield func(span) bool) {
		for id := ids.First; id < ids.End(); {
			if !l.has(bits, id) {
				id++
				continue
			}
			i, first, end := l.runOf(id), id, ids.End()
			if i+1 < len(l.runs) {
				end = min(end, l.runs[i+1].id)
			}
			for id < end && l.has(bits, id) {
				id++
			}
			run := l.runs[i]
			if !yield(span{idRun{first, run.offset + (first - run.id), run.queue}, id - first}) {
				return
			}
		}
	}
}

// oldestHeld returns the lowest id that is held, or else the next.
func (l *idList) oldestHeld() uint64 {
	l.oldest = max(l.oldest, l.first)
	for l.oldest < l.next && !l.has(l.held, l.oldest) {
		l.oldest++
	}
	return l.oldest
}

func (l *idList) runOf(id uint64) int {
	if last := len(l.runs) - 1; id >= l.runs[last].id {
		return last
	}
	return sort.Search(len(l.runs), func(i int) bool { return l.runs[i].id > id }) - 1
}
