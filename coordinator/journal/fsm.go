// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"

	"github.com/hashicorp/raft"
)

// Each record's raft.Log.Extensions holds a version, a kind and a number.
//
// A claim marks the start of a leadership. Its index names the epoch that
// begins there, and each record names the epoch in which it was proposed. A
// record counts only if it names the latest claim before it and has the same
// term; otherwise every node skips it. Without this, a record on its way into
// raft while leadership was lost and regained would be committed in the new
// term, after another leader's records that its proposer never saw.
const (
	extVersion      = 1
	extClaim   byte = 1 // number: a nonce by which the node knows its own claim
	extRecord  byte = 2 // number: index of the claim
	extFormat  byte = 3 // number: the format that the cluster writes from here on
	extLen          = 10
)

func encodeExt(kind byte, n uint64) []byte {
	return binary.LittleEndian.AppendUint64([]byte{extVersion, kind}, n)
}

func decodeExt(b []byte) (kind byte, n uint64, err error) {
	if len(b) > 0 && b[0] != extVersion {
		return 0, 0, fmt.Errorf("record version %d, this program reads %d", b[0], extVersion)
	}
	if len(b) != extLen || b[1] < extClaim || b[1] > extFormat {
		return 0, 0, fmt.Errorf("%w: record header %x", ErrCorrupt, b)
	}
	return b[1], binary.LittleEndian.Uint64(b[2:]), nil
}

// epoch is the position of a claim in the log. Index 0 means none yet.
type epoch struct {
	index, term uint64
}

func newNonce() uint64 { return rand.Uint64() | 1 } // 0 means none

// fsm is the raft.FSM: it turns committed entries into events of the journal.
// raft calls it from one goroutine.
type fsm struct {
	j         *Raft
	responses []any // see nilResponses
}

var _ raft.BatchingFSM = (*fsm)(nil)

// Apply implements raft.FSM.
func (f *fsm) Apply(l *raft.Log) any {
	f.ApplyBatch([]*raft.Log{l})
	return nil
}

// ApplyBatch implements raft.BatchingFSM. Data is passed to the caller without
// a copy: raft does not modify it, and reads from disk into new memory.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	j := f.j
	j.mu.Lock()
	records := make([]Record, 0, len(logs))
	var current Event
	flush := func() {
		if len(records) > 0 {
			n := len(records)
			current.Records = records[:n:n] // Push may append, which must not overwrite later records
			j.queue.Push(current)
			records = records[n:]
		}
	}
	for _, l := range logs {
		if l.Type != raft.LogCommand || j.failure != nil || j.closed {
			continue
		}
		kind, n, err := decodeExt(l.Extensions)
		if err != nil {
			flush()
			j.mu.Unlock()
			j.fail(fmt.Errorf("record %d in %s: %w", l.Index, j.store.path, err))
			return f.nilResponses(len(logs))
		}
		if kind == extClaim {
			flush()
			j.epoch = epoch{l.Index, l.Term}
			if n == j.claim {
				j.claim, j.leading, j.lead, j.submitted = 0, true, j.epoch, 0
				j.queue.Push(Event{Kind: EventLeading, Term: l.Term, Index: l.Index})
			}
			continue
		}
		if kind == extFormat {
			flush()
			if err := j.adoptFormat(n); err != nil {
				j.mu.Unlock()
				j.fail(fmt.Errorf("record %d in %s: %w", l.Index, j.store.path, err))
				return f.nilResponses(len(logs))
			}
			continue
		}
		if n != j.epoch.index || l.Term != j.epoch.term {
			j.cfg.Logger.Info("journal: skipping a record of a lost leadership", "index", l.Index, "term", l.Term)
			continue
		}
		if n == j.lead.index {
			j.submitted--
		}
		ev := Event{Kind: EventCommitted, Term: l.Term, Own: j.leading && n == j.lead.index}
		if ev.Term != current.Term || ev.Own != current.Own {
			flush()
		}
		current = ev
		records = append(records, Record{Index: l.Index, Data: l.Data})
		j.applied = l.Index
	}
	flush()
	for j.queue.waiting > j.cfg.maxWaiting && !j.closed && (j.snap == nil || j.snap.pinned) {
		wait := j.queue.waitSpace()
		j.mu.Unlock()
		select {
		case <-wait:
		case <-j.done:
		}
		j.mu.Lock()
	}
	j.mu.Unlock()
	return f.nilResponses(len(logs))
}

// nilResponses returns n nil responses. raft consumes them before its next
// call, so the slice is reused.
func (f *fsm) nilResponses(n int) []any {
	if n > len(f.responses) {
		f.responses = make([]any, n)
	}
	return f.responses[:n]
}

// Restore implements raft.FSM: the leader sent a snapshot. It returns when the
// receiver of the event has closed the reader, since raft closes it then.
func (f *fsm) Restore(src io.ReadCloser) error {
	j := f.j
	head, err := readHead(src)
	if err != nil {
		j.fail(fmt.Errorf("snapshot from the leader: %w", err))
		return err
	}
	r := &notifyingReader{Reader: src, done: make(chan struct{})}
	j.mu.Lock()
	if err := j.adoptFormat(uint64(head.format)); err != nil {
		j.mu.Unlock()
		j.fail(fmt.Errorf("snapshot from the leader: %w", err))
		return err
	}
	j.epoch, j.applied, j.snapIndex = head.epoch, head.index, head.index
	j.queue.Push(Event{Kind: EventRestore, Term: head.term, Index: head.index, Snapshot: r})
	j.mu.Unlock()
	if err := j.admission.persist(); err != nil {
		return err
	}
	select {
	case <-r.done:
	case <-j.done:
	}
	return nil
}

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	j := f.j
	j.mu.Lock()
	defer j.mu.Unlock()
	s := j.snap
	if s == nil {
		return nil, fmt.Errorf("%w: nobody asked for one", ErrBusy)
	}
	s.pinned = true
	j.wake.Broadcast()
	if j.applied != s.head.index {
		s.err = fmt.Errorf("%w: records were committed meanwhile", ErrBusy)
		return nil, s.err
	}
	s.head.epoch, s.head.format = j.epoch, j.format
	return s, nil
}
