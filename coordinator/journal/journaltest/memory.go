// SPDX-License-Identifier: Apache-2.0

package journaltest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"syscall"

	"github.com/volley-batch/volley/coordinator/journal"
)

// ErrInjected is wrapped by every error that a test has asked Memory for.
var ErrInjected = errors.New("injected")

// MemoryConfig configures NewMemory.
type MemoryConfig struct {
	// Disk is what to open. Default: a new, empty one.
	Disk *Disk
	// NodeID names this node. Default: "0".
	NodeID string
	// Hold keeps proposals and snapshots from becoming durable until Commit and
	// CommitSnapshot: a disk as slow as the test wants. Default: they are durable
	// at once.
	Hold bool
	// Follower keeps the node from leading until Lead. Default: it leads from the
	// start.
	Follower bool
}

// Memory is a journal.Journal for tests and the simulator. It has no
// goroutines, clock or random source: everything happens within a call, so runs
// are reproducible. Poll Next, or use Ready. Its additional methods inject
// faults.
type Memory struct {
	cfg                       MemoryConfig
	disk                      *Disk // disk.mu guards everything below
	queue                     journal.Queue
	failure                   error
	closed                    bool
	leading, leadingDelivered bool // as of the queued events; as of the delivered ones
	// unsynced are the records after disk.synced, oldest first. The newest own of
	// them belong to the current leadership.
	unsynced []frame
	own      int
	proposed int
	syncs    uint64

	failProposals, failSnapshots int
	snap                         *memorySnapshot
	snapIndex                    uint64
}

type memorySnapshot struct {
	frame frame
	done  func(error)
}

var _ journal.Journal = (*Memory)(nil)

// NewMemory opens a disk. A disk that another Memory has open is refused with
// ErrLocked, and a damaged one with ErrCorrupt.
func NewMemory(cfg MemoryConfig) (*Memory, error) {
	if cfg.Disk == nil {
		cfg.Disk = &Disk{}
	}
	if cfg.NodeID == "" {
		cfg.NodeID = "0"
	}
	d := cfg.Disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.user != nil {
		return nil, fmt.Errorf("open journal: %w: node %s has it open", journal.ErrLocked, d.user.cfg.NodeID)
	}
	m := &Memory{cfg: cfg, disk: d, queue: journal.NewQueue()}
	if len(d.snapshot) > 0 {
		f, n, err := decodeFrame(d.snapshot)
		if err != nil || n != len(d.snapshot) {
			return nil, fmt.Errorf("open journal: %w: snapshot: %w", journal.ErrCorrupt, err)
		}
		m.restore(f)
	}
	frames, end, err := decodeLog(d.log, d.synced)
	if err != nil {
		return nil, fmt.Errorf("open journal: %w", err)
	}
	d.log, d.synced = d.log[:end], end
	for _, f := range frames {
		d.index, d.term = max(d.index, f.index), max(d.term, f.term)
		m.queue.Push(journal.Event{Kind: journal.EventCommitted, Term: f.term, Records: []journal.Record{{Index: f.index, Data: f.data}}})
	}
	d.user = m
	if !cfg.Follower {
		m.lead()
	}
	return m, nil
}

func (m *Memory) restore(f frame) {
	m.snapIndex = f.index
	m.disk.index, m.disk.term = max(m.disk.index, f.index), max(m.disk.term, f.term)
	m.queue.Push(journal.Event{Kind: journal.EventRestore, Term: f.term, Index: f.index, Snapshot: io.NopCloser(bytes.NewReader(f.data))})
}

// Propose implements Journal.
func (m *Memory) Propose(data []byte) error {
	if len(data) > journal.MaxRecord {
		return fmt.Errorf("%w: %d bytes, at most %d", journal.ErrTooLarge, len(data), journal.MaxRecord)
	}
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	switch {
	case m.closed:
		return journal.ErrClosed
	case m.failure != nil:
		return m.failure
	case !m.leading || !m.leadingDelivered:
		return journal.ErrNotLeader
	case m.failProposals > 0:
		m.failProposals--
		return fmt.Errorf("propose: %w", ErrInjected)
	}
	m.disk.index++
	m.unsynced = append(m.unsynced, frame{index: m.disk.index, term: m.disk.term, data: data})
	m.own++
	m.proposed++
	if !m.cfg.Hold {
		m.sync(len(m.unsynced))
	}
	return nil
}

