// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Raft is a Journal in files, replicated by hashicorp/raft. OpenRaft makes one.
type Raft struct {
	cfg      RaftConfig
	dir      *directory
	store    *store
	snaps    *snapshots
	wire     *wire
	raft     *raft.Raft
	done     chan struct{} // closed when Close begins
	halted   chan struct{} // closed when no goroutine of raft runs any more
	changing chan struct{}
	opened   time.Time
	wg       sync.WaitGroup

	// closeOnce guards closeErr.
	closeOnce sync.Once
	closeErr  error

	mu      sync.Mutex
	wake    *sync.Cond // proposals or snapshot changed
	queue   Queue
	failure error // wraps ErrFailed
	closed  bool

	// What raft has applied; written by the FSM only.
	epoch   epoch  // of the newest claim in the log
	format  uint32 // of the cluster
	applied uint64 // last record or snapshot emitted
	answers []any

	// claim is the nonce of the claim that this node waits for; 0 if none.
	// leading and lead reflect the events that were queued. deliveredEpoch
	// reflects those that were delivered: the epoch in which the caller believes
	// that it leads, or 0.
	claim    uint64
	leading  bool
	lead     epoch
	owner    uint64
	proposed int // own records accepted in deliveredEpoch and not delivered

	proposals []raft.Log
	snap      *snapshot
	snapIndex uint64 // newest durable snapshot
	backups   int    // being written: the log must not be compacted
	lowSpace  error  // wraps ErrFull, nil: there is room
	free      uint64 // bytes, as last seen
	kept      uint64 // bytes below which there is too little
}

var _ Journal = (*Raft)(nil)

// OpenRaft opens or creates a journal. It reads the whole log once to verify
// it, and returns without waiting for an election; see EventLeading.
func OpenRaft(cfg RaftConfig) (*Raft, error) {
	if err := cfg.fill(); err != nil {
		return nil, err
	}
	j := &Raft{cfg: cfg, done: make(chan struct{}), halted: make(chan struct{}), changing: make(chan struct{}, 1), queue: NewQueue(), format: baseFormat, opened: time.Now()}
	j.wake = sync.NewCond(&j.mu)
	var err error
	if j.dir, err = openDirectory(cfg.Dir, cfg.NodeID); err != nil {
		if cfg.Stream != nil {
			err = errors.Join(err, cfg.Stream.Close())
		}
		return nil, fmt.Errorf("open journal: %w", j.withRepairAdvice(err))
	}
	if err := j.open(); err != nil {
		if j.wire != nil {
			err = errors.Join(err, j.wire.Close())
		} else if j.cfg.Stream != nil {
			err = errors.Join(err, j.cfg.Stream.Close())
		}
		if j.store != nil {
			err = errors.Join(err, j.store.Close())
		}
		return nil, fmt.Errorf("open journal: %w", errors.Join(j.withRepairAdvice(err), j.dir.release()))
	}
	return j, nil
}

// withRepairAdvice adds advice for the operator to an error about corruption.
func (j *Raft) withRepairAdvice(err error) error {
	switch {
	case !errors.Is(err, ErrCorrupt):
		return err
	case j.cfg.alone:
		return fmt.Errorf("%w; keep the directory as it is, and restore the newest backup into a new one", err)
	default:
		return fmt.Errorf("%w; if the other coordinators are a majority without this one, have it repaired from them (volley coordinator repair), else restore a backup into a new directory", err)
	}
}

