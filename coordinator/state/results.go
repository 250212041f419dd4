// SPDX-License-Identifier: Apache-2.0

package state

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/filelist"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// resultRecorder records how attempts start and end, exactly once each, and decides whether a
// task runs again. Ends come from the reports of workers, or from the loss of a worker.
type resultRecorder struct {
	// lostLeaseJobs maps the leases that were lost with their worker to their jobs. Late results under
	// them are refused, and counted for the job.
	lostLeaseJobs map[uint64]uint64
	// outputsMoved is how many bytes of outputs and rows have moved to blobs since the last snapshot.
	outputsMoved uint64
	// spoiled is that of the report that is being recorded.
	spoiled []*journalv1.SpoiledAttempt

	step      *applyContext
	jobs      *jobTable
	workers   *workerTable
	leases    *leaseTable
	lifecycle *jobLifecycle
	launches  *LaunchTable
	usage     *UsageTable
}

// recordReport records the results, starts and checkpoints that a worker reports. Tasks that
// their lease does not hold any more are skipped: they were recorded before, or the
// lease was given to another worker.
func (rr *resultRecorder) recordReport(op *journalv1.WorkerReport) (Result, error) {
	w := rr.workers.byNodeID(op.GetNodeId())
	if w == nil || w.Epoch != op.GetEpoch() || w.Session != op.GetSession() {
		return Result{}, fmt.Errorf("report of %q, epoch %d: %w", op.GetNodeId(), op.GetEpoch(), ErrNotFound)
	}
	// All columns are checked before anything is changed.
	if err := CheckReport(op.GetReport()); err != nil {
		return Result{}, fmt.Errorf("report of %q: %w: %w", w.Name(), ErrInvalid, err)
	}
	// Of a report that was first sent before the Hello, only results count. The Hello
	// is newer on what the worker holds, and what it returned may have been granted
	// again since.
	repeated := op.GetReport().GetSeq() <= w.Hello.GetLastSeq()
	rr.usage.forgetOutage(w)
	recordBills(rr.jobs, rr.step, op.GetReport().GetBills())
	failSpoiledSuccesses(rr.lifecycle, op.GetSpoiled()) // first: the report may end their job
	rr.spoiled = op.GetSpoiled()
	for _, lr := range op.GetReport().GetLeases() {
		l := rr.leases.byID[lr.GetLeaseId()]
		if l == nil || l.Worker != w.Num {
			rr.refuseStale(w, lr)
			continue
		}
		j := rr.jobs.writable(l.Job)
		recordCheckpoints(j, l, lr, rr.step.now) // first: the end of an attempt needs its checkpoints
		recordReads(rr.jobs, j, lr)
		recordNodeFacts(rr.jobs, j, w, lr.GetReads().GetNodeFacts())
		applyRecordReports(j, l, lr, repeated, rr.step.now)
		recordHistories(rr.jobs, j, l, lr)
		recordStageTimes(j, l, lr)
		postponed := heldPostponed(lr, l)
		rr.usage.countResults(j, l, w, lr)
		rr.recordResults(j, l, w, lr)
		if !repeated {
			// Most reports have results only: skipping empty sets saves three
			// allocations for each.
			if len(lr.GetStarted()) > 0 {
				rr.recordStarted(j, l, w, lr.GetStarted())
			}
			if len(lr.GetPreempted()) > 0 {
				rr.recordPreempted(j, l, w, lr)
			}
			if len(lr.GetReturned()) > 0 {
				if set := heldRuns(lr.GetReturned(), l); !set.Empty() {
					set.Subtract(l.running)
					rr.returnUnstarted(j, l, set)
				}
			}
		}
		postponeReady(j, postponed, rr.step)
		rr.leases.changed(j, l)
		rr.lifecycle.jobChanged(j)
	}
	rr.spoiled = nil
	rr.step.emit(AckEffect{Worker: w.Num, Epoch: w.Epoch, Seq: op.GetReport().GetSeq()})
	return Result{Worker: w.Num}, nil
}

