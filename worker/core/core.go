// SPDX-License-Identifier: Apache-2.0

package core

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// maxReportBytes bounds a report, and the part of one lease in it, well below gRPC's default
	// limit of 4 MiB for a message.
	maxReportBytes = 1 << 20
	// maxSpare is how many leaseNews are kept for reuse. Each separate job has one in its report.
	maxSpare = 256
)

// Config configures a Core. T is the driver's data for each lease. The functions may be nil, and must not
// call the Core.
type Config[T any] struct {
	// NewData returns the Data of a new lease.
	NewData func(*Lease[T]) T
	// Wake is called when a report is due earlier than ReportDue last said.
	Wake func()
}

// Core is the state of one worker process.
type Core[T any] struct {
	cfg Config[T]

	leases    []*Lease[T] // sorted by id
	ready     []*Lease[T] // leases with unstarted indexes that are not queued, in start order
	unstarted uint64      // number of unstarted indexes in all leases
	finished  uint64      // number of indexes with a result since New
	runs      []sharding.Run
	// slotQueues are by Grant.slot. None is empty.
	slotQueues map[uint64]*slotQueue[T]

	news     []*leaseNews // not in a report yet
	spare    []*leaseNews
	pace     pace
	lastSeq  uint64 // of the last report that was cut
	ackedSeq uint64
	pending  []*Report // unacknowledged, with consecutive numbers
	// uncutRecords and unackedRecords are the rough bytes of the record reports in news and in pending.
	uncutRecords, unackedRecords int

	hellos    uint64
	helloSent clock.Moment
	connected bool
	sentSeq   uint64 // of the last report that NextReport has returned in this session

	startDeadline   startDeadline
	supervisorLease supervisorLease
}

// New returns the state of a worker that holds no leases.
func New[T any](cfg Config[T]) *Core[T] {
	if cfg.Wake == nil {
		cfg.Wake = func() {}
	}
	return &Core[T]{cfg: cfg, pace: pace{interval: defaultInterval}, slotQueues: map[uint64]*slotQueue[T]{}}
}

// Lease returns the lease with that id; nil: the worker does not hold it.
func (c *Core[T]) Lease(id uint64) *Lease[T] {
	if i, ok := c.findLease(id); ok {
		return c.leases[i]
	}
	return nil
}

// Leases returns all leases, sorted by id. The slice belongs to the Core, and is valid until the next
// Grant, Revoke, Receive or Hello.
func (c *Core[T]) Leases() []*Lease[T] { return c.leases }

// Ready returns the leases with unstarted indexes, in start order, without those that are queued for a slot.
// The slice belongs to the Core, and changes when a lease gets its first such index, loses its last, or ends.
func (c *Core[T]) Ready() []*Lease[T] { return c.ready }

// Unstarted returns how many indexes are waiting to start, in all leases.
func (c *Core[T]) Unstarted() uint64 { return c.unstarted }

// Finished returns how many indexes have finished since New.
func (c *Core[T]) Finished() uint64 { return c.finished }

// Pending returns how many reports are unacknowledged.
func (c *Core[T]) Pending() int { return len(c.pending) }

// Acknowledged returns the number of the last acknowledged report; 0: none.
func (c *Core[T]) Acknowledged() uint64 { return c.ackedSeq }

// Connected reports whether there is a session: a Welcome has arrived, and no Disconnect since.
func (c *Core[T]) Connected() bool { return c.connected }

// TTL returns the lifetime of a lease, from the last Welcome; 0: there has been none.
func (c *Core[T]) TTL() time.Duration { return c.startDeadline.ttl }

// ReportInterval returns how long results are batched under load.
func (c *Core[T]) ReportInterval() time.Duration { return c.pace.interval }