func (j *Raft) open() error {
	var err error
	if j.store, err = openStore(j.cfg.Dir, j.fail); err != nil {
		return err
	}
	j.store.inject, j.store.done, j.store.log, j.store.endFull = j.cfg.inject, j.done, j.cfg.Logger, j.cfg.FailWhenFull
	if err := recoverFault(func() error { return checkStable(j.store.bolt) }); err != nil {
		return &fileError{"read", j.store.path, err}
	}
	logger := newHclogger(j.cfg.Logger, j.cfg.alone)
	snaps, err := openSnapshots(j.cfg.Dir, j.snapshotRoom, j.cfg.Logger, j.cfg.alone)
	if err != nil {
		return err
	}
	j.snaps = snaps
	restore, err := j.newestSnapshot(snaps)
	if err != nil {
		return err
	}
	if err := j.dir.begin(j.cfg.NodeID, j.cfg.Join); err != nil {
		return errors.Join(err, restore.close())
	}
	if err := j.connect(); err != nil {
		return errors.Join(err, restore.close())
	}
	notify := make(chan bool, 16)
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(j.cfg.NodeID)
	conf.Logger = logger
	conf.HeartbeatTimeout, conf.ElectionTimeout, conf.LeaderLeaseTimeout = j.cfg.Heartbeat, j.cfg.Heartbeat, j.cfg.Heartbeat
	conf.MaxAppendEntries = 1024
	if !j.cfg.alone {
		conf.MaxAppendEntries = maxAppendRecords
	}
	conf.BatchApplyCh = true // group commit: what came while the disk synced goes in one write
	conf.TrailingLogs = uint64(j.cfg.TrailingRecords)
	conf.SnapshotThreshold, conf.SnapshotInterval = math.MaxUint64, 365*24*time.Hour // the caller asks for them
	conf.NoSnapshotRestoreOnStart = true                                             // EventRestore hands it over later
	conf.NotifyCh = notify
	conf.NoLegacyTelemetry = true

	// A broken log ends the goroutine that reads it (see store), so use a
	// separate one. NewRaft reads every record after the snapshot and panics if
	// one is missing.
	finished := make(chan error, 1)
	go func() {
		defer close(finished)
		err := recoverFault(func() error { return j.start(conf, snaps) })
		if err != nil {
			err = fmt.Errorf("%s: %w", j.store.path, err)
		}
		finished <- err
	}()
	if err, ok := <-finished; !ok {
		err = errors.Join(j.failure, restore.close())
		return err
	} else if err != nil {
		return errors.Join(err, restore.close())
	}
	if err := j.dir.finish(j.cfg.NodeID); err != nil {
		return errors.Join(err, restore.close(), j.raft.Shutdown().Error())
	}
	j.wg.Add(3)
	go j.submitProposals()
	go j.watchLeadership(notify)
	go j.maintenanceLoop()
	return nil
}

// start creates the cluster in a new directory, and runs raft.
func (j *Raft) start(conf *raft.Config, snaps *snapshots) (err error) {
	last, err := j.store.LastIndex()
	if err != nil {
		return err
	}
	// A cluster's first record is its configuration.
	used := last > 0 || j.applied > 0
	if !used && !j.dir.fresh && !j.dir.joining {
		return fmt.Errorf("%w: %s holds no records, and there is no snapshot", ErrCorrupt, j.store.path)
	}
	if !used && !j.dir.joining {
		// BootstrapCluster writes a term before that record, and refuses to run
		// again if it was killed in between.
		if err := j.store.SetUint64([]byte("CurrentTerm"), 0); err != nil {
			return err
		}
		var c raft.Configuration
		for _, p := range j.cfg.Peers {
			c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(p.ID), Address: raft.ServerAddress(p.Addr)})
		}
		if err := raft.BootstrapCluster(conf, j.store, j.store, snaps, j.wire, c); err != nil {
			return fmt.Errorf("create cluster: %w", err)
		}
	}
	var logs raft.LogStore = j.store
	if !j.cfg.alone {
		// Followers and replication read records back; a lone node never does.
		if logs, err = raft.NewLogCache(512, j.store); err != nil {
			return err
		}
	}
	j.raft, err = raft.NewRaft(conf, (*fsm)(j), logs, j.store, snaps, j.wire)
	if err != nil {
		return err
	}
	j.store.raft.Store(j.raft)
	if n := len(j.raft.GetConfiguration().Configuration().Servers); j.cfg.alone && n > 1 {
		err = fmt.Errorf("this node is one of %d; start it with its cluster's settings, or restore a backup of it in a new directory", n)
		return errors.Join(err, j.raft.Shutdown().Error())
	}
	return nil
}

// Propose implements Journal.
func (j *Raft) Propose(data []byte) error {
	if len(data) > MaxRecord {
		return fmt.Errorf("%w: %d bytes, at most %d", ErrTooLarge, len(data), MaxRecord)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case j.closed:
		return ErrClosed
	case j.failure != nil:
		return j.failure
	case j.owner == 0 || !j.leading || j.lead.index != j.owner:
		return ErrNotLeader // perhaps EventFollowing is still queued
	}
	j.proposed++
	j.proposals = append(j.proposals, raft.Log{Data: data, Extensions: encodeExt(extRecord, j.owner)})
	j.wake.Broadcast()
	return nil
}

// submitProposals hands proposals to raft, whose own queue blocks while the disk syncs.
func (j *Raft) submitProposals() {
	defer j.wg.Done()
	var batch []raft.Log
	for {
		j.mu.Lock()
		for !j.closed && (len(j.proposals) == 0 || (j.snap != nil && !j.snap.fixed)) {
			j.wake.Wait()
		}
		if j.closed {
			j.mu.Unlock()
			return
		}
		batch, j.proposals = j.proposals, batch[:0]
		j.mu.Unlock()
		for i := range batch {
			// The future is not awaited: the FSM sees the commit, and watchLeadership
			// sees a loss of leadership. raft must never refuse a single record
			// within an epoch, which would leave a gap in the proposals. It refuses
			// records during a transfer, but TransferLeadership ends the epoch first.
			// It also refuses some at random while it shuts down; that begins after
			// done is closed, so nothing is submitted after the first refusal.
			select {
			case <-j.done:
				return
			default:
			}
			j.raft.ApplyLog(batch[i], 0)
			batch[i] = raft.Log{}
		}
	}
}

