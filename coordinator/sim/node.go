// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"slices"
	"syscall"

	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/journal/journaltest"
)

// rec is one log record. Without data it is a configuration, or the first
// record of a term.
type rec struct {
	term   uint64
	data   []byte
	config *config
}

// stable is what a node keeps on its disk.
type stable struct {
	term uint64
	vote int // -1: nobody
	// log[i] has the index snapIndex+1+i. It is only appended to.
	log       []rec
	snap      []byte
	snapIndex uint64
	snapTerm  uint64
	// snapConfig is the configuration at snapIndex.
	snapConfig config
	// joining is set after the disk was found damaged and emptied. The node may
	// have forgotten records that it acknowledged and votes that it gave, so it
	// stays out of elections until it is admitted.
	joining bool
}

func (st *stable) last() uint64 { return st.snapIndex + uint64(len(st.log)) }

func (st *stable) termAt(i uint64) uint64 {
	if i == st.snapIndex {
		return st.snapTerm
	}
	return st.log[i-st.snapIndex-1].term
}

// holds reports whether the log has record i with that term.
func (st *stable) holds(i, term uint64) bool {
	return st.last() >= i && (st.snapIndex >= i || st.termAt(i) == term)
}

type role uint8

const (
	follower role = iota
	candidate
	leader
)

// Election timing. A leader's lease is shorter than the shortest election
// timeout.
const (
	heartbeatInterval = 100 * millisecond
	leaseTime         = 300 * millisecond
	electionMin       = 350 * millisecond
	electionMax       = 900 * millisecond
)

// node is one member of a small Raft over the simulated network and disk, and
// the Journal of its coordinator. The product does not run this code; see the
// package comment.
type node struct {
	s *sim
	c *coord
	// disk survives a crash; mem is what the process has written, synced or not.
	disk stable
	mem  stable
	// writing is the image being synced; dirty is set if mem is newer than that.
	writing *stable
	dirty   bool
	// current and next are called after the write in flight, and after the next
	// one.
	current, next []func()
	slow          int64 // the disk takes that many times longer

	role     role
	leader   int // -1: not known
	heard    int64
	electAt  int64
	votes    map[int]bool
	match    []uint64
	nextIdx  []uint64
	acked    []int64
	busy     []bool // an append is in flight
	commit   uint64
	first    uint64 // of leader: the index of its first record
	leading  bool   // EventLeading was pushed
	full     bool
	failSnap int
	// config is the newest configuration in mem.
	config   config
	admitted []int64 // of leader: when it admitted each member
	// damaged is set while the disk is corrupt and nobody has noticed. lost is
	// what it held when that was noticed.
	damaged bool
	lost    stable

	journalState
}

func newNode(s *sim, c *coord) *node {
	n := &node{s: s, c: c, slow: 1}
	n.disk.vote = -1
	n.disk.snapConfig = fullConfig(s.size)
	return n
}

// open starts the process on what the disk holds.
func (n *node) open() {
	n.repairDisk()
	n.mem, n.writing, n.dirty, n.current, n.next = n.disk, nil, false, nil, nil
	n.reconfigure()
	n.role, n.leader, n.leading, n.commit = follower, -1, false, n.mem.snapIndex
	n.journalState = journalState{queued: n.mem.snapIndex, taken: n.mem.snapIndex, takenTerm: n.mem.snapTerm}
	if n.mem.snapIndex > 0 {
		n.restore()
	}
	n.heard = -leaseTime
	n.resetElection()
	if len(n.s.coords) == 1 {
		n.electAt = n.s.now
	}
	n.c.later(n.electAt-n.s.now, n.electionTimer)
	n.askToJoin()
}

func (n *node) resetElection() {
	n.electAt = n.s.now + electionMin + n.s.rng.Int64N(electionMax-electionMin)
}

func (n *node) electionTimer() {
	switch {
	case n.role == leader || !n.electable():
		n.resetElection()
	case n.s.now >= n.electAt:
		n.campaign()
	}
	n.c.later(max(n.electAt-n.s.now, 1), n.electionTimer)
}