// Restore takes over a report that an earlier process could not deliver. Call it before the first Hello.
// The report goes through DropStarted and gets a new number, since numbers belong to an epoch. Restore
// returns nil if nothing is left of it.
func (c *Core[T]) Restore(m *volleyv1.Report) (*Report, error) {
	DropStarted(m)
	if len(m.GetLeases()) == 0 && m.GetBills() == nil {
		return nil, nil
	}
	r := &Report{seq: c.lastSeq + 1, message: m}
	if err := r.readEnds(); err != nil {
		return nil, err
	}
	c.lastSeq, m.Seq = r.seq, r.seq
	for i := range r.ends {
		e := &r.ends[i]
		l := c.ensureLease(e.lease)
		l.held.Union(&e.finished)
		l.held.Union(&e.requeued)
	}
	c.Enqueue(r)
	return r, nil
}

// Adopt takes over a task that an earlier process started. Call it before the first Hello, which lists the
// task as running; if it has ended meanwhile, call Finish next. The driver first checks with Holds whether
// its result is in a restored report.
func (c *Core[T]) Adopt(lease uint64, t *Task, first, count uint64, attempt uint32) *Lease[T] {
	l := c.ensureLease(lease)
	l.held.AddRange(first, count)
	l.addTask(t, first, count, attempt)
	t.startReported = true
	return l
}

// AdoptRecords takes over a report about records that an earlier process wrote down and did not spool. Call
// it before the first Hello, and before Finish of its task.
func (c *Core[T]) AdoptRecords(lease uint64, r *volleyv1.RecordReport) {
	for _, part := range SplitRecords(r) {
		c.NoteRecords(c.ensureLease(lease), part)
	}
}

// Holds reports whether an index of a lease is waiting, running, or has an unacknowledged result.
func (c *Core[T]) Holds(lease, index uint64) bool {
	l := c.Lease(lease)
	return l != nil && l.Holds(index)
}

// Hello fills in what the worker holds, for a Hello that is sent at now or later. The driver must flush
// first, and have no report between Cut and Enqueue. Hello may add news.
func (c *Core[T]) Hello(h *volleyv1.Hello, now clock.Moment) {
	c.hellos++
	c.helloSent = now
	h.Interrupted = nil
	finished := make(map[uint64]*sharding.Set)
	finishedOf := func(lease uint64) *sharding.Set {
		if finished[lease] == nil {
			finished[lease] = sharding.NewSet()
		}
		return finished[lease]
	}
	for _, r := range c.pending {
		for i := range r.ends {
			e := &r.ends[i]
			finishedOf(e.lease).Union(&e.finished)
			// This Hello does not hold what was handed back, so the coordinator may grant it
			// again, under the same lease, before it acknowledges the repeated report.
			c.release(e.lease, &e.requeued)
			e.requeued.Reset()
			h.Interrupted = append(h.Interrupted, e.interrupted...)
		}
	}
	for _, n := range c.news { // since the flush
		_ = finishedOf(n.report.GetLeaseId()).AddPacked(n.report.GetFinished()) // addResult wrote them
		h.Interrupted = append(h.Interrupted, n.report.GetInterrupted()...)
	}
	c.holdForRecords(finishedOf, h.GetInterrupted())
	h.Number, h.LastSeq, h.Held = c.hellos, c.lastSeq, make([]*volleyv1.HeldLease, len(c.leases))
	for i, l := range c.leases {
		var unfinished, running sharding.Set
		for j := range l.queues {
			unfinished.Union(&l.queues[j].indexes)
		}
		for _, t := range l.tasks {
			unfinished.AddRange(t.First, t.Count)
			if t.startReported {
				running.AddRange(t.First, t.Count)
			}
		}
		h.Held[i] = &volleyv1.HeldLease{
			LeaseId: l.id, Unfinished: unfinished.AppendPacked(nil), Running: running.AppendPacked(nil), Finished: finishedOf(l.id).AppendPacked(nil),
		}
	}
}