// watchLeadership follows raft's leadership. After winning an election this
// node writes a claim, which marks where its own records begin. So EventLeading
// comes from the FSM, in order with the records, and not from here.
func (j *Raft) watchLeadership(notify <-chan bool) {
	defer j.wg.Done()
	for {
		select {
		case won := <-notify:
			if !won {
				j.follow()
				continue
			}
			j.raiseFormatBeforeLeading()
			nonce := newNonce()
			j.mu.Lock()
			j.claim = nonce
			j.mu.Unlock()
			j.raft.ApplyLog(raft.Log{Extensions: encodeExt(extClaim, nonce)}, 0)
		case <-j.done:
			return
		}
	}
}

// retryLeadership starts a new epoch in the same term, after a transfer that failed.
func (j *Raft) retryLeadership() {
	nonce := newNonce()
	j.mu.Lock()
	ok := j.raft.State() == raft.Leader && !j.leading && j.claim == 0 && j.failure == nil && !j.closed
	if ok {
		j.claim = nonce
	}
	j.mu.Unlock()
	for ok {
		err := j.raft.ApplyLog(raft.Log{Extensions: encodeExt(extClaim, nonce)}, 0).Error()
		if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			return // or the leadership is lost, and watchLeadership sees it
		}
		// raft completes a transfer's future just before it accepts records again,
		// and does not signal when it does.
		runtime.Gosched()
	}
}

// stepDown ends this node's epoch and queues EventFollowing.
func (j *Raft) follow() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.claim = 0
	j.proposals = nil
	if j.leading && j.failure == nil && !j.closed {
		j.leading = false
		j.queue.Push(Event{Kind: EventFollowing, Term: j.lead.term})
	}
}

// fail stops the journal and queues EventFailed as its last event.
func (j *Raft) fail(err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.failure != nil || j.closed {
		return
	}
	j.failure = fmt.Errorf("%w: %w", ErrFailed, err)
	j.leading, j.claim, j.proposals = false, 0, nil
	j.queue.Push(Event{Kind: EventFailed, Err: j.failure})
}

// Next implements Journal.
func (j *Raft) Next() (Event, bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.closed {
		return Event{}, false
	}
	ev, ok := j.queue.Pop()
	if !ok {
		return ev, false
	}
	switch ev.Kind {
	case EventCommitted:
		if ev.Own {
			j.proposed -= len(ev.Records)
		}
	case EventLeading:
		j.owner, j.proposed = ev.Index, 0
	case EventFollowing, EventFailed:
		j.owner, j.proposed = 0, 0
	}
	return ev, true
}

// Ready implements Journal.
func (j *Raft) Ready() <-chan struct{} { return j.queue.Ready }

// Stats implements Journal.
func (j *Raft) Stats() Stats {
	addr, id := j.raft.LeaderWithID()
	s := Stats{
		NodeID: j.cfg.NodeID, LeaderID: string(id), LeaderAddr: string(addr),
		Term: j.raft.CurrentTerm(), Syncs: j.store.syncs.Load(),
	}
	if fi, err := os.Stat(filepath.Join(j.cfg.Dir, logFile)); err == nil {
		s.LogBytes = fi.Size()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	s.Leading, s.Proposed = j.leading && j.owner != 0, j.proposed
	s.DeliveredIndex, s.SnapshotIndex = j.queue.Delivered, j.snapIndex
	s.RecordsSinceSnapshot, s.BytesSinceSnapshot = j.queue.Records-j.queue.RecordsAtSnapshot, j.queue.Bytes-j.queue.BytesAtSnapshot
	s.Format, s.FreeBytes, s.KeptBytes, s.LowSpace, s.Stalled = j.format, j.free, j.kept, j.lowSpace != nil, j.store.stalled.Load()
	return s
}

// Close implements Journal.
func (j *Raft) Close() error {
	j.closeOnce.Do(func() {
		j.mu.Lock()
		j.closed, j.leading, j.owner = true, false, 0
		var readers []io.Closer
		for _, ev := range j.queue.events {
			if ev.Snapshot != nil {
				readers = append(readers, ev.Snapshot)
			}
		}
		j.queue.Clear()
		j.wake.Broadcast()
		j.mu.Unlock()
		close(j.done)
		for _, r := range readers {
			_ = r.Close() // opened for reading only
		}
		err := j.raft.Shutdown().Error()
		close(j.halted)
		j.wg.Wait()
		err = errors.Join(err, j.wire.Close())
		if err = errors.Join(err, j.store.Close(), j.dir.release()); err != nil {
			j.closeErr = fmt.Errorf("close journal: %w", err)
		}
	})
	return j.closeErr
}