// refuseStale counts the results and checkpoints of a lease whose worker was declared lost.
func (rr *resultRecorder) refuseStale(w *Worker, lr *volleyv1.LeaseReport) {
	if j := rr.jobs.writable(rr.lostLeaseJobs[lr.GetLeaseId()]); j != nil {
		for r := range runsOf(lr.GetFinished()) {
			j.stale += r.Count
		}
		j.stale += uint64(len(lr.GetSavedNumber()))
		rr.step.faultinject.staleReport(j, w, lr)
	}
}

// applyRecordReports records what has become of the records of a map. It skips reports about tasks that the
// lease does not hold: another attempt may have been told already which records are left.
func applyRecordReports(j *Job, l *Lease, lr *volleyv1.LeaseReport, repeated bool, now int64) {
	if j.records == nil {
		return
	}
	for _, r := range lr.GetRecords() {
		if tasks, ok := j.records.tasksOf(r, j.Size); ok && l.remaining.ContainsRange(tasks.First, tasks.Count) {
			j.records.applyReport(r, repeated, reportTime{uint16(min(l.Attempt, math.MaxUint16)), now})
		}
	}
}

// recordResults records each reported result once. A task that the lease does not hold
// has a result already, or another lease: it is skipped.
func (rr *resultRecorder) recordResults(j *Job, l *Lease, w *Worker, lr *volleyv1.LeaseReport) {
	var e attemptEnd
	n := 0
	for r := range runsOf(lr.GetFinished()) {
		// Nearly always the lease holds the whole run, which is then removed at once.
		// Removing each index by itself took a seventh of the coordinator's time.
		whole := l.remaining.ContainsRange(r.First, r.Count)
		if whole {
			removeEnded(j, l, r)
		}
		plain := whole && r.Count > 1 && rr.isPlain(j, l, lr)
		for i := r.First; i < r.End(); i++ {
			readColumns(&e, lr, n)
			n++
			if !whole {
				if !l.remaining.Contains(i) {
					rr.step.faultinject.repeatedResult(j, l, w, i, &e)
					continue // recorded before: a repeated report
				}
				removeEnded(j, l, sharding.Run{First: i, Count: 1})
			}
			rr.finishAttempt(j, l, w, i, &e)
			if plain && !e.startRecorded { // else its events differ from those of tasks without a record
				more := recordPlainSuccesses(j, l, w, lr, &e, sharding.Run{First: i + 1, Count: r.End() - i - 1}, n)
				rr.step.events.extendEndingRun(more)
				i, n = i+more, n+int(more)
			}
		}
	}
}

// isPlain reports whether the results of a lease may take the fast way.
func (rr *resultRecorder) isPlain(j *Job, l *Lease, lr *volleyv1.LeaseReport) bool {
	return len(rr.spoiled) == 0 && hasOnlyPlainSuccesses(j, l, lr)
}

// removeEnded removes ended tasks from a lease, which must hold all of them.
func removeEnded(j *Job, l *Lease, r sharding.Run) {
	l.remaining.RemoveRange(r.First, r.Count)
	if !l.running.Empty() {
		before := l.running.Len()
		l.running.RemoveRange(r.First, r.Count)
		j.running -= before - l.running.Len()
	}
	if !l.returnRequested.Empty() {
		l.returnRequested.RemoveRange(r.First, r.Count)
	}
	j.leased -= r.Count
}

