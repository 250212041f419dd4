// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/eventlog"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/sys/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

var (
	// ErrNotLeader: this node does not lead (any more). What was asked for may
	// or may not have happened.
	ErrNotLeader = errors.New("the coordinator is not the leader")
	// ErrStopped: the engine is not running.
	ErrStopped = errors.New("the coordinator is stopping")
)

// ErrFull is wrapped by the refusal of new work while the disk is nearly full. Its
// text names the directory, what is free and what is needed.
var ErrFull = journal.ErrFull

// maxInFlight is how many batches may be proposed and not yet committed. One would leave the disk
// idle while the next batch is encoded; more would only make batches smaller.
const maxInFlight = 2

// maxBatchEntries and maxBatchBytes bound a batch; the journal refuses records
// above journal.MaxRecord.
const (
	maxBatchEntries = 4096
	maxBatchBytes   = 8 << 20
	// maxEntryBytes is the largest command. With a batch that is full but for
	// one byte it must still fit a record: a record that the journal refuses
	// ends the engine, and a client must not be able to cause that.
	maxEntryBytes = journal.MaxRecord - 2*maxBatchBytes
)

// Options of a Core. The zero value means the defaults.
type Options struct {
	Scheduler scheduler.Options
	// WorkerLease is how long a worker may be silent before it is declared lost and its tasks run
	// elsewhere. Shorter moves work sooner; shorter than a pause of a loaded machine runs tasks
	// twice. Default: DefaultWorkerLease.
	WorkerLease time.Duration
	// ReconnectGrace is how long a worker whose session has ended without a
	// good-bye may take to connect again. Default: DefaultReconnectGrace, and not
	// more than WorkerLease.
	ReconnectGrace time.Duration
	// ProbeGrace is how long a worker may take to answer a probe. Default: a
	// third of WorkerLease.
	ProbeGrace time.Duration
	// ReturnGrace is how long workers are waited for after the coordinator itself
	// was away: a restart, a new leader, a stopped process or machine. Default:
	// DefaultReturnGrace, and not less than WorkerLease.
	ReturnGrace time.Duration
	// AmongHosts: the coordinator runs on one of its SSH hosts, so their silence is not put down to a laptop without a network.
	AmongHosts bool
	// ConfirmReads reports whether another node may have become the leader unnoticed, as after a
	// pause of this process. Then a read is answered only when a majority has committed a batch
	// proposed after it. Nil: never, as with one coordinator.
	ConfirmReads func() bool
	// Boot is a clock that is never set and keeps running while the machine is suspended. It
	// measures all timeouts, and nothing else. Wall clocks are set, and Go's monotonic clock stops
	// during a suspend, after which a worker that has been away for an hour would look as if it had
	// just disconnected. It must be positive. Default: the machine's.
	Boot func() time.Duration
	// KeepAge and KeepJobs bound how long, and how many, jobs are kept after
	// they have ended. Default: 30 days, 10,000 jobs, or more for recent ones of the
	// AWS Batch endpoint: see isAwaitingPoll. Negative: no bound.
	KeepAge  time.Duration
	KeepJobs int
	// keepAWSJobs takes the place of KeepJobs for those; 0 if KeepJobs was given.
	keepAWSJobs int
	// KeepExperiments is for the coordinator of a folder. Jobs that were started by hand and have a metric or outputs
	// then go last above KeepJobs, and age by time only if KeepAge was given.
	KeepExperiments bool
	// experimentsStay: KeepExperiments is set, and KeepAge was not given.
	experimentsStay bool
	// CountUsage has the leader write the entries without which the state keeps no daily totals.
	CountUsage bool
	// KeepNodes is how long a node is listed after it was lost or has left.
	// Default: 7 days. Negative: for ever.
	KeepNodes time.Duration
	// SnapshotRecords and SnapshotBytes bound how much of the journal a restart has to replay;
	// beyond them a snapshot is taken. Default: 8192 records, 64 MiB. If the last snapshot is n
	// times SnapshotBytes, both are multiplied by n. Otherwise a state of a gigabyte would be
	// rewritten for every 64 MiB of entries. SnapshotRecords grows with the number of jobs as well,
	// see jobsPerInterval.
	SnapshotRecords, SnapshotBytes uint64
	// Events gets the events of jobs and tasks when they are durable. It outlives a Core that loses
	// leadership. Default: a log of its own.
	Events *eventlog.Log
}