// holdForRecords keeps the tasks that were interrupted, or died with an earlier process, while reports about
// their records are unacknowledged. A Hello without them would give them to others at once, and their records
// would be refused. So it lists them as finished, and a report after it says that they were preempted.
func (c *Core[T]) holdForRecords(finishedOf func(lease uint64) *sharding.Set, measured []*volleyv1.InterruptedAttempt) {
	hold := func(lease uint64, recorded *sharding.Set) {
		if recorded.Empty() {
			return
		}
		l, interrupted := c.ensureLease(lease), recorded.Clone()
		interrupted.Subtract(finishedOf(lease))
		for _, t := range l.tasks {
			interrupted.RemoveRange(t.First, t.Count)
		}
		for i := range l.queues {
			interrupted.Subtract(&l.queues[i].indexes)
		}
		l.held.Union(recorded)
		finishedOf(lease).Union(interrupted)
		for _, m := range measured {
			if m.GetLeaseId() == lease && interrupted.Contains(m.GetFirst()) {
				report := c.newsOf(l).report
				report.Interrupted = append(report.Interrupted, m)
			}
		}
		for run := range interrupted.Ranges() {
			c.newsOf(l).addPreempted(&Task{First: run.First, Count: run.Count}, 0, false)
			c.setUrgent()
		}
	}
	for _, r := range c.pending {
		for i := range r.ends {
			hold(r.ends[i].lease, &r.ends[i].recorded)
		}
	}
	for _, n := range slices.Clone(c.news) {
		var recorded sharding.Set
		addRecordTasks(&recorded, n.report)
		hold(n.report.GetLeaseId(), &recorded)
	}
}

// Receive applies the parts of a message that concern the session: Welcome, report interval, answer to a
// heartbeat, acknowledgement. The driver then applies its grants and then its revokes, in this order,
// because a grant may repeat indexes that were handed back in a report that the same message acknowledges.
// It must start no task in between, or after a Welcome it could start one that is revoked.
func (c *Core[T]) Receive(m *volleyv1.ConnectResponse, now clock.Moment) {
	if w := m.GetWelcome(); w != nil {
		c.connected, c.sentSeq = true, 0
		c.startDeadline.beginSession(c.helloSent, time.Duration(w.GetLeaseTtlMs())*time.Millisecond, time.Duration(w.GetEarliestLossMs())*time.Millisecond)
		for _, r := range c.pending {
			r.sent = false // all are sent again
		}
		c.cfg.Wake()
	}
	if every := m.GetReportEveryMs(); every > 0 {
		c.pace.interval = min(time.Duration(every)*time.Millisecond, maxInterval)
	}
	if m.GetHeartbeat() {
		c.startDeadline.heartbeatAnswered(now)
	}
	c.acknowledge(m.GetAckedSeq())
}

// Disconnect records the end of the session. The worker keeps its leases, and its tasks keep running.
func (c *Core[T]) Disconnect() { c.connected = false }

// acknowledge forgets the reports up to seq.
func (c *Core[T]) acknowledge(seq uint64) {
	for len(c.pending) > 0 && c.pending[0].seq <= seq {
		r := c.pending[0]
		c.pending[0], c.pending = nil, c.pending[1:]
		c.ackedSeq = r.seq
		c.unackedRecords -= r.recordBytes
		c.startDeadline.renew(r.firstSent)
		for i := range r.ends {
			c.release(r.ends[i].lease, &r.ends[i].finished)
			c.release(r.ends[i].lease, &r.ends[i].requeued)
		}
		if r.sent { // otherwise the driver may be reading the message
			for _, n := range r.news {
				c.recycle(n)
			}
		}
		c.cfg.Wake()
	}
}

// Grant adds the indexes of a grant to its lease, and returns the new ones. A driver that cannot run them
// hands them back. The lease is nil if the grant is malformed or empty.
func (c *Core[T]) Grant(g *volleyv1.Grant) (*Lease[T], *sharding.Set, error) {
	added, err := sharding.ParsePacked(g.GetRuns())
	switch {
	case err != nil:
		return nil, nil, fmt.Errorf("grant of lease %d: %w", g.GetLeaseId(), err)
	case g.GetLeaseId() == 0 || g.GetAttempt() == 0:
		return nil, nil, errors.New("a grant names no lease or no attempt")
	case added.Empty() && c.Lease(g.GetLeaseId()) == nil:
		return nil, added, nil
	}
	l := c.ensureLease(g.GetLeaseId())
	added.Subtract(&l.held)
	if g.GetSlot() != 0 && l.slotQueue == nil && !added.Empty() { // it is new, or had run out before this top-up
		c.queueForSlot(l, g.GetSlot())
	}
	l.held.Union(added)
	l.parallel = max(1, int(min(g.GetParallel(), 1<<30)))
	if l.priority != g.GetPriority() {
		c.removeReady(l)
		l.priority = g.GetPriority()
		if l.unstarted > 0 {
			c.insertReady(l)
		}
	}
	if !added.Empty() {
		l.queueOfGrant(g.GetAttempt()).Union(added)
		c.setUnstarted(l, l.unstarted+added.Len())
	}
	return l, added, nil
}

