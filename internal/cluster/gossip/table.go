// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// How long and how many members that are gone stay listed.
	keepGone = time.Hour
	maxGone  = 4096
	// maxGoneEach bounds the ended processes of one member: a crash loop adds one a second.
	maxGoneEach = 4
	// maxOrphans bounds the records that arrive before their member is known.
	maxOrphans = 256
)

// process is one process of a member, as memberlist knows it: a name with an
// epoch. Most members have one.
type process struct {
	id    string
	epoch uint64
	addr  netip.AddrPort
	meta  Meta
	state State // never Suspect; see suspected
	since time.Time

	rec    record
	hint   Hint
	hintAt time.Time

	// suspected is set if it missed probes while its record had suspectSeq.
	suspected   bool
	suspectSeq  uint64
	suspectedBy string
	suspectedAt time.Time
	// acked is when it last answered this node.
	acked time.Time
}

// memberTable is what this node knows of all members.
//
// It copies everything, because memberlist modifies the result of its Members
// under a private lock, and does not tell suspects from live members or
// departures from deaths.
//
// Its methods are called by memberlist with memberlist's lock held, so nothing
// here may call memberlist.
type memberTable struct {
	self   string // name
	events *eventQueue

	// present counts the processes that are alive or suspect. It is atomic
	// because the broadcast queue reads it under its own lock.
	present atomic.Int64

	mu      sync.Mutex
	byName  map[string]*process
	byID    map[string][]*process
	views   map[string]*Member // immutable once stored
	orphans map[string]record
}

func newMemberTable(self string, ev *eventQueue) *memberTable {
	return &memberTable{
		self:    self,
		events:  ev,
		byName:  make(map[string]*process),
		byID:    make(map[string][]*process),
		views:   make(map[string]*Member),
		orphans: make(map[string]record),
	}
}

// mergeProcesses returns the Member for the processes of an id.
func (t *memberTable) mergeProcesses(id string) Member {
	all := t.byID[id]
	if len(all) == 0 {
		return Member{}
	}
	// Prefer a live process, then the newest: an older live one is usually a
	// predecessor that has not been declared dead yet.
	best := slices.MaxFunc(all, func(a, b *process) int {
		if a.state.present() != b.state.present() {
			if a.state.present() {
				return 1
			}
			return -1
		}
		return cmp.Compare(a.epoch, b.epoch)
	})
	m := Member{
		ID: best.id, Epoch: best.epoch, Addr: best.addr, State: best.state, Since: best.since, Meta: best.meta,
		Hint: best.hint, HintAt: best.hintAt, Self: memberName(best.id, best.epoch) == t.self, keys: best.rec.keys,
	}
	if m.State == Alive && best.suspected && !m.Self {
		m.State, m.Since, m.SuspectedBy = Suspect, best.suspectedAt, best.suspectedBy
	}
	for _, p := range all {
		if p != best && p.state.present() {
			m.Rival = p.addr
		}
	}
	return m
}

// refresh recomputes the view of an id and queues events for the changes.
func (t *memberTable) refresh(id string) {
	var was Member
	if old := t.views[id]; old != nil {
		was = *old
	}
	is := t.mergeProcesses(id)
	if is.ID == "" {
		delete(t.views, id)
		return
	}
	t.views[id] = &is
	for _, kind := range eventsBetween(was, is) {
		t.events.add(kind, is)
	}
}

// markAlive records that memberlist considers a process alive.
func (t *memberTable) markAlive(id string, epoch uint64, addr netip.AddrPort, meta Meta, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	name := memberName(id, epoch)
	p := t.byName[name]
	if p == nil {
		t.evictOldProcesses(id)
		p = &process{id: id, epoch: epoch}
		t.byName[name] = p
		t.byID[id] = append(t.byID[id], p)
	}
	if p.state != Alive {
		p.state, p.since = Alive, now
		p.suspected = false
		t.present.Add(1)
	}
	p.addr, p.meta = addr, meta
	if rec, ok := t.orphans[name]; ok {
		delete(t.orphans, name)
		t.setRecord(p, rec, now)
	}
	t.refresh(id)
}

// markGone records that memberlist considers a process gone. memberlist does not say whether
// it left or died; its last record does.
func (t *memberTable) markGone(name string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byName[name]
	if p == nil || p.state != Alive {
		return
	}
	p.state, p.since = Dead, now
	if p.rec.leaving {
		p.state = Left
	}
	p.suspected = false
	t.present.Add(-1)
	t.refresh(p.id)
}