func (n *node) campaign() {
	n.resetElection()
	n.mem.term++
	n.mem.vote = n.c.id
	n.dirty = true
	n.role, n.leader, n.votes = candidate, -1, map[int]bool{}
	term := n.mem.term
	n.whenStable(func() {
		if n.role != candidate || n.mem.term != term {
			return
		}
		n.votes[n.c.id] = true
		n.countVotes()
		for _, o := range n.s.coords {
			if o != n.c && n.config.votes(o.id) && n.role == candidate {
				n.send(message{kind: msgVoteRequest, to: o.id, term: term, index: n.mem.last(), logTerm: n.mem.termAt(n.mem.last())})
			}
		}
	})
}

func (n *node) countVotes() {
	if len(n.votes) < n.majority() {
		return
	}
	n.role, n.leader = leader, n.c.id
	n.s.stats.Elections++
	n.s.tracef("c%d leads in term %d", n.c.id, n.mem.term)
	k := len(n.s.coords)
	n.match, n.nextIdx, n.acked, n.busy = make([]uint64, k), make([]uint64, k), make([]int64, k), make([]bool, k)
	n.admitted = make([]int64, k)
	for i := range k {
		n.nextIdx[i], n.acked[i], n.admitted[i] = n.mem.last()+1, n.s.now, n.s.now
	}
	n.append(rec{term: n.mem.term})
	n.first = n.mem.last()
	n.heartbeat(n.mem.term)
}

func (n *node) append(r rec) {
	n.mem.log = append(n.mem.log, r)
	n.dirty = true
	n.write()
}

// heartbeat sends the leader's heartbeats, or steps down if it has no majority.
func (n *node) heartbeat(term uint64) {
	if n.role != leader || n.mem.term != term {
		return
	}
	if n.s.leaderLease {
		in := 1
		for i, at := range n.acked {
			if i != n.c.id && n.config.votes(i) && n.s.now-at <= leaseTime {
				in++
			}
		}
		if in < n.majority() {
			n.s.tracef("c%d has heard of no majority and steps down", n.c.id)
			n.stepDown(n.mem.term)
			return
		}
	}
	n.promote()
	for _, o := range n.s.coords {
		if o != n.c && n.config.has(o.id) {
			n.sendAppend(o.id)
		}
	}
	n.c.later(heartbeatInterval, func() { n.heartbeat(term) })
}

// maxAppend bounds the records of one message, so that a laggard takes long.
const maxAppend = 16

func (n *node) sendAppend(to int) {
	n.busy[to] = true
	i := n.nextIdx[to]
	if i <= n.mem.snapIndex {
		n.s.stats.Installs++
		n.send(message{kind: msgSnapshot, to: to, term: n.mem.term, index: n.mem.snapIndex, logTerm: n.mem.snapTerm, snap: n.mem.snap, config: n.mem.snapConfig, sent: n.s.now})
		return
	}
	at := int(i - n.mem.snapIndex - 1)
	recs := n.mem.log[at:min(len(n.mem.log), at+maxAppend)]
	n.send(message{
		kind: msgAppend, to: to, term: n.mem.term, index: i - 1, logTerm: n.mem.termAt(i - 1),
		recs: slices.Clip(recs), commit: n.commit, sent: n.s.now,
	})
}

func (n *node) stepDown(term uint64) {
	if n.leading {
		n.push(journal.Event{Kind: journal.EventFollowing, Term: n.mem.term})
	}
	n.role, n.leading, n.leader = follower, false, -1
	if term > n.mem.term {
		n.mem.term, n.mem.vote, n.dirty = term, -1, true
	}
	n.resetElection()
}