// sync makes the n oldest unsynced records durable and emits them.
func (m *Memory) sync(n int) int {
	n = min(n, len(m.unsynced))
	if n <= 0 || m.failure != nil {
		return 0
	}
	m.syncs++
	for i, f := range m.unsynced[:n] {
		if m.disk.limit > 0 && len(m.disk.log)+frameHead+len(f.data) > m.disk.limit {
			m.unsynced = m.unsynced[i:]
			m.fail(fmt.Errorf("write log: %w: %w", ErrInjected, syscall.ENOSPC))
			return i
		}
		m.disk.log = f.append(m.disk.log)
		m.disk.synced = len(m.disk.log)
		own := len(m.unsynced)-i <= m.own
		m.queue.Push(journal.Event{Kind: journal.EventCommitted, Term: f.term, Own: own, Records: []journal.Record{{Index: f.index, Data: f.data}}})
	}
	m.unsynced = m.unsynced[n:]
	m.own = min(m.own, len(m.unsynced))
	return n
}

// fail emits EventFailed.
func (m *Memory) fail(err error) {
	if m.failure != nil || m.closed {
		return
	}
	m.failure = fmt.Errorf("%w: %w", journal.ErrFailed, err)
	m.leading, m.own = false, 0
	m.queue.Push(journal.Event{Kind: journal.EventFailed, Err: m.failure})
}

func (m *Memory) lead() {
	m.sync(len(m.unsynced)) // a new leader commits what it finds in its log
	if m.failure != nil {
		return
	}
	m.disk.term++
	m.disk.index++ // as raft, which writes a record of its own
	m.leading, m.own = true, 0
	m.queue.Push(journal.Event{Kind: journal.EventLeading, Term: m.disk.term, Index: m.disk.index})
}

// Next implements Journal.
func (m *Memory) Next() (journal.Event, bool) {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	if m.closed {
		return journal.Event{}, false
	}
	ev, ok := m.queue.Pop()
	if !ok {
		return ev, false
	}
	switch ev.Kind {
	case journal.EventCommitted:
		if ev.Own {
			m.proposed -= len(ev.Records)
		}
	case journal.EventLeading:
		m.leadingDelivered, m.proposed = true, 0
	case journal.EventFollowing, journal.EventFailed:
		m.leadingDelivered, m.proposed = false, 0
	}
	return ev, true
}

// Ready implements Journal.
func (m *Memory) Ready() <-chan struct{} { return m.queue.Ready }

// Snapshot implements Journal. It calls write before it returns, and done too
// unless MemoryConfig.Hold is set.
func (m *Memory) Snapshot(write func(io.Writer) error, done func(error)) error {
	m.disk.mu.Lock()
	f := frame{index: m.queue.Delivered, term: m.queue.DeliveredTerm}
	s := &memorySnapshot{done: done}
	err := m.queue.CheckSnapshot(m.closed, m.failure, m.snap != nil, m.proposed)
	if err == nil {
		m.snap = s
	}
	m.disk.mu.Unlock()
	if err != nil {
		return err
	}
	var b bytes.Buffer
	err = write(&b) // without the lock: it may look at Stats
	f.data = b.Bytes()
	if err = m.stage(s, f, err); err != nil {
		done(fmt.Errorf("write snapshot: %w", err))
		return nil
	}
	if !m.cfg.Hold {
		m.CommitSnapshot()
	}
	return nil
}

// stage keeps what write wrote for CommitSnapshot.
func (m *Memory) stage(s *memorySnapshot, f frame, err error) error {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	switch {
	case m.snap != s: // write has closed the journal, or had a snapshot installed
		return journal.ErrClosed
	case err == nil && m.failSnapshots > 0:
		m.failSnapshots--
		err = ErrInjected
	}
	if err != nil {
		m.snap = nil
		return err
	}
	s.frame = f
	return nil
}

