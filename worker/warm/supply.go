// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"errors"

	"github.com/volley-batch/volley/sharding"
)

// item is a record that has been read.
type item struct {
	offset uint64
	// Its text, from start up to end in some buffer, is a comma and the record.
	start, end int
}

// unreadable is a record for which Records.AppendRecord has failed.
type unreadable struct {
	offset uint64
	err    error
}

func (u unreadable) failsAlone() bool {
	_, ok := errors.AsType[*RecordError](u.err)
	return ok
}

// supply is some records of a queue that wait to be handed out: first those that are ready, then those that are
// being fetched, then todo.
type supply struct {
	queue    *Queue
	ready    []item // those from taken on are not handed out
	taken    int
	text     []byte // of ready
	fetching uint64 // records
	todo     runList
}

func (p *supply) numReady() uint64 { return uint64(len(p.ready) - p.taken) }

// available returns how many records can still be handed out.
func (p *supply) available() uint64 {
	if p.queue.leaving.Load() || p.queue.err != nil {
		return 0
	}
	return p.numReady() + p.fetching + p.todo.count
}

// readyBytes returns the size of the first n records that are ready.
func (p *supply) readyBytes(n uint64) int {
	if n == 0 {
		return 0
	}
	return p.ready[p.taken+int(n)-1].end - p.ready[p.taken].start
}

// read makes up to n more records ready, and stops when those have maxBytes. It changes nothing but p.
func (p *supply) read(records Records, n uint64, maxBytes int) (failed []unreadable) {
	p.dropTaken()
	ready, text, leaving := p.ready, p.text, &p.queue.leaving
	for end := len(text) + maxBytes; n > 0 && p.todo.count > 0 && len(text) < end && !leaving.Load(); {
		run := p.todo.runs[0]
		offset := run.First
		for ; offset < run.End() && n > 0 && len(text) < end && !leaving.Load(); offset++ {
			longer, err := records.AppendRecord(append(text, ','), offset)
			if err == nil {
				ready, text = append(ready, item{offset, len(text), len(longer)}), longer
				n--
				continue
			}
			failed = append(failed, unreadable{offset, err})
			if !failed[len(failed)-1].failsAlone() {
				n = 0
			}
		}
		p.todo.popRun(offset - run.First)
	}
	p.ready, p.text = ready, text
	return failed
}

// addFetched takes back the records that were being fetched, whether they have been read or not.
func (p *supply) addFetched(fetched *supply) {
	p.dropTaken()
	for _, it := range fetched.ready {
		p.ready = append(p.ready, item{it.offset, len(p.text) + it.start, len(p.text) + it.end})
	}
	p.text, p.fetching = append(p.text, fetched.text...), 0
	p.todo.pushFront(fetched.todo)
}

// peek returns the offsets of the first n records. They must be available, and none may be being fetched.
func (p *supply) peek(n uint64) (front runList) {
	for _, it := range p.ready[p.taken:][:min(n, p.numReady())] {
		front.push(sharding.Run{First: it.offset, Count: 1})
	}
	for i := 0; front.count < n; i++ {
		run := p.todo.runs[i]
		front.push(sharding.Run{First: run.First, Count: min(run.Count, n-front.count)})
	}
	return front
}

// take removes up to n records that are ready. They and their text are valid until more are read.
func (p *supply) take(n uint64) []item {
	items := p.ready[p.taken:][:min(n, p.numReady())]
	p.taken += len(items)
	return items
}

func (p *supply) dropTaken() {
	if p.taken == 0 {
		return
	}
	shift := p.ready[p.taken-1].end
	p.text = p.text[:copy(p.text, p.text[shift:])]
	p.ready, p.taken = p.ready[:copy(p.ready, p.ready[p.taken:])], 0
	for i := range p.ready {
		it := &p.ready[i]
		it.start, it.end = it.start-shift, it.end-shift
	}
}

// dropText puts the records that are ready back into todo. None may be being fetched.
func (p *supply) dropText() {
	p.todo.pushFront(p.peek(p.numReady()))
	p.ready, p.taken, p.text = nil, 0, nil
}