// queueForSlot puts a lease behind those that use the slot. If they have all ended, it has the slot at once.
func (c *Core[T]) queueForSlot(l *Lease[T], slot uint64) {
	q := c.slotQueues[slot]
	if q == nil {
		q = &slotQueue[T]{id: slot}
		c.slotQueues[slot] = q
		if first := c.Lease(slot); first != nil && first != l && first.isActive() && first.slotQueue == nil {
			q.add(first)
		}
	}
	q.add(l)
}

// leaveSlot takes a lease that has ended out of its slotQueue, and reports whether another lease got its slot.
func (c *Core[T]) leaveSlot(l *Lease[T]) (passedOn bool) {
	q := l.slotQueue
	if q == nil || l.isActive() && !l.dropped {
		return false
	}
	next := q.remove(l)
	if next != nil {
		c.insertReady(next)
	}
	if len(q.leases) == 0 {
		delete(c.slotQueues, q.id)
	}
	return next != nil
}

// Revoke hands back the unstarted indexes that r names or, with r.Drop, forgets the lease. The driver then
// stops the tasks that the result covers: with r.Kill as Killed, with r.Drop without their grace period,
// since other workers have them. It calls Finish for them as usual.
func (c *Core[T]) Revoke(r *volleyv1.Revoke) (Revocation[T], error) {
	v := Revocation[T]{Lease: c.Lease(r.GetLeaseId())}
	switch {
	case v.Lease == nil: // its last report is in flight, or it was never here
		return v, nil
	case r.GetDrop():
		c.dropLease(v.Lease)
		return v, nil
	case len(r.GetRuns()) > 0:
		var err error
		if v.indexes, err = sharding.ParsePacked(r.GetRuns()); err != nil {
			return Revocation[T]{}, fmt.Errorf("revoke of lease %d: %w", r.GetLeaseId(), err)
		}
	}
	c.HandBack(v.Lease, v.indexes)
	return v, nil
}

// HandBack reports the unstarted indexes of l that are in set (nil: all) as returned.
func (c *Core[T]) HandBack(l *Lease[T], set *sharding.Set) {
	var back sharding.Set
	for i := range l.queues {
		named := l.queues[i].indexes.Clone()
		if set != nil {
			named.Intersect(set)
		}
		l.queues[i].indexes.Subtract(named)
		back.Union(named)
	}
	if back.Empty() {
		return
	}
	c.setUnstarted(l, l.unstarted-back.Len())
	c.leaveSlot(l)
	rep := c.newsOf(l).report
	rep.Returned = back.AppendPacked(rep.Returned)
	c.setUrgent()
}

func (c *Core[T]) dropLease(l *Lease[T]) {
	c.setUnstarted(l, 0)
	l.dropped, l.news = true, nil
	c.leaveSlot(l)
	c.news = slices.DeleteFunc(c.news, func(n *leaseNews) bool { return n.report.GetLeaseId() == l.id })
	c.removeLease(l.id)
}

// MayStart reports whether a task may start now. If not, HeartbeatWanted may have become true: the answer
// to a heartbeat allows starts again.
func (c *Core[T]) MayStart(now clock.Moment) bool {
	if c.startDeadline.valid(now) {
		return true
	}
	if c.connected {
		c.startDeadline.askForHeartbeat()
	}
	return false
}

// HeartbeatWanted reports whether the driver should send a heartbeat now, in addition to the three per TTL.
func (c *Core[T]) HeartbeatWanted() bool { return c.startDeadline.heartbeatWanted }

// NoteHeartbeat is called before any heartbeat is sent.
func (c *Core[T]) NoteHeartbeat(now clock.Moment) { c.startDeadline.noteHeartbeat(now) }