// Stats implements Journal.
func (m *Memory) Stats() journal.Stats {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	s := journal.Stats{
		NodeID: m.cfg.NodeID, Leading: m.leading && m.leadingDelivered, Term: m.disk.term, Proposed: m.proposed,
		DeliveredIndex: m.queue.Delivered, SnapshotIndex: m.snapIndex,
		RecordsSinceSnapshot: m.queue.Records - m.queue.RecordsAtSnapshot, BytesSinceSnapshot: m.queue.Bytes - m.queue.BytesAtSnapshot,
		LogBytes: int64(len(m.disk.log)), Syncs: m.syncs,
	}
	if m.leading {
		s.LeaderID = m.cfg.NodeID
	}
	return s
}

// Close implements Journal. What was held back is lost.
func (m *Memory) Close() error {
	m.disk.mu.Lock()
	s := m.snap
	m.release()
	m.disk.mu.Unlock()
	s.drop(journal.ErrClosed)
	return nil
}

// drop reports that a held snapshot is lost. For one that is not staged yet,
// stage does.
func (s *memorySnapshot) drop(err error) {
	if s != nil && s.frame.index > 0 {
		s.done(err)
	}
}

// release ends this Memory and leaves the disk to the next one.
func (m *Memory) release() {
	if !m.closed {
		m.closed, m.leading, m.leadingDelivered = true, false, false
		m.queue.Clear()
		m.unsynced, m.snap = nil, nil
		m.disk.user = nil
	}
}

// CheckSpace implements Journal. A disk is low from nine tenths of its limit on.
func (m *Memory) CheckSpace() error {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	if n := m.disk.limit; n > 0 && len(m.disk.log) >= n/10*9 {
		return fmt.Errorf("%w: the log has %d bytes of %d", journal.ErrFull, len(m.disk.log), n)
	}
	return nil
}

// Commit makes the n oldest held records durable and has Next return them; a
// negative n means all. It returns how many there were.
func (m *Memory) Commit(n int) int {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	if n < 0 {
		n = len(m.unsynced)
	}
	return m.sync(n)
}

// Held returns how many records wait for Commit.
func (m *Memory) Held() int {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	return len(m.unsynced)
}

// CommitSnapshot makes a held snapshot durable, drops the records that it
// covers, and calls its done. It reports whether there was one.
func (m *Memory) CommitSnapshot() bool {
	m.disk.mu.Lock()
	s := m.snap
	if s == nil || s.frame.index == 0 || m.closed || m.failure != nil {
		m.disk.mu.Unlock()
		return false
	}
	d := m.disk
	d.snapshot = s.frame.append(nil)
	keep, at := []byte(nil), 0
	for at < d.synced {
		f, n, err := decodeFrame(d.log[at:])
		if err != nil {
			m.fail(fmt.Errorf("compact log at byte %d: %w: %w", at, journal.ErrCorrupt, err))
			break
		}
		if f.index > s.frame.index {
			keep = append(keep, d.log[at:]...)
			break
		}
		at += n
	}
	err := m.failure
	if err == nil {
		d.log, d.synced = keep, len(keep)
		m.snapIndex = s.frame.index
		m.queue.RecordsAtSnapshot, m.queue.BytesAtSnapshot = m.queue.Records, m.queue.Bytes
		m.recount()
	}
	m.snap = nil
	d.mu.Unlock()
	s.done(err)
	return true
}

// recount corrects the counts since the snapshot: records may have been
// delivered between Snapshot and CommitSnapshot.
func (m *Memory) recount() {
	frames, _, err := decodeLog(m.disk.log, m.disk.synced)
	if err != nil {
		return // only statistics; the next open reports it
	}
	for _, f := range frames {
		if f.index <= m.queue.Delivered {
			m.queue.RecordsAtSnapshot--
			m.queue.BytesAtSnapshot -= uint64(len(f.data))
		}
	}
}