func (o Options) withDefaults() Options {
	setDefault(&o.WorkerLease, DefaultWorkerLease)
	setDefault(&o.ReconnectGrace, min(DefaultReconnectGrace, o.WorkerLease))
	setDefault(&o.ProbeGrace, o.WorkerLease/probeShare)
	setDefault(&o.ReturnGrace, max(DefaultReturnGrace, o.WorkerLease))
	if o.Boot == nil {
		o.Boot = func() time.Duration { return time.Duration(clock.Now()) }
	}
	if o.KeepAge == 0 {
		o.KeepAge = 30 * 24 * time.Hour
		o.experimentsStay = o.KeepExperiments
	}
	if o.KeepJobs == 0 {
		o.KeepJobs, o.keepAWSJobs = 10_000, 100_000
	}
	setDefault(&o.KeepNodes, 7*24*time.Hour)
	setDefault(&o.SnapshotRecords, 8192)
	setDefault(&o.SnapshotBytes, defaultSnapshotBytes())
	return o
}

// linkedSnapshotBytes is set by the linker in tests that need snapshots of a real process.
var linkedSnapshotBytes string

func defaultSnapshotBytes() uint64 {
	if n, err := strconv.ParseUint(linkedSnapshotBytes, 10, 64); err == nil {
		return n
	}
	return 64 << 20
}

func setDefault[T comparable](v *T, d T) {
	var zero T
	if *v == zero {
		*v = d
	}
}

func (o Options) ageLimit() AgeLimit {
	return AgeLimit{age: o.KeepAge, sparesExperiments: o.experimentsStay}
}

// EarliestLoss is the shortest silence after which a worker can be declared lost; every way to lose
// one begins with silence. Workers receive this value, and start no task that long after they last
// knew for certain that they were heard.
func (o Options) EarliestLoss() time.Duration {
	o = o.withDefaults()
	return min(o.WorkerLease, o.ReconnectGrace, o.ProbeGrace)
}

// Reply receives the outcome of a command. It is called once, in the order of commitment, and must
// not block.
type Reply func(state.Result, error)

// Release receives the effects of a batch that is durable. The state may be read during the call
// only; it may be ahead of the effects, so only what never changes, such as a job's spec, may leave
// with them. It must not block and must not keep the slice.
type Release func(*state.State, []state.Effect)

// Core is the engine without goroutines. Not safe for concurrent use.
type Core struct {
	opts    Options
	journal journal.Journal
	sched   *scheduler.Scheduler
	state   *state.State
	release Release

	leading bool
	// speculative: leadership has ended, and the state may hold what was never committed. It must
	// not be used any more.
	speculative bool
	// clusterID is proposed by the first leader of a new cluster.
	clusterID string
	trials    trialJudges

	open      batch   // being filled
	inFlight  []batch // proposed, oldest first
	liveness  livenessTracker
	drains    drainTimers
	holds     holdTimers
	blocks    blockTimers
	snapshots snapshotter
	polled    polledJobs
	lag       reportLag
	// events are those of the batches in flight and of the open one, in order.
	events []state.Event

	// batches and bytes that were proposed.
	batches, bytes atomic.Uint64
	// multiNodeSearchesGivenUp is the scheduler's count, for other goroutines.
	multiNodeSearchesGivenUp atomic.Uint64

	boot func() time.Duration
	// By the Boot clock.
	lastFull, lastTick, purgeAt time.Duration
	// planAt is when the scheduler wants to plan again, by the same clock; 0: only after a change.
	planAt time.Duration

	ageing ageingPacer
	// changedSincePlan: an entry was applied since the last plan began.
	changedSincePlan bool
	// confirmedAt is when the last durable batch was proposed: a majority has followed this node since.
	confirmedAt time.Duration
}

// batch is what becomes durable together.
type batch struct {
	entries []*journalv1.Entry
	bytes   int
	format  uint32 // of the newest entry
	effects []state.Effect
	events  int // how many of Core.events are its own
	// replies are called after the effects are released, reads among them.
	replies []func(error)
	// copies are of the polled jobs that it changes.
	copies []jobCopy
	// By the Boot clock. firstReportAt is when its oldest report arrived; 0: it has none.
	proposedAt, firstReportAt time.Duration
}