// RenewSupervisor returns what to tell the supervisor. Call it after Renewal.Next, and when a session
// begins or ends. HeartbeatWanted may have become true.
func (c *Core[T]) RenewSupervisor(now clock.Moment) Renewal {
	return c.supervisorLease.renew(&c.startDeadline, c.connected, now)
}

// Start assigns to t the next index of the ready lease l, and up to most-1 that follow it. The driver has
// checked MayStart and l.HasFreeSlot.
func (c *Core[T]) Start(l *Lease[T], t *Task, most uint64) {
	q, first := l.nextQueue()
	count := uint64(1)
	if most > 1 {
		c.runs = q.indexes.AppendFront(c.runs[:0], most)
		count = c.runs[0].Count
	}
	q.indexes.RemoveRange(first, count)
	l.addTask(t, first, count, q.attempt)
	c.setUnstarted(l, l.unstarted-count)
}

// StartOverlapping is Start of one index in a slot in which a task of l runs already, so l needs no free slot. The tasks
// of a slot may finish in any order, all but the last with l.EndOverlap.
func (c *Core[T]) StartOverlapping(l *Lease[T], t *Task) {
	c.Start(l, t, 1)
	l.overlapping++
}

// NoteStarted adds to the next report that the process of t is running, unless that was reported before.
// Drivers call it right before they cut a report, so that short tasks are reported only by their results.
func (c *Core[T]) NoteStarted(l *Lease[T], t *Task) {
	if t.startReported || l.dropped {
		return
	}
	t.startReported = true
	rep := c.newsOf(l).report
	rep.Started = append(rep.Started, t.First, t.Count)
}

// NoteCheckpoint adds a checkpoint to the next report. It does nothing if the lease is no longer current:
// the next attempt has taken over.
func (c *Core[T]) NoteCheckpoint(lease uint64, checkpoint Checkpoint) {
	if l := c.Lease(lease); l != nil {
		if c.newsOf(l).bytes >= maxReportBytes {
			l.news = nil // full: start another
		}
		c.newsOf(l).addCheckpoint(checkpoint)
	}
}

// NoteRecords adds a part of SplitRecords to the next report, which keeps it. The task that it is about has
// not finished.
func (c *Core[T]) NoteRecords(l *Lease[T], r *volleyv1.RecordReport) {
	if l.dropped {
		return
	}
	n, size := c.newsOf(l), recordsSize(r)
	if n.bytes > 0 && n.bytes+size > maxReportBytes {
		l.news = nil // full: start another
		n = c.newsOf(l)
		c.setUrgent()
	}
	n.report.Records = append(n.report.Records, r)
	n.bytes += size
	c.uncutRecords += size
}

// NoteReads adds what has gone into the checkpoint or the records that were just noted. reads is as in Result.
func (c *Core[T]) NoteReads(lease uint64, reads *volleyv1.Reads) {
	l := c.Lease(lease)
	if l != nil && reads != nil {
		c.newsOf(l).addReads(reads, &l.reportedReads)
	}
}

// HasRoomForRecords reports whether tasks may go on reporting records. It becomes true again with a Cut, an
// acknowledgement, or Disconnect.
func (c *Core[T]) HasRoomForRecords() bool {
	return (c.uncutRecords < maxUncutRecords || len(c.news) == 0) && (c.unackedRecords < maxUnackedRecords || !c.connected)
}

// Requeue puts a task whose process never started back into its lease's queue.
func (c *Core[T]) Requeue(l *Lease[T], t *Task) {
	l.removeTask(t)
	if !l.dropped {
		l.queueOf(t.Attempt).AddRange(t.First, t.Count)
		c.setUnstarted(l, l.unstarted+t.Count)
	}
}