// Crash ends the Memory as a power cut would. The oldest keep of the held
// records reach the disk, and torn bytes of the next. The others are lost, as
// is a held snapshot, whose done is not called. From then on every call but
// Next, Ready and Stats returns ErrClosed, and the disk can be opened again.
func (m *Memory) Crash(keep, torn int) {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	if m.closed {
		return
	}
	m.writeUnsynced(keep)
	if keep = min(max(keep, 0), len(m.unsynced)); keep < len(m.unsynced) {
		b := m.unsynced[keep].append(nil)
		m.disk.log = append(m.disk.log, b[:min(max(torn, 0), len(b)-1)]...)
	}
	m.release()
}

// writeUnsynced writes the n oldest held records without acknowledging them.
func (m *Memory) writeUnsynced(n int) {
	for _, f := range m.unsynced[:min(max(n, 0), len(m.unsynced))] {
		m.disk.log = f.append(m.disk.log)
	}
}

// FailDisk breaks the storage: EventFailed with err, which wraps ErrInjected. The
// oldest keep of the held records reached it nevertheless.
func (m *Memory) FailDisk(err error, keep int) {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	if m.failure == nil && !m.closed {
		m.writeUnsynced(keep)
		m.unsynced = nil
		m.fail(fmt.Errorf("write log: %w: %w", ErrInjected, err))
	}
}

// FailProposals makes the next n proposals fail with ErrInjected.
func (m *Memory) FailProposals(n int) {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	m.failProposals = n
}

// FailSnapshots makes the next n snapshots fail with ErrInjected.
func (m *Memory) FailSnapshots(n int) {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	m.failSnapshots = n
}

// Depose takes leadership away. The oldest keep of the held records stay in the
// log, undecided: Commit or Lead delivers them, not as own ones. The others are
// lost. It does nothing on a follower.
func (m *Memory) Depose(keep int) {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	if !m.leading || m.closed {
		return
	}
	m.unsynced = m.unsynced[:min(max(keep, 0), len(m.unsynced))]
	m.leading, m.own = false, 0
	m.queue.Push(journal.Event{Kind: journal.EventFollowing, Term: m.disk.term})
}

// Lead makes a follower the leader of a new term. It does nothing on a leader.
func (m *Memory) Lead() {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	if !m.leading && !m.closed {
		m.lead()
	}
}

// Replicate delivers, on a follower, records of another leader, in a new term
// each time. What was undecided in the log is committed before them.
func (m *Memory) Replicate(records ...[]byte) error {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	switch {
	case m.closed:
		return journal.ErrClosed
	case m.failure != nil:
		return m.failure
	case m.leading:
		return fmt.Errorf("replicate: %w: the node leads", ErrInjected)
	}
	m.disk.term++
	m.disk.index++
	for _, r := range records {
		m.disk.index++
		m.unsynced = append(m.unsynced, frame{index: m.disk.index, term: m.disk.term, data: r})
	}
	m.sync(len(m.unsynced))
	return m.failure
}

// Install replaces a follower's snapshot and log by a leader's snapshot that
// covers records which this node has not seen. A held snapshot is older, and is
// dropped.
func (m *Memory) Install(snapshot []byte) error {
	m.disk.mu.Lock()
	s, err := m.install(snapshot)
	m.disk.mu.Unlock()
	s.drop(fmt.Errorf("%w: the leader sent a newer one", journal.ErrBusy))
	return err
}

func (m *Memory) install(snapshot []byte) (dropped *memorySnapshot, err error) {
	switch {
	case m.closed:
		return nil, journal.ErrClosed
	case m.failure != nil:
		return nil, m.failure
	case m.leading:
		return nil, fmt.Errorf("install: %w: the node leads", ErrInjected)
	}
	d := m.disk
	d.term++
	d.index += 2
	f := frame{index: d.index, term: d.term, data: append([]byte(nil), snapshot...)}
	d.log, d.synced, m.unsynced = nil, 0, nil
	d.snapshot = f.append(nil)
	dropped, m.snap = m.snap, nil
	m.restore(f)
	return dropped, nil
}
