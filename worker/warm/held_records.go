// SPDX-License-Identifier: Apache-2.0

package warm

import "github.com/volley-batch/volley/sharding"

// roundShift puts the number of a round above any difference of an id and an offset.
const roundShift = 48

// Held is some records that the program works on.
type Held struct {
	Records Records
	Offsets sharding.Run
	// Try changes when a record is handed out again in this session, or is named in "again".
	Try uint64
}

// rounds counts for each held id how often the program has begun it again.
type rounds map[uint64]uint64

func (r rounds) beginAgain(ids *idList, held []span) {
	for id := range r {
		if !ids.has(ids.held, id) {
			delete(r, id)
		}
	}
	for _, p := range held {
		for i := range p.count {
			r[p.id+i]++
		}
	}
}

func (r rounds) listHeld(ids *idList) (list []Held) {
	oldest := ids.oldestHeld()
	for p := range ids.spans(ids.held, sharding.Run{First: oldest, Count: ids.next - oldest}) {
		for i := range p.count {
			if i == 0 || r[p.id+i] != r[p.id+i-1] {
				list = append(list, Held{unwrapRecords(p.queue.records), sharding.Run{First: p.offset + i}, p.id - p.offset + r[p.id+i]<<roundShift})
			}
			list[len(list)-1].Offsets.Count++
		}
	}
	return list
}