// Finish adds the end of a task to the next report, according to its StopCause. It returns whether all its
// indexes are reported as succeeded.
func (c *Core[T]) Finish(l *Lease[T], t *Task, r *Result) (succeeded bool) {
	l.removeTask(t)
	if l.dropped {
		return false
	}
	passedOn := c.leaveSlot(l)
	n := c.newsOf(l)
	if n.bytes >= maxReportBytes {
		l.news = nil // full: start another
		n = c.newsOf(l)
		c.setUrgent()
	}
	n.addHistory(r.History)
	n.addReads(r.Reads, &l.reportedReads)
	n.addStageTimes(r.StageTimes)
	n.addSharedFiles(r.SharedFiles)
	succeeded = r.Outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED
	switch cause := t.stopCause; {
	case r.Lost, (cause == Preempted || cause == Moved) && !succeeded:
		n.addPreempted(t, r.EndedAgo, cause == Moved && !r.Lost)
		n.addInterrupted(t, r)
		c.setUrgent()
		return false
	case cause == Returned:
		n.report.Returned = append(n.report.Returned, t.First, t.Count)
		c.setUrgent()
		return false
	case cause == Killed && (!succeeded || !r.EndedBeforeStop):
		killed := *r
		killed.Outcome, succeeded = volleyv1.Outcome_OUTCOME_KILLED, false
		if r.Outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED || r.Outcome == volleyv1.Outcome_OUTCOME_REFUSED {
			killed.ExitCode = NoExitCode // it had no process, and 0 would look like a success
		}
		n.addResult(t.First, t.Count, &killed, l.HasMetric)
	case cause == TimedOut && !succeeded:
		late := *r
		late.Outcome = volleyv1.Outcome_OUTCOME_TIMED_OUT
		n.addResult(t.First, t.Count, &late, l.HasMetric)
	case r.Outcome == volleyv1.Outcome_OUTCOME_POSTPONED:
		n.addPostponed(t, r, l.HasMetric)
		c.setUrgent()
		return false
	case len(r.Parts) > 0:
		for i := range r.Parts {
			p := &r.Parts[i]
			succeeded = succeeded && p.Result.Outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED
			n.addResult(p.First, p.Count, &p.Result, l.HasMetric)
		}
	default:
		n.addResult(t.First, t.Count, r, l.HasMetric)
	}
	c.finished += t.Count
	runsLow := c.unstarted < c.pace.lowWater && !l.isPatient()
	isDone := !l.isActive() && !passedOn
	if !succeeded || runsLow || isDone {
		c.setUrgent()
	}
	return succeeded
}

// ReportDue returns how long the driver should wait before it cuts a report; zero or less: not at all.
// started says that a process has started since the last report. A driver may cut earlier.
func (c *Core[T]) ReportDue(now time.Time, started bool) time.Duration {
	if len(c.news) == 0 && !started {
		c.pace.newsSince = time.Time{}
		return Never
	}
	return c.pace.due(now, c.connected, len(c.pending), len(c.news) == 0)
}

// NoteCut is called with each Cut by a driver that follows ReportDue. slots is the worker's number of slots.
func (c *Core[T]) NoteCut(now time.Time, slots int) { c.pace.noteCut(now, c.finished, slots) }

// Cut takes all news and divides it into reports. The driver seals each, writes it to its disk and
// enqueues it, in order and before the next Cut or Hello. It may call other methods meanwhile.
func (c *Core[T]) Cut() []*Report {
	news := c.news
	c.news, c.pace.urgent, c.uncutRecords = nil, false, 0
	var reports []*Report
	for len(news) > 0 {
		n, size := 0, 0
		for ; n < len(news) && (n == 0 || size+news[n].bytes <= maxReportBytes); n++ {
			size += news[n].bytes
			if l := c.Lease(news[n].report.GetLeaseId()); l != nil {
				l.news = nil
			}
		}
		c.lastSeq++
		reports = append(reports, &Report{seq: c.lastSeq, news: news[:n:n]})
		news = news[n:]
	}
	return reports
}

// CutWithBills is Cut with bills, which may be nil, in the first report.
func (c *Core[T]) CutWithBills(bills *volleyv1.BillReport) []*Report {
	reports := c.Cut()
	if bills == nil {
		return reports
	}
	if len(reports) == 0 {
		c.lastSeq++
		reports = []*Report{{seq: c.lastSeq}}
	}
	reports[0].bills = bills
	return reports
}