// NewCore returns a Core with an empty state, ready for the first event of the journal.
func NewCore(j journal.Journal, clusterID string, o Options, release Release) *Core {
	o = o.withDefaults()
	if o.Events == nil {
		o.Events = eventlog.New(eventlog.DefaultCapacity)
	}
	c := &Core{opts: o, journal: j, sched: scheduler.New(o.Scheduler), state: state.New(), release: release, clusterID: clusterID, boot: o.Boot}
	c.liveness = livenessTracker{opts: &c.opts, boot: o.Boot, workers: map[string]liveness{}}
	c.drains = drainTimers{}
	c.holds = holdTimers{boot: o.Boot, avoid: c.sched.Avoid, byJob: map[uint64]multiNodeHold{}, misses: map[uint32]missedStarts{}}
	c.snapshots = snapshotter{opts: &c.opts, boot: o.Boot}
	c.polled.opts, c.polled.byID = &c.opts, map[uint64]*polledJob{}
	return c
}

// State is the speculative state, for reading.
func (c *Core) State() *state.State { return c.state }

// Leading reports whether this node leads.
func (c *Core) Leading() bool { return c.leading }

// Options with the defaults filled in.
func (c *Core) Options() Options { return c.opts }

// HandleJournalEvent handles the next event of the journal. An error is final.
func (c *Core) HandleJournalEvent(now time.Time, e journal.Event) error {
	switch e.Kind {
	case journal.EventRestore:
		count := byteCounter{Reader: e.Snapshot}
		s, err := state.Read(&count)
		if cerr := e.Snapshot.Close(); err == nil {
			err = cerr
		}
		c.snapshots.lastSize.Store(count.n)
		if err != nil {
			return fmt.Errorf("restore the snapshot at %d: %w", e.Index, err)
		}
		c.state = s
		c.opts.Events.Restored(e.Index, s.Now())
	case journal.EventCommitted:
		if e.Own {
			for _, r := range e.Records {
				c.releaseBatch(r.Index)
			}
			return nil
		}
		for _, r := range e.Records {
			if err := c.replay(r); err != nil {
				return err
			}
		}
	case journal.EventLeading:
		c.startLeading(now)
	case journal.EventFollowing:
		c.failPending(ErrNotLeader)
		return ErrNotLeader
	case journal.EventFailed:
		c.failPending(e.Err)
		return e.Err
	}
	return nil
}

func (c *Core) replay(r journal.Record) error {
	var b journalv1.Batch
	if err := proto.Unmarshal(r.Data, &b); err != nil {
		return fmt.Errorf("journal record %d: %w", r.Index, err)
	}
	if v := b.GetVersion(); v < state.MinStamp || v > state.MaxFormat() {
		return fmt.Errorf("journal record %d is of format %d, this program reads %d to %d: start the version that wrote it",
			r.Index, v, state.MinStamp, state.MaxFormat())
	}
	for n, e := range b.GetEntries() {
		if err := c.state.Replay(e, b.GetVersion()); err != nil {
			return fmt.Errorf("journal record %d, entry %d: %w", r.Index, n, err)
		}
		c.events = append(c.events, c.state.Events()...)
	}
	c.publishEvents(r.Index, len(c.events))
	return nil
}

// maxIdleEvents bounds the buffer that is kept after a batch with very many events.
const maxIdleEvents = 1 << 16

// publishEvents moves the first n events, which are those of a durable record, to the log.
func (c *Core) publishEvents(record uint64, n int) {
	c.opts.Events.Append(record, c.events[:n])
	if c.events = c.events[:copy(c.events, c.events[n:])]; cap(c.events) > maxIdleEvents {
		c.events = append([]state.Event(nil), c.events...)
	}
}

// startLeading makes the core accept commands.
func (c *Core) startLeading(now time.Time) {
	c.leading = true
	c.lastTick = c.boot()
	c.liveness.expectWorkers(c.state)
	c.blocks = blockTimers{}
	c.trials = trialJudges{}
	if c.state.ClusterID() == "" {
		c.Do(now, &journalv1.Entry{Op: &journalv1.Entry_Init{Init: &journalv1.Init{ClusterId: c.clusterID}}}, nil)
	}
	c.purgeAt, c.lastFull = c.boot(), 0
}