// finishAttempt records the end of an attempt of task i under lease l, whose
// remaining set has lost i already, and decides whether the task runs again.
func (rr *resultRecorder) finishAttempt(j *Job, l *Lease, w *Worker, i uint64, e *attemptEnd) {
	applySpoiling(rr.spoiled, j, l, i, e)
	if j.multiNode != nil {
		rr.finishRank(j, l, w, i, e)
		return
	}
	c, k, r := recordAttempt(j, l, w, i, e)
	applyEarlyStop(j, c, k, e)
	stopped := e.outcome == volleyv1.Outcome_OUTCOME_KILLED && !j.terminate && !j.killing.Contains(i)
	if stopped && w.stopping() {
		e.drained, e.uncharged, e.hostLost = true, true, true
		j.lostRuns++
	}
	applyHalt(j, l, i, e)
	rr.applyDeviceFailure(j, l, w, i, e)
	applyRequeue(j, c, k, i, e)
	applyPostponement(j, i, e)
	rr.measurePacking(j, l, w, e)
	status := endStatus(j, w, i, e)
	r.reason = internEnd(j, status, e)
	if e.uncharged || (stopped && status != reasonSilent) {
		c.addUncharged(k, 1)
	} else if endedByItself(status) {
		noteHostOutcome(rr.launches, j, w, c.history[k], e.outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED)
	}
	if e.outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED {
		r.setPhase(phaseSucceeded)
		j.succeeded++
		j.updateBest(i, e.metric)
		if j.records != nil {
			j.records.taskSucceeded(i, j.Spec.GetSpace().GetMap().GetOnError() == volleyv1.OnError_ON_ERROR_SKIP)
		}
		j.clearTaskMarks(i)
		rr.step.events.attemptEnded(j, l, i, r, e)
		rr.lifecycle.taskEnded(j, i)
		return
	}
	if shouldRetry(j, c, k, r, i, status, e) {
		if e.hostLost {
			us := rr.lostWork(j, w, i, r.attempt, e.start, e.durationUS)
			j.countInterruption(e.forJob, us, j.costOf(w, i, us))
		}
		r.setPhase(phaseWaiting)
		// Retried tasks go to the front of the queue: ready is taken from
		// the lowest index, and those were granted first.
		j.ready.Add(i)
		rr.step.events.attemptEnded(j, l, i, r, e)
		return
	}
	r.setPhase(phaseFailed)
	j.failed++
	if j.records != nil && e.outcome != volleyv1.Outcome_OUTCOME_KILLED && !e.uncharged {
		j.records.taskFailed(i)
	}
	j.clearTaskMarks(i)
	rr.step.events.attemptEnded(j, l, i, r, e)
	rr.lifecycle.taskEnded(j, i)
}

// finishRank records the end of a rank. Whether it runs again is decided when the whole
// attempt has ended.
func (rr *resultRecorder) finishRank(j *Job, l *Lease, w *Worker, i uint64, e *attemptEnd) {
	multi := j.multiNode
	_, _, r := recordAttempt(j, l, w, i, e)
	rr.applyDeviceFailure(j, l, w, i, e)
	applyRequeueOfRank(j, e)
	killed := e.outcome == volleyv1.Outcome_OUTCOME_KILLED
	hasLostNode := e.uncharged && !e.drained && !e.requeued
	lost := hasLostNode || (e.outcome == volleyv1.Outcome_OUTCOME_DEVICE_FAILED && len(l.devices) > 0)
	status, detail := endStatus(j, w, i, e), e.detail
	switch {
	case multi.Phase == MultiNodeEnding && multi.end.status == reasonSilent:
		// Also if it has failed by itself, because another rank was stopped a moment earlier.
		status = multi.stopReason()
		detail = ""
	case killed && multi.Phase == MultiNodeClosing:
		// The rank has done its part, and users would read a detail as a warning.
		status, detail = multi.stopReason(), ""
	case killed && multi.Active() && !j.terminate:
		if status = reasonHandedBack; detail != "" { // its worker stopped it, for a reason of its own
			status = reasonStopped
		}
	case killed && !multi.Active():
		status = multi.stopReason()
	}
	if detail == e.detail {
		r.reason = internEnd(j, status, e)
	} else {
		r.reason = j.internReason(status, detail)
	}
	if e.outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED || killed && multi.Phase == MultiNodeClosing {
		r.setPhase(phaseSucceeded)
		j.succeeded++
		rr.step.events.attemptEnded(j, l, i, r, e)
		return
	}
	if rr.step.faultinject.rankFailed(j, l, r, i) {
		return
	}
	r.setPhase(phaseFailed)
	j.failed++
	rr.step.events.attemptEnded(j, l, i, r, e)
	if multi.Active() && (multi.failsWithRank(i) || lost || killed || e.uncharged) {
		multi.proposeEnd(multiNodeEnd{status: status, detail: e.detail, exit: e.exit, rank: i, uncharged: lost || killed || e.uncharged, lost: lost, host: e.hostLost, at: e.start + int64(e.durationUS/1000)})
	}
}