// Enqueue queues a sealed report for sending.
func (c *Core[T]) Enqueue(r *Report) {
	c.pending = append(c.pending, r)
	c.unackedRecords += r.recordBytes
}

// Flush is Cut, Seal and Enqueue, for a driver that need not release a lock between them.
func (c *Core[T]) Flush() []*Report {
	reports := c.Cut()
	for _, r := range reports {
		r.Seal()
		c.Enqueue(r)
	}
	return reports
}

// NextReport returns the next report that was not sent in this session, to be sent at now or later; nil:
// there is none, or no session.
func (c *Core[T]) NextReport(now clock.Moment) *Report {
	if !c.connected || len(c.pending) == 0 {
		return nil
	}
	first := c.pending[0].seq
	i := max(c.sentSeq+1, first) - first
	if i >= uint64(len(c.pending)) {
		return nil
	}
	r := c.pending[i]
	c.sentSeq = r.seq
	if r.firstSent == 0 {
		r.firstSent = now
	}
	return r
}

// NoteSent says that the driver is done with the message of r, whose memory may be reused once it
// is acknowledged.
func (c *Core[T]) NoteSent(r *Report) { r.sent = true }

func (c *Core[T]) findLease(id uint64) (int, bool) {
	i := sort.Search(len(c.leases), func(i int) bool { return c.leases[i].id >= id })
	return i, i < len(c.leases) && c.leases[i].id == id
}

func (c *Core[T]) ensureLease(id uint64) *Lease[T] {
	i, ok := c.findLease(id)
	if !ok {
		l := &Lease[T]{id: id}
		if c.cfg.NewData != nil {
			l.Data = c.cfg.NewData(l)
		}
		c.leases = slices.Insert(c.leases, i, l)
	}
	return c.leases[i]
}

func (c *Core[T]) removeLease(id uint64) {
	if i, ok := c.findLease(id); ok {
		c.leases = slices.Delete(c.leases, i, i+1)
	}
}

// release removes indexes from a lease, and forgets the lease if it is then empty.
func (c *Core[T]) release(id uint64, indexes *sharding.Set) {
	l := c.Lease(id)
	if l == nil {
		return
	}
	if l.held.Subtract(indexes); l.held.Empty() && len(l.tasks) == 0 {
		c.removeLease(id)
	}
}

// setUnstarted updates Core.ready and the counts after the queues of l have changed.
func (c *Core[T]) setUnstarted(l *Lease[T], n uint64) {
	was := l.unstarted
	l.unstarted = n
	c.unstarted += n - was
	switch {
	case was == 0 && n > 0:
		c.insertReady(l)
	case was > 0 && n == 0:
		c.removeReady(l)
		l.queues = l.queues[:0]
	}
}

func (c *Core[T]) insertReady(l *Lease[T]) {
	if l.queued {
		return
	}
	i, _ := slices.BinarySearchFunc(c.ready, l, compareStartOrder)
	c.ready = slices.Insert(c.ready, i, l)
}

func (c *Core[T]) removeReady(l *Lease[T]) {
	if i, ok := slices.BinarySearchFunc(c.ready, l, compareStartOrder); ok {
		c.ready = slices.Delete(c.ready, i, i+1)
	}
}

// newsOf returns the unreported news of l.
func (c *Core[T]) newsOf(l *Lease[T]) *leaseNews {
	if l.news != nil {
		return l.news
	}
	if n := len(c.spare); n > 0 {
		l.news, c.spare = c.spare[n-1], c.spare[:n-1]
	} else {
		l.news = &leaseNews{report: &volleyv1.LeaseReport{}}
	}
	l.news.report.LeaseId = l.id
	if c.news = append(c.news, l.news); len(c.news) == 1 {
		c.cfg.Wake()
	}
	return l.news
}

func (c *Core[T]) recycle(n *leaseNews) {
	if len(c.spare) < maxSpare && n.reusable() {
		n.reset()
		c.spare = append(c.spare, n)
	}
}

func (c *Core[T]) setUrgent() {
	if !c.pace.urgent {
		c.pace.urgent = true
		c.cfg.Wake()
	}
}