// setRecord replaces the record of a process. The caller has compared seq.
func (t *memberTable) setRecord(p *process, rec record, now time.Time) {
	if hint, err := decodeHint(rec.hint); err == nil && len(rec.hint) > 0 {
		if p.hintAt.IsZero() || hint != p.hint {
			p.hint = hint
		}
		p.hintAt = now
	}
	p.rec = rec
	if p.suspected && rec.seq > p.suspectSeq {
		p.suspected = false
	}
	if rec.leaving && p.state == Dead {
		p.state = Left
	}
}

// applyRecord stores a process's record and reports whether it was new.
func (t *memberTable) applyRecord(rec record, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	name := rec.name()
	p := t.byName[name]
	if p == nil {
		if old, ok := t.orphans[name]; ok && old.seq >= rec.seq || !ok && len(t.orphans) >= maxOrphans {
			return false
		}
		t.orphans[name] = rec
		return true
	}
	if rec.seq <= p.rec.seq {
		return false
	}
	t.setRecord(p, rec, now)
	t.refresh(p.id)
	return true
}

// applySuspicion stores a suspicion. It returns false if that is known, refuted, or about a
// process that is gone or has answered within fresh.
func (t *memberTable) applySuspicion(s suspicion, now time.Time, fresh time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byName[s.name()]
	if p == nil || p.state != Alive || s.seq < p.rec.seq {
		return false
	}
	if p.suspected && s.seq <= p.suspectSeq {
		return false
	}
	// It has just answered us; a suspicion that is still on its way is older.
	if !p.acked.IsZero() && now.Sub(p.acked) < fresh {
		return false
	}
	p.suspected, p.suspectSeq, p.suspectedBy, p.suspectedAt = true, s.seq, s.by, now
	t.refresh(p.id)
	return true
}

// markAnswered records that a process has answered this node's probe.
func (t *memberTable) markAnswered(name string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byName[name]
	if p == nil {
		return
	}
	p.acked = now
	if p.suspected {
		p.suspected = false
		t.refresh(p.id)
	}
}

// expire drops suspicions that are older than after: memberlist, which goes on
// probing, would have confirmed them. It forgets members that are long gone.
func (t *memberTable) expire(now time.Time, after time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var gone []*process
	for _, p := range t.byName {
		switch {
		case p.suspected && now.Sub(p.suspectedAt) > after:
			p.suspected = false
			t.refresh(p.id)
		case !p.state.present():
			gone = append(gone, p)
		}
	}
	slices.SortFunc(gone, func(a, b *process) int { return b.since.Compare(a.since) })
	for i, p := range gone {
		// Earlier processes of a restarted member are kept only to recognize late
		// "dead" messages about them.
		if i < maxGone && now.Sub(p.since) <= keepGone {
			continue
		}
		t.removeAndRefresh(p)
	}
}

// evictOldProcesses drops the oldest ended processes of an id, so that one more stays within
// maxGoneEach.
func (t *memberTable) evictOldProcesses(id string) {
	var gone []*process
	for _, p := range t.byID[id] {
		if !p.state.present() {
			gone = append(gone, p)
		}
	}
	slices.SortFunc(gone, func(a, b *process) int { return b.since.Compare(a.since) })
	for i := maxGoneEach - 1; i < len(gone); i++ {
		t.remove(gone[i])
	}
}

func (t *memberTable) removeAndRefresh(p *process) {
	t.remove(p)
	t.refresh(p.id)
}

func (t *memberTable) remove(p *process) {
	delete(t.byName, memberName(p.id, p.epoch))
	rest := slices.DeleteFunc(t.byID[p.id], func(q *process) bool { return q == p })
	if len(rest) == 0 {
		delete(t.byID, p.id)
	} else {
		t.byID[p.id] = rest
	}
}

// lookup returns what is known of a name.
func (t *memberTable) lookup(name string) (process, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.byName[name]; p != nil {
		return *p, true
	}
	return process{}, false
}

// records returns the records of all processes, for a full exchange.
func (t *memberTable) records() []record {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make([]record, 0, len(t.byName))
	for _, p := range t.byName {
		if p.rec.seq > 0 {
			all = append(all, p.rec)
		}
	}
	return all
}

// members returns all members sorted by id. They must not be modified.
func (t *memberTable) members() []*Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Values(t.views), func(a, b *Member) int { return cmp.Compare(a.ID, b.ID) })
}

// filter returns the members for which the condition holds, in no order.
func (t *memberTable) filter(cond func(*Member) bool) []*Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []*Member
	for _, m := range t.views {
		if cond(m) {
			all = append(all, m)
		}
	}
	return all
}

// hasPeers reports whether the node knows another member.
func (t *memberTable) hasPeers() bool { return t.present.Load() > 1 }