// advanceCommit commits what a majority has stored, if it is of this term.
func (n *node) advanceCommit() {
	var m []uint64
	for i, at := range n.match {
		if n.config.votes(i) {
			m = append(m, at)
		}
	}
	slices.Sort(m)
	i := m[len(m)-n.majority()]
	if n.role != leader || i <= n.commit || i <= n.mem.snapIndex || n.mem.termAt(i) != n.mem.term {
		return
	}
	n.commitTo(i)
}

func (n *node) commitTo(i uint64) {
	if i <= n.commit {
		return
	}
	n.commit = i
	n.deliver()
}

type messageKind uint8

const (
	msgVoteRequest messageKind = iota
	msgVote
	msgAppend
	msgAppendResponse
	msgSnapshot
	msgJoin
)

type message struct {
	kind           messageKind
	from, to       int
	term           uint64
	index, logTerm uint64
	recs           []rec
	commit         uint64
	snap           []byte
	config         config // at the snapshot
	ok             bool
	// sent is when the request that this answers was sent. The leader's lease
	// counts from then.
	sent int64
}

func (n *node) send(m message) {
	s := n.s
	m.from = n.c.id
	copies := 1
	if !s.calm && s.chance(0.02) {
		copies = s.rng.IntN(3) // lost, or twice
	}
	for range copies {
		d := s.between(50, 8*millisecond)
		if !s.calm && s.chance(0.01) {
			d = s.between(millisecond, second)
		}
		s.after(d, func() {
			o := s.coords[m.to]
			if s.net.open(m.from, m.to) && o.up {
				o.run(o.life, func() { o.node.receive(m) })
			}
		})
	}
}

func (n *node) receive(m message) {
	if n.failure != nil {
		return
	}
	// A node that has a leader refuses votes. Otherwise the leader's lease would
	// not hold, and a node returning from a partition would end the term.
	if m.kind == msgVoteRequest && (n.mem.joining || n.role != candidate && n.s.now-n.heard < leaseTime) {
		return
	}
	if m.term > n.mem.term {
		n.stepDown(m.term)
	}
	switch m.kind {
	case msgVoteRequest:
		n.handleVoteRequest(m)
	case msgVote:
		if n.role == candidate && m.term == n.mem.term {
			n.votes[m.from] = true
			n.countVotes()
		}
	case msgAppend, msgSnapshot:
		n.handleAppend(m)
	case msgAppendResponse:
		n.handleAppendResponse(m)
	case msgJoin:
		n.admit(m.from)
	}
}

func (n *node) handleVoteRequest(m message) {
	last := n.mem.last()
	current := m.logTerm > n.mem.termAt(last) || m.logTerm == n.mem.termAt(last) && m.index >= last
	if m.term < n.mem.term || !current || n.mem.vote >= 0 && n.mem.vote != m.from || n.role != follower {
		return
	}
	if n.mem.vote != m.from {
		n.mem.vote, n.dirty = m.from, true
	}
	n.resetElection()
	n.whenStable(func() {
		if n.mem.term == m.term && n.mem.vote == m.from {
			n.send(message{kind: msgVote, to: m.from, term: m.term})
		}
	})
}

func (n *node) handleAppend(m message) {
	if m.term < n.mem.term {
		n.send(message{kind: msgAppendResponse, to: m.from, term: n.mem.term})
		return
	}
	if n.role == leader {
		n.s.failf("c%d and c%d lead in term %d", n.c.id, m.from, m.term)
		return
	}
	n.role, n.leader, n.heard = follower, m.from, n.s.now
	n.resetElection()
	ok, upTo := true, m.index
	if m.kind == msgSnapshot {
		n.installSnapshot(m)
	} else {
		ok, upTo = n.appendEntries(m)
	}
	if ok {
		n.commitTo(min(max(m.commit, n.commit), upTo))
	}
	n.whenStable(func() {
		// A later leader may have truncated the log meanwhile.
		if n.mem.term == m.term {
			n.send(message{kind: msgAppendResponse, to: m.from, term: m.term, ok: ok, index: upTo, sent: m.sent})
		}
	})
}

