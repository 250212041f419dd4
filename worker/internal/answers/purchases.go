// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"maps"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/handout"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// origin says how a program has come by an answer.
type origin int

const (
	replayed origin = iota
	boughtReplayable
	boughtUnreplayable
)

// requestStyle is what records that ran again have shown of a job's requests.
type requestStyle int

const (
	styleUnknown requestStyle = iota
	stylePerRecord
	stylePerBatch // so those of a half are new
)

// paidTry is a try at some records of one task, during which answers have come.
type paidTry struct {
	records         *volleyv1.Handout
	hasUnreplayable bool
	earlier         *paidTry // one that it repeats; nil: none
	addToBill       func(*volleyv1.Bill)
}

type tryKey struct{ shard, id uint64 }

// purchases knows which records of a slot's open tasks would pay if they ran again. A call counts for all records that its
// process holds. The zero value is empty. It is safe for concurrent use.
type purchases struct {
	mu    sync.Mutex
	job   uint64
	style requestStyle
	tries map[tryKey]*paidTry
}

// noteAnswer also bills the answer as repeated, if it was bought for records that have paid before.
func (p *purchases) noteAnswer(r Request, handouts []*volleyv1.Handout, from origin) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.tries == nil || p.job != r.Job {
		p.job = r.Job
		p.style = styleUnknown
		p.tries = map[tryKey]*paidTry{}
	}
	var repeated *paidTry
	for _, h := range handouts {
		try := p.extendTry(h)
		if !try.hasUnreplayable {
			try.hasUnreplayable = from == boughtUnreplayable
			try.addToBill = r.AddToBill
		}
		if try.earlier != nil && handout.Overlap(try.earlier.records, h) {
			repeated = try.earlier
		}
	}
	switch {
	case repeated == nil:
	case from == replayed:
		p.style = stylePerRecord
	case from == boughtReplayable && p.style != stylePerRecord:
		p.style = stylePerBatch
		r.AddToBill(&volleyv1.Bill{Repeated: 1})
	case from == boughtUnreplayable && repeated.hasUnreplayable:
		r.AddToBill(&volleyv1.Bill{Repeated: 1})
	}
}

// extendTry adds records to their try, which may be new.
func (p *purchases) extendTry(h *volleyv1.Handout) *paidTry {
	key := tryKey{h.GetShard(), h.GetId()}
	if try := p.tries[key]; try != nil {
		end := max(try.records.GetFirst()+try.records.GetCount(), h.GetFirst()+h.GetCount())
		try.records.First = min(try.records.GetFirst(), h.GetFirst())
		try.records.Count = end - try.records.GetFirst()
		return try
	}
	try := &paidTry{records: proto.CloneOf(h), earlier: p.findTry(h)}
	p.tries[key] = try
	return try
}

// findTry returns a try at some of these records, or nil. It prefers one that cannot be replayed.
func (p *purchases) findTry(h *volleyv1.Handout) (found *paidTry) {
	for _, try := range p.tries {
		if handout.Overlap(try.records, h) && (found == nil || try.hasUnreplayable) {
			found = try
		}
	}
	return found
}

// spareRepeat reports whether some records would pay again, and if so bills them as not repeated.
func (p *purchases) spareRepeat(handouts []*volleyv1.Handout) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, h := range handouts {
		if try := p.findTry(h); try != nil && (try.hasUnreplayable || p.style == stylePerBatch) {
			try.addToBill(&volleyv1.Bill{NotRepeated: 1})
			return true
		}
	}
	return false
}

func (p *purchases) forgetHandouts(isOver func(*volleyv1.Handout) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.tries, func(_ tryKey, try *paidTry) bool { return isOver(try.records) })
}