// recordAttempt writes the attempt to the record of task i and adds it to the job's totals.
func recordAttempt(j *Job, l *Lease, w *Worker, i uint64, e *attemptEnd) (*chunk, uint16, *record) {
	c, k, r := j.writableRecord(i)
	e.startRecorded = r.phase() == phaseRunning
	r.keepHistory(c, k)
	r.setTimes(e.start-j.Created, e.durationUS)
	r.setUsage(e.peakKiB, e.cpuMS)
	r.worker = w.Num
	r.attempt = uint16(min(l.Attempt, math.MaxUint16))
	r.exit = e.exit
	j.attempts++
	j.taskUS += e.durationUS
	j.addCost(w, i, e.durationUS, e.use)
	j.noteStart(e.start)
	if len(filelist.Skip(e.output)) > MaxOutput || len(e.output) > MaxOutput+filelist.MaxBytes {
		e.output = nil // not that of an earlier attempt either
	}
	c.setOutput(k, e.output)
	c.setMetric(k, e.metric)
	if len(l.devices) > 0 {
		use := deviceUse{}
		if e.use != nil {
			use = *e.use
		}
		use.attempt = r.attempt
		use.devices, _ = l.taskDevices(j, i)
		c.addDeviceUse(k, use)
	}
	return c, k, r
}

// applyDeviceFailure sets the status of an attempt that ended because a GPU failed or ran out of
// memory.
func (rr *resultRecorder) applyDeviceFailure(j *Job, l *Lease, w *Worker, i uint64, e *attemptEnd) {
	if len(l.devices) == 0 || e.status != "" || j.cancel || j.killing.Contains(i) {
		return
	}
	switch e.outcome {
	case volleyv1.Outcome_OUTCOME_DEVICE_FAILED:
		var ids []string
		devices, _ := l.taskDevices(j, i)
		for _, d := range devices {
			ids = append(ids, w.devices[d].Info.GetUuid())
		}
		e.status, e.uncharged = fmt.Sprintf("Device %s of node %s failed", strings.Join(ids, " or "), w.Name()), true
	case volleyv1.Outcome_OUTCOME_GPU_OUT_OF_MEMORY:
		e.detail = strings.TrimSuffix(reasonDeviceMemory+": "+e.detail, ": ")
		p := j.packing
		if p == nil || l.need.whole() {
			return
		}
		e.status, e.uncharged, e.drained = reasonExited, true, true
		p.alone.Add(i)
		p.OutOfMemory++
		if l.need.Share >= p.Share {
			p.Share, p.Memory = min((p.Share*3+1)/2, WholeDevice), p.Memory/2*3
			rr.leases.recallOutgrown(j)
		}
	default:
	}
}