// appendEntries appends a leader's records and truncates conflicting ones.
func (n *node) appendEntries(m message) (ok bool, upTo uint64) {
	if m.index > n.mem.last() || m.index >= n.mem.snapIndex && n.mem.termAt(m.index) != m.logTerm {
		return false, min(n.commit, m.index)
	}
	listed := false
	for k, r := range m.recs {
		i := m.index + 1 + uint64(k)
		if i <= n.mem.snapIndex {
			continue
		}
		if i <= n.mem.last() {
			if n.mem.termAt(i) == r.term {
				continue
			}
			if i <= n.commit {
				n.s.failf("c%d is told to truncate record %d, which is committed", n.c.id, i)
				return false, 0
			}
			keep := i - n.mem.snapIndex - 1
			n.mem.log = n.mem.log[:keep:keep]
			listed = true
		}
		listed = listed || r.config != nil
		n.mem.log = append(n.mem.log, r)
		n.dirty = true
	}
	if listed {
		n.reconfigure()
	}
	return true, max(m.index+uint64(len(m.recs)), n.commit)
}

func (n *node) handleAppendResponse(m message) {
	if n.role != leader || m.term != n.mem.term {
		return
	}
	n.acked[m.from] = max(n.acked[m.from], m.sent)
	n.busy[m.from] = false
	if m.ok {
		n.match[m.from] = max(n.match[m.from], m.index)
		n.nextIdx[m.from] = max(n.nextIdx[m.from], n.match[m.from]+1)
		n.advanceCommit()
	} else {
		n.nextIdx[m.from] = max(n.match[m.from], min(m.index, n.nextIdx[m.from]-1)) + 1
	}
	if n.role == leader && n.nextIdx[m.from] <= n.mem.last() {
		n.sendAppend(m.from)
	}
}

func (n *node) installSnapshot(m message) {
	if m.index <= n.commit {
		return
	}
	n.s.tracef("c%d gets a snapshot up to %d, it had %d", n.c.id, m.index, n.commit)
	var rest []rec
	if m.index < n.mem.last() && n.mem.termAt(m.index) == m.logTerm {
		rest = n.mem.log[m.index-n.mem.snapIndex:]
	}
	n.mem.log, n.mem.snap, n.mem.snapIndex, n.mem.snapTerm, n.dirty = rest, m.snap, m.index, m.logTerm, true
	n.mem.snapConfig = m.config
	n.reconfigure()
	n.commit, n.queued = m.index, m.index
	n.restore()
}

// crashKind is how a process ends.
type crashKind uint8

const (
	// killed: what it has written reaches the disk.
	killed crashKind = iota
	// powerCut: a write in flight reaches the disk wholly, partly or not at all.
	powerCut
	// torn: a write in flight reaches the disk partly.
	torn
	// closed: it stops cleanly and syncs everything.
	closed
)

// crash loses what has not reached the disk.
func (n *node) crash(how crashKind) {
	if how == closed && n.failure == nil && !n.full {
		n.disk = n.mem
	} else if img := n.writing; img != nil {
		k := n.s.rng.IntN(3)
		switch how {
		case killed, closed:
			k = 1
		case torn:
			k = 2
		case powerCut:
		}
		switch k {
		case 0: // lost
		case 1:
			n.disk = *img
		default: // torn
			if img.snapIndex == n.disk.snapIndex {
				same := 0
				for same < min(len(img.log), len(n.disk.log)) && img.log[same].term == n.disk.log[same].term {
					same++
				}
				torn := *img
				torn.log = slices.Clip(img.log[:same+n.s.rng.IntN(len(img.log)-same+1)])
				n.disk = torn
			}
		}
	}
	n.writing, n.current, n.next = nil, nil, nil
}

// whenStable calls f when all that mem holds now is on the disk.
func (n *node) whenStable(f func()) {
	switch {
	case n.writing == nil && !n.dirty:
		f()
	case n.writing != nil && !n.dirty:
		n.current = append(n.current, f)
	default:
		n.next = append(n.next, f)
		n.write()
	}
}