// Accepts reports whether Do and Read may be called now. While it is false, because a snapshot is
// about to begin or the open batch is full, the caller keeps feeding journal events.
func (c *Core) Accepts() bool {
	return c.leading && !c.snapshots.wanted && len(c.open.entries) < maxBatchEntries && c.open.bytes < maxBatchBytes
}

// Do applies a command. A refused one is answered at once and leaves no trace;
// else reply is called when it is durable.
func (c *Core) Do(now time.Time, e *journalv1.Entry, reply Reply) { c.DoWith(now, e, Views{}, reply) }

// Views are reads of the state that go with a command, and so need no wait for the disk of their own.
// Either may be nil.
type Views struct {
	// Before sees the state right before the command, and may refuse it or complete its entry, which has
	// its time by then.
	Before func(*state.State) error
	// After sees the state right after a command that was not refused. What it sees is durable when
	// the command is answered without an error.
	After func(*state.State, state.Result)
}

// DoWith is Do with views.
func (c *Core) DoWith(now time.Time, e *journalv1.Entry, v Views, reply Reply) {
	if !c.leading {
		if reply != nil {
			reply(state.Result{}, ErrNotLeader)
		}
		return
	}
	c.markUsageIfDue(now)
	if r := e.GetWorkerReport(); r != nil {
		spoiled := c.trials.takeVerdicts(c.state, r.GetReport())
		if len(spoiled) > 0 && mayWrite(c.journal, state.FormatSpoiledAttempts) == nil { // a refused report would come again for ever
			r.Spoiled = spoiled
		}
	}
	size := entrySize(e)
	r, err := state.Result{}, checkEntrySize(size)
	if err == nil && addsWork(e) {
		err = c.checkSpace()
	}
	if err == nil && v.Before != nil {
		e.TimeMs = c.entryTime(now)
		err = v.Before(c.state)
		size = entrySize(e)
	}
	if err == nil {
		r, err = c.apply(now, e, size)
	}
	if err == nil && v.After != nil {
		v.After(c.state, r)
	}
	switch {
	case reply == nil:
	case err != nil:
		reply(r, err)
	default:
		c.whenDurable(func(err error) {
			if err != nil {
				r = state.Result{}
			}
			reply(r, err)
		})
	}
}

// markUsageIfDue comes before the other entries of a moment, which would hide an outage from the daily totals.
func (c *Core) markUsageIfDue(now time.Time) {
	if c.opts.CountUsage && c.state.LiveJobs() > 0 && c.state.Usage().IsMarkDue(now.UnixMilli()) {
		mark := &journalv1.Entry{Op: &journalv1.Entry_UsageMark{UsageMark: &journalv1.UsageMark{}}}
		_, _ = c.apply(now, mark, entrySize(mark)) // refused until all coordinators read it
	}
}

// noteReportWait says that a report has waited so long to be applied.
func (c *Core) noteReportWait(wait time.Duration) {
	if c.open.firstReportAt == 0 && len(c.open.entries) > 0 { // they come in order
		c.open.firstReportAt = c.boot() - max(wait, 0)
	}
}

// whenDurable calls f when everything that has been applied is durable.
func (c *Core) whenDurable(f func(error)) {
	switch {
	case len(c.open.entries) > 0 || len(c.open.replies) > 0:
		c.open.replies = append(c.open.replies, f)
	case len(c.inFlight) > 0:
		last := &c.inFlight[len(c.inFlight)-1]
		last.replies = append(last.replies, f)
	default:
		f(nil)
	}
}