// measurePacking updates the job's Packing from the GPU use of an attempt.
func (rr *resultRecorder) measurePacking(j *Job, l *Lease, w *Worker, e *attemptEnd) {
	p := j.packing
	if p == nil || len(l.devices) != 1 || e.use == nil {
		return
	}
	if e.use.flags&useUnmeasured != 0 {
		p.Unmeasured++
	}
	if e.use.peakMiB == 0 {
		return
	}
	has := uint64(w.devices[l.devices[0]].Info.GetMemoryBytes()) >> 20
	if has == 0 {
		return // the size of its memory is unknown, so no share can be computed
	}
	if e.outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED && l.need.whole() && p.Measured < packAfter {
		p.Measured++
		sm := uint32(e.use.sm)
		if sm == 0 {
			sm = unmeasuredShare * 10 / 11
		}
		p.smMilli = max(p.smMilli, sm)
	} else if e.use.peakMiB <= uint64(p.Memory)>>20 || p.Measured < packAfter {
		return // within the margin: asking leases back for each new peak would cost more
	}
	p.peakMiB = max(p.peakMiB, min(e.use.peakMiB, has))
	need := p.peakMiB + (p.peakMiB*15+99)/100
	share := max(uint32(min((need*WholeDevice+has-1)/has, WholeDevice)), (p.smMilli*11+9)/10, leastShare)
	p.Share = max(p.Share, min(share, WholeDevice))
	p.Memory = max(p.Memory, int64(need)<<20)
	rr.leases.recallOutgrown(j)
}

// lostWork returns how many of the us microseconds of an interrupted attempt of task i have to be
// repeated.
func (rr *resultRecorder) lostWork(j *Job, w *Worker, i uint64, attempt uint16, start int64, us uint64) uint64 {
	others := rr.workers.ready
	if w.Status == NodeReady {
		others--
	}
	return j.unsavedTime(i, attempt, start, us, others > 0)
}

func (rr *resultRecorder) recordStarted(j *Job, l *Lease, w *Worker, started []uint64) {
	for i := range heldRuns(started, l).All() {
		markRunning(j, l, w, i, rr.step)
	}
}

// markRunning records that the process of task i runs.
func markRunning(j *Job, l *Lease, w *Worker, i uint64, step *applyContext) {
	if l.running.Contains(i) {
		return
	}
	now := step.now
	step.events.taskStarted(j, l, i)
	l.running.Add(i)
	j.running++
	c, k, r := j.writableRecord(i)
	r.keepHistory(c, k)
	r.setPhase(phaseRunning)
	r.setStart(now - j.Created)
	r.worker = w.Num
	r.attempt = uint16(min(l.Attempt, math.MaxUint16))
	r.exit = noExit
	r.reason = 0
	if j.Started == 0 {
		j.Started = now
	}
}

// recordCheckpoints records the checkpoints in a report. It skips tasks that the lease does not
// hold: the report is a repetition, or the attempt was lost, and the next one may have been told
// already which checkpoint to restore.
func recordCheckpoints(j *Job, l *Lease, lr *volleyv1.LeaseReport, now int64) {
	n, at := 0, int64(0)
	for r := range runsOf(lr.GetSaved()) {
		for i := r.First; i < r.End(); i++ {
			at += lr.GetSavedMs()[n]
			v := checkpoint{
				attempt: uint16(min(l.Attempt, math.MaxUint16)), number: lr.GetSavedNumber()[n],
				at: min(max(at, j.Created), now), optional: lr.GetSavedHere(),
			}
			took := uint64(0)
			if len(lr.GetSavedTookMs()) > 0 {
				took = uint64(lr.GetSavedTookMs()[n])
			}
			n++
			// Compare attempts first: numbers restart when a user deletes the checkpoints. Equal
			// numbers come from repeated reports, and from the ranks of one job.
			if old := j.checkpointOf(i); !l.remaining.Contains(i) || v.attempt < old.attempt || v.attempt == old.attempt && v.number <= old.number {
				continue
			}
			c, k, _ := j.writableRecord(j.checkpointIndex(i))
			c.setCheckpoint(k, v.after(j.checkpointOf(i)))
			if took > 0 {
				j.timedSaves++
				j.savingMS += took
			}
		}
	}
}

func (rr *resultRecorder) recordPreempted(j *Job, l *Lease, w *Worker, lr *volleyv1.LeaseReport) {
	set, moved := heldRuns(lr.GetPreempted(), l), lr.GetMoved()
	ago := endedAgo(lr)
	rr.usage.countInterrupted(j, l, w, set, lr.GetInterrupted(), ago)
	for i := range set.All() {
		markRunning(j, l, w, i, rr.step) // it had started, even if that was not reported
	}
	if len(moved) > 0 {
		known := heldRuns(moved, l)
		known.Intersect(set)
		set.Subtract(known)
		rr.endInterrupted(j, l, w, known, true, ago)
	}
	rr.endInterrupted(j, l, w, set, false, ago)
}