func (n *node) write() {
	if n.writing != nil {
		return
	}
	img := n.mem
	img.log = slices.Clip(img.log)
	n.writing, n.dirty = &img, false
	n.current, n.next = n.next, nil
	life := n.c.life
	n.s.after(n.slow*n.s.between(50, 15*millisecond), func() {
		if !n.c.up || n.c.life != life || n.writing != &img {
			return
		}
		n.disk = img
		n.c.run(life, func() { n.finishWrite(&img) })
	})
}

func (n *node) finishWrite(img *stable) {
	if n.writing != img {
		return
	}
	n.writing = nil
	then := n.current
	n.current = nil
	if n.role == leader && img.term == n.mem.term {
		n.match[n.c.id] = img.last()
		n.advanceCommit()
	}
	for _, f := range then {
		f()
	}
	if n.dirty || len(n.next) > 0 {
		n.write()
	}
}

// fail breaks the disk until the next start.
func (n *node) fail(errno syscall.Errno) {
	if n.failure == nil {
		n.failure = fmt.Errorf("%w: write log: %w: %w", journal.ErrFailed, journaltest.ErrInjected, errno)
		n.role, n.leading = follower, false
		n.push(journal.Event{Kind: journal.EventFailed, Err: n.failure})
	}
}

// configAt returns the configuration as of a log index.
func (st *stable) configAt(i uint64) config {
	for at := int(i - st.snapIndex); at > 0; at-- {
		if c := st.log[at-1].config; c != nil {
			return *c
		}
	}
	return st.snapConfig
}

// reconfigure adopts the newest configuration in the log.
func (n *node) reconfigure() {
	n.config = n.mem.configAt(n.mem.last())
	// A configuration that has this node as a voter predates the loss of its
	// disk.
	if n.mem.joining && n.config.has(n.c.id) && !n.config.votes(n.c.id) {
		n.s.tracef("c%d is admitted", n.c.id)
		n.mem.joining, n.dirty = false, true
	}
}

func (n *node) majority() int { return bits.OnesCount8(n.config.voters)/2 + 1 }

// electable reports whether the node may lead and vote.
func (n *node) electable() bool { return !n.mem.joining && n.config.votes(n.c.id) }

// askToJoin asks for admission until the node is a voter. Being listed is not
// enough: that configuration may never have been committed, and later leaders
// may not know it.
func (n *node) askToJoin() {
	if !n.mem.joining && n.config.has(n.c.id) {
		if n.config.votes(n.c.id) {
			return
		}
		if n.s.now-n.heard < 4*leaseTime {
			n.c.later(500*millisecond, n.askToJoin)
			return
		}
	}
	for _, o := range n.s.coords {
		if o != n.c {
			n.send(message{kind: msgJoin, to: o.id})
		}
	}
	n.c.later(500*millisecond, n.askToJoin)
}

// admit handles the join request of a node that has lost its log. The node
// first loses its vote and its membership in one step, since as a listed voter
// it counts towards majorities for records that it no longer has.
func (n *node) admit(who int) {
	if n.role != leader || n.commit < n.first || n.configPending() {
		return
	}
	c := n.config
	switch {
	case c.votes(who):
		c.voters &^= bit(who)
		c.members &^= bit(who)
	case !c.has(who):
		c.members |= bit(who)
		n.match[who], n.nextIdx[who], n.admitted[who] = 0, 1, n.s.now
	default:
		return
	}
	n.changeConfig(c)
}

// configPending reports whether a configuration is not committed yet.
func (n *node) configPending() bool {
	return slices.ContainsFunc(n.mem.log[max(n.commit, n.mem.snapIndex)-n.mem.snapIndex:], func(r rec) bool { return r.config != nil })
}