// apply changes the state, and adds the entry to the open batch. size is its entrySize, which takes long for a report.
func (c *Core) apply(now time.Time, e *journalv1.Entry, size int) (state.Result, error) {
	e.TimeMs = c.entryTime(now)
	size, err := c.foldInputs(e, size)
	if err != nil {
		return state.Result{}, err
	}
	format := state.FormatOf(e)
	if err := mayWrite(c.journal, format); err != nil {
		return state.Result{}, err
	}
	r, effects, err := c.state.Apply(e)
	if err != nil || r.Existed {
		return r, err
	}
	c.changedSincePlan = true
	c.open.entries = append(c.open.entries, e)
	c.open.bytes += size
	c.open.format = max(c.open.format, format)
	c.open.effects = append(c.open.effects, effects...)
	c.events = append(c.events, c.state.Events()...)
	c.open.events += len(c.state.Events())
	c.liveness.noteEntry(e)
	if state.OutdatesCopies(e) {
		c.polled.dropAll()
	}
	c.polled.noteChanges(c.state.ChangedJobs())
	return r, nil
}

// foldInputs puts trees in place of the inputs of an entry's jobs. It returns the entry's
// size in bytes, which was size.
func (c *Core) foldInputs(e *journalv1.Entry, size int) (int, error) {
	if !state.HasLongInputLists(e) {
		return size, nil
	}
	c.state.FoldInputs(e)
	size = proto.Size(e)
	return size, checkEntrySize(size)
}

// entryTime is the time of the next entry, in Unix milliseconds. It never goes back.
func (c *Core) entryTime(now time.Time) int64 { return max(now.UnixMilli(), c.state.Now()) }

// addsWork reports whether the entry is refused while the disk is nearly full. All others concern
// existing work, and free space in the end.
func addsWork(e *journalv1.Entry) bool {
	return e.GetSubmit() != nil || e.GetRerun() != nil || e.GetDefinitionRegister() != nil || e.GetSchedulePut() != nil
}

func (c *Core) checkSpace() error {
	if j, ok := c.journal.(interface{ CheckSpace() error }); ok {
		return j.CheckSpace()
	}
	return nil
}

func checkEntrySize(n int) error {
	if n > maxEntryBytes {
		return fmt.Errorf("%w: the command has %d bytes, at most %d are allowed", state.ErrInvalid, n, maxEntryBytes)
	}
	return nil
}

// entrySize returns the size of the entries that can be large, and an estimate for the rest.
func entrySize(e *journalv1.Entry) int {
	if state.HasLongInputLists(e) {
		return 64 // foldInputs measures it
	}
	switch op := e.GetOp().(type) {
	case *journalv1.Entry_Submit, *journalv1.Entry_WorkerReport, *journalv1.Entry_WorkerHello, *journalv1.Entry_OutboxChange, *journalv1.Entry_LimitReserve:
		return proto.Size(e)
	case *journalv1.Entry_GangGrant:
		return 64 + 128*len(op.GangGrant.GetMembers())
	case *journalv1.Entry_Grant:
		return 64 + 8*len(op.Grant.GetRuns())
	default:
		return 64
	}
}

// Read lets f read the state, and calls done when all that f can have seen is
// durable.
func (c *Core) Read(f func(*state.State), done func(error)) {
	if !c.leading {
		done(ErrNotLeader)
		return
	}
	f(c.state)
	if c.opts.ConfirmReads != nil && c.opts.ConfirmReads() {
		// A batch that is in flight already is no proof: its votes may have been waiting in our
		// sockets since before another leader was elected.
		c.open.replies = append(c.open.replies, done)
		return
	}
	c.whenDurable(done)
}

// briefJobs returns jobs for a read, nil for those that do not exist, and has them copied if they are polled.
func (c *Core) briefJobs(ids []uint64) []*state.BriefJob {
	jobs := make([]*state.BriefJob, len(ids))
	for n, id := range ids {
		jobs[n] = c.state.Brief(id)
	}
	c.polled.noteView(jobs)
	switch {
	case len(c.open.entries) > 0: // propose copies them
	case len(c.inFlight) > 0:
		last := &c.inFlight[len(c.inFlight)-1]
		last.copies = append(last.copies, c.polled.copyOutdated(c.state)...)
	default:
		c.polled.publish(c.polled.copyOutdated(c.state))
	}
	return jobs
}

// ReadLocal lets f read what this node has applied, whether it leads or not, and calls done
// when all that f can have seen is durable: at once on a node that does not lead, which
// applies only durable entries.
func (c *Core) ReadLocal(f func(*state.State), done func(error)) {
	if c.leading {
		c.Read(f, done)
		return
	}
	if c.speculative {
		done(ErrNotLeader)
		return
	}
	f(c.state)
	done(nil)
}