// returnUnstarted takes tasks that have not started out of a lease. They are ready
// again, or cancelled if that was asked for meanwhile.
func (rr *resultRecorder) returnUnstarted(j *Job, l *Lease, runs *sharding.Set) {
	l.remaining.Subtract(runs)
	l.running.Subtract(runs)
	l.returnRequested.Subtract(runs)
	j.leased -= runs.Len()
	if j.multiNode != nil {
		rr.step.events.tasksReturned(j, l, runs, statePending)
		rr.returnRanks(j, l, runs)
		return
	}
	back := runs.Clone()
	cancelled := new(sharding.Set)
	if j.cancel {
		cancelled, back = back, cancelled
	} else if !j.killing.Empty() {
		cancelled = back.Clone()
		cancelled.Intersect(j.killing)
		back.Subtract(cancelled)
	}
	rr.step.events.tasksReturned(j, l, back, stateRunnable)
	rr.step.events.tasksReturned(j, l, cancelled, stateFailed)
	rr.lifecycle.cancelTasks(j, cancelled)
	j.ready.Union(back)
}

// returnRanks ends the attempt because a worker returned ranks instead of starting them.
func (rr *resultRecorder) returnRanks(j *Job, l *Lease, runs *sharding.Set) {
	if rank, ok := runs.Min(); ok {
		w := rr.workers.byNum[l.Worker]
		j.multiNode.proposeEnd(multiNodeEnd{status: reasonHandedBack, detail: "by node " + w.Name(), exit: noExit, rank: rank, uncharged: true, at: rr.step.now})
	}
}

// loseLease queues all tasks of a lease again whose worker is gone. silent is for how many
// milliseconds nothing had been heard from the worker.
func (rr *resultRecorder) loseLease(w *Worker, l *Lease, silent int64) {
	j := rr.jobs.writable(l.Job)
	rr.lostLeaseJobs[l.ID] = l.Job
	rr.usage.countInterrupted(j, l, w, l.running, nil, func(uint64) int64 { return silent })
	rr.loseTasks(j, l, w, l.remaining.Clone(), silent)
	rr.leases.changed(j, l)
	rr.lifecycle.jobChanged(j)
}

// loseTasks queues the tasks in gone again, which their worker does not hold any more. For those
// that had started this ends an attempt, which does not count against the job's retries. ago is how
// many milliseconds ago the worker was last heard from.
func (rr *resultRecorder) loseTasks(j *Job, l *Lease, w *Worker, gone *sharding.Set, ago int64) {
	if gone.Empty() {
		return
	}
	started := gone.Clone()
	started.Intersect(l.running)
	idle := gone.Clone()
	idle.Subtract(started)
	if j.multiNode != nil {
		j.multiNode.proposeEnd(multiNodeEnd{status: hostReason(w.Name()), exit: noExit, rank: noRank, uncharged: true, lost: !started.Empty(), host: true, at: rr.step.now})
	}
	if !idle.Empty() {
		// The worker may have started them before it could report that. Their next
		// execution needs a larger lease number, because it is the fencing token:
		// so they must not be added to any lease that exists now.
		j.fence = rr.leases.nextID
	}
	rr.returnUnstarted(j, l, idle)
	rr.endInterrupted(j, l, w, started, false, func(uint64) int64 { return ago })
}