func (n *node) changeConfig(c config) {
	n.s.tracef("c%d changes the members from %03b, voters %03b, to %03b, %03b", n.c.id, n.config.members, n.config.voters, c.members, c.voters)
	n.append(rec{term: n.mem.term, config: &c})
	n.reconfigure()
}

// promoteAfter is how long a node must follow before it becomes a voter.
const promoteAfter = 2 * second

// promote gives votes to members that keep up.
func (n *node) promote() {
	for _, o := range n.s.coords {
		if c := n.config; c.has(o.id) && !c.votes(o.id) && n.match[o.id] >= n.commit && n.match[o.id] >= n.first &&
			n.s.now-n.admitted[o.id] >= promoteAfter && n.s.now-n.acked[o.id] <= leaseTime && !n.configPending() {
			c.voters |= bit(o.id)
			n.changeConfig(c)
			return
		}
	}
}

// damage flips a bit on the disk, which is noticed at the next start. Only one
// disk is damaged at a time: a cluster of three does not promise to survive
// two.
func (n *node) damage() bool {
	s := n.s
	all := fullConfig(len(s.coords))
	if len(s.coords) < 3 || n.disk.last() == 0 {
		return false
	}
	for _, o := range s.coords {
		if o.node.damaged || o.node.disk.joining || o.node.mem.joining || o.node.disk.configAt(o.node.disk.last()) != all || o.up && o.node.config != all {
			return false
		}
	}
	s.tracef("a bit flips on the disk of c%d", n.c.id)
	n.damaged = true
	return true
}

// repairDisk empties a damaged disk at the start. The node then has no vote
// until it is admitted again.
func (n *node) repairDisk() {
	if !n.damaged {
		return
	}
	n.damaged = false
	if n.s.opts.Bug == BugDamageUnnoticed {
		d := &n.disk
		d.log = slices.Clone(d.log)
		for i := range d.log {
			if data := d.log[i].data; len(data) > 0 {
				d.log[i].data = slices.Clone(data[:len(data)-1])
				return
			}
		}
	}
	n.s.stats.Repairs++
	n.s.tracef("c%d finds its disk damaged and starts empty", n.c.id)
	n.lost = n.disk
	n.disk = stable{vote: -1, joining: n.s.opts.Bug != BugEmptyNodeVotes, snapConfig: fullConfig(len(n.s.coords))}
}

// journalState is the part of a node that implements the contract of package
// journal.
type journalState struct {
	events []journal.Event
	ready  chan struct{}
	// queued is the last index pushed as an event; taken the last returned by
	// Next.
	queued, taken, takenTerm uint64
	// owner is set while the caller of Next believes that it leads, in ownTerm.
	owner        bool
	ownTerm      uint64
	proposed     int
	snapshotting bool
	failure      error
	closed       bool
	// since the snapshot
	records, bytes uint64
}

var _ journal.Journal = (*node)(nil)

func (n *node) push(e journal.Event) {
	n.events = append(n.events, e)
	n.c.wake = true
}

func (n *node) restore() {
	n.push(journal.Event{
		Kind: journal.EventRestore, Term: n.mem.snapTerm, Index: n.mem.snapIndex,
		Snapshot: io.NopCloser(bytes.NewReader(n.mem.snap)),
	})
}

// deliver queues the committed records, and adds them to the truth.
func (n *node) deliver() {
	for n.queued < n.commit {
		n.queued++
		i := n.queued
		r := n.mem.log[i-n.mem.snapIndex-1]
		n.s.truth.noteCommitted(n.c, i, r)
		own := n.role == leader && r.term == n.mem.term
		switch {
		case r.data == nil && own && i == n.first:
			n.leading = true
			n.push(journal.Event{Kind: journal.EventLeading, Term: r.term, Index: i})
		case r.data == nil:
		default:
			one := journal.Record{Index: i, Data: r.data}
			if k := len(n.events) - 1; k >= 0 && n.events[k].Kind == journal.EventCommitted && n.events[k].Term == r.term && n.events[k].Own == own {
				n.events[k].Records = append(n.events[k].Records, one)
				continue
			}
			n.push(journal.Event{Kind: journal.EventCommitted, Term: r.term, Own: own, Records: []journal.Record{one}})
		}
	}
}