// fullPlanInterval is how often the scheduler looks at every worker, and at least how
// often Tick should be called.
const fullPlanInterval = scheduler.FullPlanInterval

// proposeFunc applies an entry that a timer has produced and adds it to the open batch. An error
// is the state's refusal.
type proposeFunc func(*journalv1.Entry) error

// Tick proposes the entries for all timeouts that have expired. Call it at least every
// fullPlanInterval.
func (c *Core) Tick(now time.Time) {
	if !c.leading || c.snapshots.wanted {
		return
	}
	at := c.boot()
	if gap := at - c.lastTick; gap >= 2*fullPlanInterval { // this process did not run
		c.liveness.discountPause(gap, at)
		c.holds.discountPause(gap, at)
	}
	c.lastTick = at
	c.markUsageIfDue(now)

	propose := func(e *journalv1.Entry) error {
		_, err := c.apply(now, e, entrySize(e))
		return err
	}
	c.liveness.declareLost(c.state, propose, at, now)
	c.drains.tick(c.state, propose, at)
	c.holds.tick(c.state, propose)
	if at >= c.purgeAt {
		c.purgeAt = at + time.Second
		c.ageing.purgeIfDue(c.state, propose, &c.opts, now.Add(ageingLead), at)
		purgeOldDefinitions(c.state, propose, &c.opts, now)
		forgetOldNodes(c.state, propose, &c.opts, now)
		c.blocks.tick(c.state, propose, at)
		beginDueJobs(c.state, propose, now)
		c.polled.dropUnread(at)
	}
}

// runScheduler plans, unless the last plan has decided nothing and no entry has come since.
func (c *Core) runScheduler(now time.Time) (planErr error) {
	at := c.boot()
	full := c.lastFull == 0 || at-c.lastFull >= fullPlanInterval
	isDue := full || (c.planAt > 0 && at >= c.planAt)
	if !isDue && !c.changedSincePlan && !c.sched.HasUnfinished() {
		return nil
	}
	c.markUsageIfDue(now)
	c.changedSincePlan = false
	if full {
		c.lastFull = at
		c.sched.EnablePrefetch()
	}
	c.sched.SetTime(now.UnixMilli())
	c.sched.SetLag(c.lag.average)
	c.sched.Plan(c.state, full, func(e *journalv1.Entry) {
		if _, err := c.apply(now, e, entrySize(e)); err != nil && planErr == nil {
			planErr = fmt.Errorf("the state refused a decision of the scheduler: %w", err)
		}
	})
	c.planAt = 0
	if wait := c.sched.NextPlanIn(); wait > 0 {
		c.planAt = at + wait
	}
	c.multiNodeSearchesGivenUp.Store(c.sched.MultiNodeSearchesGivenUp())
	return planErr
}

// Flush plans, and proposes the open batch if the disk is ready for it.
func (c *Core) Flush(now time.Time) error {
	if !c.leading {
		return c.snapshotFollower()
	}
	if len(c.inFlight) < maxInFlight {
		if !c.snapshots.wanted {
			if err := c.runScheduler(now); err != nil {
				return err
			}
		}
		if err := c.propose(); err != nil {
			return err
		}
	}
	if len(c.inFlight) == 0 { // a view would not wait for a majority either
		c.polled.leadsAt(c.boot())
	}
	wanted := c.snapshots.wanted
	if err := c.trySnapshot(); err != nil {
		return err
	}
	if wanted && !c.snapshots.wanted {
		// Nothing was planned while the batches drained for the snapshot, and the loop may not wake
		// before the next tick.
		return c.Flush(now)
	}
	return nil
}

func (c *Core) propose() error {
	if len(c.open.entries) == 0 && len(c.open.replies) == 0 {
		return nil
	}
	data, err := proto.Marshal(&journalv1.Batch{Version: max(c.open.format, state.BaseFormat), Entries: c.open.entries})
	if err != nil {
		return fmt.Errorf("encode a batch: %w", err)
	}
	c.open.proposedAt = c.boot()
	if err := c.journal.Propose(data); err != nil {
		if errors.Is(err, journal.ErrNotLeader) {
			err = ErrNotLeader // and EventFollowing waits in Next
		}
		c.failPending(err)
		// Not wrapped, like the errors from Next: either may be first to see a full disk.
		return err
	}
	c.batches.Add(1)
	c.bytes.Add(uint64(len(data)))
	c.open.copies = c.polled.copyOutdated(c.state)
	c.polled.leadsAt(c.confirmedAt)
	c.inFlight = append(c.inFlight, c.open)
	c.open = batch{}
	return nil
}