// endInterrupted ends running attempts that were cut short with their node. moved says that
// the node was preempted, so the tasks cannot have crashed it. ago is how many milliseconds
// ago the process of a task ended.
func (rr *resultRecorder) endInterrupted(j *Job, l *Lease, w *Worker, started *sharding.Set, moved bool, ago func(i uint64) int64) {
	for i := range started.All() {
		l.remaining.Remove(i)
		l.running.Remove(i)
		l.returnRequested.Remove(i)
		j.leased--
		j.running--
		j.lostRuns++
		_, r := j.recordOf(i)
		start := j.Created + r.start()
		e := &attemptEnd{
			start: start, durationUS: uint64(max(rr.step.now-start-min(ago(i), rr.step.now), 0)) * 1000, outcome: volleyv1.Outcome_OUTCOME_FAILED,
			exit: noExit, metric: math.NaN(), uncharged: true, drained: moved, hostLost: true,
		}
		if r.attempt > 1 && j.Spec.GetCheckpoint() == nil { // the first may have begun a little late
			applyMachineLife(rr.launches.byID[w.Hello.GetLaunchId()], w, e)
		}
		rr.finishAttempt(j, l, w, i, e)
	}
}

// storeOutputs replaces outputs in the state with their locations in a blob.
func (rr *resultRecorder) storeOutputs(op *journalv1.StoreOutputs) (Result, error) {
	if len(op.GetDigest()) != sha256.Size || len(op.GetOutputs())%5 != 0 {
		return Result{}, fmt.Errorf("store outputs: %w: a digest of %d bytes, %d numbers", ErrInvalid, len(op.GetDigest()), len(op.GetOutputs()))
	}
	digest := string(op.GetDigest())
	var r Result
	for at := op.GetOutputs(); len(at) > 0; at = at[5:] {
		job, i, offset, length, sum := at[0], at[1], at[2], at[3], at[4]
		j := rr.jobs.byID[job]
		if j == nil || i >= j.Size {
			continue // purged meanwhile
		}
		if storeHistory(rr.jobs, TaskRef{job, i}, StoredOutput{digest, offset, length}, sum) {
			rr.outputsMoved += length
			r.Count++
			continue
		}
		k := uint16(i & (chunkLen - 1))
		if c := j.chunks[i>>chunkBits]; c == nil || c.output == nil || length == 0 || uint64(len(c.output[k])) != length || OutputSum(c.output[k]) != sum {
			continue // it has run again
		}
		c, _, _ := rr.jobs.writable(job).writableRecord(i)
		c.setStored(k, StoredOutput{Digest: digest, Offset: offset, Length: length})
		rr.outputsMoved += length
		r.Count++
	}
	return r, nil
}

// storeRows replaces rows of a map in the state with the blob that has them.
func (rr *resultRecorder) storeRows(op *journalv1.StoreRows) (Result, error) {
	if len(op.GetDigest()) != sha256.Size {
		return Result{}, fmt.Errorf("store rows: %w: a digest of %d bytes", ErrInvalid, len(op.GetDigest()))
	}
	if j := rr.jobs.writable(op.GetJob()); j == nil || j.records == nil || !j.records.storeRows(op) {
		return Result{}, nil // purged or run again meanwhile
	}
	rr.outputsMoved += op.GetLength()
	return Result{Count: 1}, nil
}

// forgetPurged drops the retired leases of jobs that were purged.
func (rr *resultRecorder) forgetPurged() {
	maps.DeleteFunc(rr.lostLeaseJobs, func(_, job uint64) bool { return rr.jobs.byID[job] == nil })
}

// snapshot returns the retired leases as pairs of lease and job.
func (rr *resultRecorder) snapshot() (pairs []uint64) {
	for _, id := range slices.Sorted(maps.Keys(rr.lostLeaseJobs)) {
		pairs = append(pairs, id, rr.lostLeaseJobs[id])
	}
	return pairs
}

// restore reads what snapshot has written.
func (rr *resultRecorder) restore(pairs []uint64) error {
	if len(pairs)%2 != 0 {
		return errors.New("retired leases do not come in pairs")
	}
	for pair := range slices.Chunk(pairs, 2) {
		rr.lostLeaseJobs[pair[0]] = pair[1]
	}
	return nil
}