// Propose implements journal.Journal.
func (n *node) Propose(data []byte) error {
	switch {
	case n.closed:
		return journal.ErrClosed
	case n.failure != nil:
		return n.failure
	case !n.owner || n.role != leader || n.ownTerm != n.mem.term:
		return journal.ErrNotLeader
	}
	n.proposed++
	n.append(rec{term: n.mem.term, data: data})
	for _, o := range n.s.coords {
		if o != n.c && n.config.has(o.id) && !n.busy[o.id] {
			n.sendAppend(o.id)
		}
	}
	return nil
}

// Next implements journal.Journal.
func (n *node) Next() (journal.Event, bool) {
	if n.closed || len(n.events) == 0 {
		return journal.Event{}, false
	}
	e := n.events[0]
	n.events = n.events[1:]
	switch e.Kind {
	case journal.EventRestore:
		n.taken, n.takenTerm = e.Index, e.Term
		n.records, n.bytes = 0, 0
	case journal.EventCommitted:
		n.records += uint64(len(e.Records))
		for _, r := range e.Records {
			n.bytes += uint64(len(r.Data))
		}
		n.taken, n.takenTerm = e.Records[len(e.Records)-1].Index, e.Term
		if e.Own {
			n.proposed -= len(e.Records)
		}
	case journal.EventLeading:
		n.owner, n.ownTerm, n.proposed = true, e.Term, 0
	case journal.EventFollowing, journal.EventFailed:
		n.owner, n.proposed = false, 0
	}
	return e, true
}

// Ready implements journal.Journal. The simulator polls.
func (n *node) Ready() <-chan struct{} { return n.ready }

// Snapshot implements journal.Journal.
func (n *node) Snapshot(write func(io.Writer) error, done func(error)) error {
	switch {
	case n.closed:
		return journal.ErrClosed
	case n.failure != nil:
		return n.failure
	case n.snapshotting || n.proposed > 0 || len(n.events) > 0:
		return journal.ErrBusy
	case n.taken <= n.mem.snapIndex:
		return journal.ErrEmpty
	}
	var b bytes.Buffer
	err := write(&b)
	if err == nil && n.failSnap > 0 {
		n.failSnap--
		err = journaltest.ErrInjected
	}
	if err != nil {
		done(fmt.Errorf("write snapshot: %w", err))
		return nil
	}
	n.s.stats.Snapshots++
	n.snapshotting = true
	upTo := n.taken
	n.mem.snapConfig = n.mem.configAt(upTo)
	n.mem.log, n.mem.snapTerm = n.mem.log[upTo-n.mem.snapIndex:], n.mem.termAt(upTo)
	n.mem.snap, n.mem.snapIndex, n.dirty = b.Bytes(), upTo, true
	n.records, n.bytes = 0, 0
	n.whenStable(func() {
		n.snapshotting = false
		done(nil)
	})
	return nil
}

// errFull refuses new work; the client retries.
var errFull = errors.New("the disk is nearly full")

// CheckSpace implements journal.Journal.
func (n *node) CheckSpace() error {
	if n.full {
		n.s.stats.Refused++
		return errFull
	}
	return nil
}

// Stats implements journal.Journal.
func (n *node) Stats() journal.Stats {
	return journal.Stats{
		NodeID: fmt.Sprint("c", n.c.id), Leading: n.owner, Term: n.mem.term, Proposed: n.proposed,
		DeliveredIndex: n.taken, SnapshotIndex: n.mem.snapIndex, RecordsSinceSnapshot: n.records, BytesSinceSnapshot: n.bytes,
	}
}

// Close implements journal.Journal: what was written is synced.
func (n *node) Close() error {
	n.disk, n.closed = n.mem, true
	return nil
}