// releaseBatch releases the events and effects of the oldest batch, which is durable now as that
// record, and answers its commands.
func (c *Core) releaseBatch(record uint64) {
	b := c.inFlight[0]
	c.inFlight, c.confirmedAt = c.inFlight[1:], b.proposedAt
	if b.firstReportAt > 0 {
		at := c.boot()
		c.lag.noteWait(at-b.firstReportAt, at)
	}
	c.polled.publish(b.copies)
	c.polled.leadsAt(c.confirmedAt)
	c.publishEvents(record, b.events)
	if len(b.effects) > 0 {
		c.release(c.state, b.effects)
	}
	for _, f := range b.replies {
		f(nil)
	}
	c.snapshots.wanted = c.snapshots.wanted || c.snapshots.due(c.journal, c.state)
}

// failPending fails all commands that are not durable yet; their outcome is not known. The
// callers see ErrNotLeader or ErrStopped, whatever the cause.
func (c *Core) failPending(err error) {
	if !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrStopped) {
		err = fmt.Errorf("%w: %w", ErrStopped, err)
	}
	c.leading, c.speculative = false, true
	c.polled.dropAll()
	waiting := append(c.inFlight, c.open)
	c.inFlight, c.open, c.events = nil, batch{}, nil
	for _, b := range waiting {
		for _, f := range b.replies {
			f(err)
		}
	}
}

// trySnapshot begins a snapshot if one is wanted and no batch is open or in flight.
func (c *Core) trySnapshot() error {
	if !c.snapshots.wanted || len(c.inFlight) > 0 || len(c.open.entries) > 0 {
		return nil
	}
	return c.snapshots.begin(c.journal, c.state)
}

// snapshotFollower writes a snapshot on a node that does not lead, whose log would grow
// without bound otherwise. No batch of its own is ever in flight, so it can begin at any
// time; the journal refuses while it has records that are not applied.
func (c *Core) snapshotFollower() error {
	if c.speculative || !c.snapshots.due(c.journal, c.state) {
		return nil
	}
	c.snapshots.wanted = true
	err := c.trySnapshot()
	c.snapshots.wanted = false
	return err
}

// Touch renews a worker's lease with the coordinator.
func (c *Core) Touch(node string, epoch uint64) { c.liveness.touch(node, epoch) }

// Suspect takes a hint that a worker may be dead, and reports whether to probe it now over the
// given session, which is attached. Any message from it in time clears the suspicion. A
// disconnected worker is not probed: its grace is running already. The session matters because a
// worker whose Hello is not durable yet has none, and would be declared lost for not answering a
// probe that it never got.
func (c *Core) Suspect(node string, epoch, session uint64) (probe bool) {
	return c.isCurrentSession(node, session) && c.liveness.suspect(node, epoch)
}

// Disconnected records that a session has ended without a sign-off. It ignores all but the worker's
// latest session.
func (c *Core) Disconnected(node string, epoch, session uint64) {
	if c.isCurrentSession(node, session) {
		c.liveness.disconnected(node, epoch)
	}
}

// isCurrentSession reports whether this node leads and the session is the worker's latest.
func (c *Core) isCurrentSession(node string, session uint64) bool {
	w := c.state.WorkerByNode(node)
	return c.leading && w != nil && w.Session == session
}

// MultiNodeReady records that all ranks of a lease could start now. That only keeps its worker from
// being blamed, and avoided, if the hold runs out.
func (c *Core) MultiNodeReady(lease uint64) {
	if c.leading {
		c.holds.noteReady(c.state, lease)
	}
}

// GettingImages takes, by worker, the ids of the container images that are on their way to it. For
// the next few seconds, the holds of multi-node jobs that wait for them do not run out.
func (c *Core) GettingImages(ids map[uint32][]string) {
	if c.leading {
		c.holds.noteImages(c.state, ids)
	}
}
