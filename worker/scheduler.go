// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"cmp"
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/executor"
	"github.com/volley-batch/volley/worker/internal/taskmetrics"
	"github.com/volley-batch/volley/worker/peer"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/supervisor"
	"github.com/volley-batch/volley/worker/tasksample"
)

// execWait limits how long a program from another node waits for the rank beside which it is to run. All
// ranks start at the same time, but one may be faster.
const execWait = 30 * time.Second

// buildGrace is how long an environment is still built after the job's last task here was revoked. Others may follow.
const buildGrace = 3 * time.Second

// maxPrefetchTasks limits how many tasks of a lease have their S3 objects fetched ahead.
const maxPrefetchTasks = 4096

var (
	errNodeEnded = errors.New("this node of the job has ended")
	errNotTheJob = errors.New("no such node of the job is here, or the caller is none of the job's")
)

// scheduler holds the worker's jobs and leases, and assigns their tasks to slots within the node's
// capacity. Its methods are called under mu, except those that take it.
type scheduler struct {
	cfg       *Config
	log       *slog.Logger
	mu        *stateLock
	core      workerCore
	link      *link
	devs      *devices.Manager
	procs     *executor.Processes // nil with Config.Executor
	permits   *permits
	multiNode *multiNodeJobs
	total     resources
	starts    executor.StartSignal // a task has started since the last report
	slotsWG   sync.WaitGroup

	// Guarded by mu.
	gate              startGate
	waits             waitWatcher
	loads             loadReporter
	jobs              map[uint64]*job
	free              resources
	slots             []*slot // with the guests of overlaps
	guests            int     // how many of slots are those
	idle              []*slot // the last is used first
	programs          idlePrograms
	starved           []*overlap           // their programs have asked for a task in vain
	waitingCompanions []*lease             // they start even if no CPU is free
	busy              int                  // number of slots that run a task
	supervisorAcks    []supervisor.ExitAck // exits that the supervisor may forget after the next report
	afterSpooled      []func()             // to call when the next report is in the spool
	closing           bool                 // slots end when they become idle
	// No task starts while one of these is set.
	stopping            bool // the worker is shutting down
	allocation          allocation
	diskShortage        *volleyv1.DiskShortage // a disk is nearly full
	replacingSupervisor bool
	faults              nodeFaults
}

// addJobs records jobs and starts to prepare them. A spec is sent again after a reconnect, and differs only after
// a restore: a deferred job of the backup is completed anew, with the records and inputs of that time.
func (sc *scheduler) addJobs(list []*volleyv1.WorkerJob) {
	var added []*job
	for _, m := range list {
		known := sc.jobs[m.GetJob()]
		if known != nil {
			if proto.Equal(known.Spec, m.GetSpec()) {
				continue
			}
			sc.programs.dismissJob(known.Number)
		}
		j := newJob(m)
		j.replaced = known
		if j.Spec.GetResources().GetAutoCpu() { // what a task does before its first call counts too
			sc.loads.follow(j)
		}
		sc.jobs[j.Number], added = j, append(added, j)
	}
	sc.prepareJobs(added...)
}

// prepareJobs does not block; jobReady follows for each.
func (sc *scheduler) prepareJobs(jobs ...*job) {
	list := make([]*executor.Job, len(jobs))
	for i, j := range jobs {
		list[i], j.ready, j.isReleased = j.Job, sc.procs == nil, false
	}
	if sc.procs != nil {
		sc.procs.Prepare(list, func(i int, p *executor.Prepared) bool { return sc.jobReady(jobs[i], p) })
	}
}

// jobReady lets the tasks of j start. It returns false if the job has been forgotten.
func (sc *scheduler) jobReady(j *job, p *executor.Prepared) bool {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if p.WasStopped() {
		j.isReleased = true
		if sc.jobsWithTasks()[j] { // a grant came meanwhile
			sc.prepareJobs(j)
		}
		return sc.jobs[j.Number] == j
	}
	j.prep = p
	if p.IsFusable() {
		j.fuser.Target = sharding.FuseTarget(j.Spec)
	}
	if p.FetchesObjects() {
		sc.keepAdoptedObjects(j)
	}
	if j.UnfitTorch() != nil {
		sc.waits.checkTasks(time.Now()) // so that the warning leaves before a task starts
	}
	j.ready = true
	sc.startTasks()
	sc.mu.notify() // an adopted task may wait for it
	return sc.jobs[j.Number] == j
}

// keepAdoptedObjects keeps the files that the adopted tasks of j are using, and removes the others that an earlier
// agent has fetched. They would stay until the job is forgotten, which may be long after its end.
func (sc *scheduler) keepAdoptedObjects(j *job) {
	for _, s := range sc.slots {
		if s.adopted != nil && s.lease != nil && s.lease.job == j && s.task.Prepared == nil {
			j.prep.ClaimObjects(&s.task)
		}
	}
	j.prep.RemoveUnclaimedObjects()
}

// awaitPrepared blocks until the job of t is prepared, and sets t.Prepared.
func (sc *scheduler) awaitPrepared(ctx context.Context, t *Task) error {
	return sc.mu.await(ctx, func() bool {
		// Only adopted tasks get here, once each. Their job may have been forgotten, but their slot has it.
		i := slices.IndexFunc(sc.slots, func(s *slot) bool { return &s.task == t })
		j := sc.slots[i].lease.job
		if j.canStart() {
			t.Prepared, t.Image = j.prep.For(t), j.image
		}
		return j.canStart()
	})
}

// jobsWithTasks returns the jobs of which a task runs or waits here.
func (sc *scheduler) jobsWithTasks() map[*job]bool {
	busy := map[*job]bool{}
	for l := range sc.core.allLeases {
		if l.Running() > 0 || l.Unstarted() > 0 {
			busy[l.job] = true
		}
	}
	for _, s := range sc.slots {
		if s.lease != nil { // it may have been dropped
			busy[s.lease.job] = true
		}
	}
	return busy
}

// releaseIdleJobs is executor.Agent.ReleaseIdleJobs. It takes the lock.
func (sc *scheduler) releaseIdleJobs(n int) int {
	sc.mu.Lock()
	busy := sc.jobsWithTasks()
	idle := slices.DeleteFunc(slices.Collect(maps.Values(sc.jobs)), func(j *job) bool { return busy[j] || !j.ready || !j.prep.HoldsFiles() })
	slices.SortFunc(idle, func(a, b *job) int { return a.grantedAt.Compare(b.grantedAt) })
	released := map[*job]*executor.Prepared{}
	for _, j := range idle[:min(n, len(idle))] {
		released[j], j.prep, j.ready = j.prep, nil, false
		sc.programs.dismissJob(j.Number)
	}
	sc.mu.Unlock()
	for j, prep := range released {
		sc.procs.ReleaseFiles(j.Job, prep)
	}
	sc.mu.Lock()
	defer sc.mu.Unlock()
	busy = sc.jobsWithTasks()
	for j := range released {
		j.isReleased = true
		if busy[j] { // a grant came meanwhile
			sc.prepareJobs(j)
		}
	}
	return len(released)
}

func (sc *scheduler) forgetJobs(numbers []uint64) {
	if len(numbers) == 0 {
		return
	}
	forgotten := make(map[*executor.Job]*executor.Prepared, len(numbers))
	for _, number := range numbers {
		for j := sc.jobs[number]; j != nil; j = j.replaced {
			delete(sc.jobs, number)
			sc.programs.dismissJob(number)
			forgotten[j.Job] = j.prep
		}
	}
	if sc.procs != nil {
		sc.procs.Forget(forgotten)
	}
}

// jobID returns the id of a job, or its number as text if the job is not known.
func (sc *scheduler) jobID(number uint64) string {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if j := sc.jobs[number]; j != nil {
		return j.ID
	}
	return strconv.FormatUint(number, 10)
}

// grant adds indexes to a lease, and hands them back if this node cannot run them.
func (sc *scheduler) grant(g *volleyv1.Grant) {
	held, added, err := sc.core.Grant(g)
	if err != nil {
		sc.log.Error("ignored a malformed grant", "lease", g.GetLeaseId(), "job", g.GetJob(), "attempt", g.GetAttempt(), "error", err)
	}
	if held == nil {
		return
	}
	l := held.Data
	refusesWork := sc.stopping || sc.allocation.isTaken || sc.faults.current != ""
	if err := sc.acceptGrant(l, g); err != nil || refusesWork {
		if err != nil {
			sc.log.Error("handing back tasks that cannot run on this node", "lease", l.ID(), "job", g.GetJob(), "error", err)
		}
		if sc.stopping {
			sc.link.drainLocked() // or they would be granted again at once
		}
		sc.handBack(l, added)
		sc.multiNode.end(l)
		return
	}
	if j := l.job; !added.Empty() && (j.isReleased || j.ready && j.prep != nil && j.prep.IsRetryable()) {
		sc.prepareJobs(j) // its inputs may be available now
	}
	if !added.Empty() {
		l.job.grantedAt = time.Now()
		imageKeeper{sc}.hold(l.job)
		l.noteSupply(added)
	}
	if l.job.Spec.GetCompanion() != nil {
		sc.waitingCompanions = append(sc.waitingCompanions, l)
	}
	sc.prefetchObjects(l.job)
}

// prefetchObjects has the objects of the job's next tasks fetched, if it is a map over objects in S3. Call it
// when its unstarted indexes have changed. j may be nil.
func (sc *scheduler) prefetchObjects(j *job) {
	if j == nil || !j.prep.FetchesObjects() {
		return
	}
	var tasks []sharding.Run
	for _, l := range sc.core.Ready() {
		if l.Data.job == j {
			tasks = l.AppendUnstarted(tasks, maxPrefetchTasks)
		}
	}
	j.prep.ExpectTasks(tasks)
}

// acceptGrant records the job, ranks, checkpoints and devices of a grant. An error says why its tasks
// cannot run here.
func (sc *scheduler) acceptGrant(l *lease, g *volleyv1.Grant) error {
	if l.job == nil {
		j := sc.jobs[g.GetJob()]
		if j == nil {
			return errors.New("the coordinator has not sent the job's spec")
		}
		l.setJob(j)
	}
	if g.GetGang() != nil && l.multiNode == nil {
		sc.multiNode.add(l, g)
	}
	if sc.cfg.Store != nil { // a local store has only the checkpoints that were made here
		l.noteKnownCheckpoints(g)
	}
	l.noteDoneRecords(g)
	l.noteAddedRecords(g)
	l.pool = g.GetPool()
	if err := sc.grantDevices(l, g); err != nil {
		return err
	}
	if !sc.total.fits(l.minimumNeed()) {
		return errors.New("a task needs more than this node has")
	}
	return nil
}

// grantDevices gives the lease the devices that its first grant names.
func (sc *scheduler) grantDevices(l *lease, g *volleyv1.Grant) error {
	if !l.devices.IsEmpty() || len(g.GetDevices()) == 0 {
		return nil
	}
	positions, missing := sc.devs.Positions(g.GetDevices())
	if len(missing) > 0 {
		return fmt.Errorf("this node has no device %s", missing[0])
	}
	share := g.GetShareMilli()
	if share == 0 || share > devices.Whole {
		share = devices.Whole
	}
	l.setDevices(devices.Assignment{Positions: positions, ShareMilli: share, MemoryBytes: g.GetDeviceMemoryBytes()})
	return nil
}

// revoke removes indexes from a lease, and stops their tasks if r says so. These keep their resources
// until they have ended.
func (sc *scheduler) revoke(r *volleyv1.Revoke) {
	revoked, err := sc.core.Revoke(r)
	if err != nil {
		sc.log.Error("ignored a malformed revoke", "error", err)
	}
	if revoked.Lease == nil {
		return
	}
	l := revoked.Lease.Data
	l.closeUnneededPermitQueue()
	sc.prefetchObjects(l.job)
	for _, s := range sc.slots {
		switch {
		case s.lease != l || !revoked.Covers(&s.held):
		case r.GetDrop():
			// No grace period: other workers have the tasks now, and the attempts should overlap as little
			// as possible.
			s.stop(core.Killed, "lease is no longer current")
			s.task.Kill("lease is no longer current")
		case !s.returnWaitingRank("revoked by the coordinator") && r.GetKill():
			s.task.StoppedEarly.CompareAndSwap(false, r.GetStoppedEarly())
			s.stop(core.Killed, "revoked by the coordinator")
		}
	}
	sc.multiNode.end(l)
	if j := l.job; j != nil && !j.ready && j.Spec.GetEnvironment() != nil {
		time.AfterFunc(buildGrace, func() { sc.stopUnneededBuild(j) })
	}
}

// stopUnneededBuild takes the lock.
func (sc *scheduler) stopUnneededBuild(j *job) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if !j.ready && !sc.jobsWithTasks()[j] {
		j.StopBuild()
	}
}

// handBack reports the unstarted indexes of l (those in set; nil: all) as returned.
func (sc *scheduler) handBack(l *lease, set *sharding.Set) {
	sc.core.HandBack(l.Lease, set)
	sc.prefetchObjects(l.job)
	l.closeUnneededPermitQueue()
}

// handBackAll hands back all tasks that have not started.
func (sc *scheduler) handBackAll() {
	for l := range sc.core.allLeases {
		sc.handBack(l, nil)
	}
}

// startTasks starts tasks, in idle slots and in new ones, until no more may start.
func (sc *scheduler) startTasks() {
	sc.multiNode.tryStartAll()
	sc.wakeStarved() // they get the lock when the free slots have their tasks
	for sc.core.Unstarted() > 0 && (sc.free.cpu > 0 || len(sc.waitingCompanions) > 0) && sc.mayStartTasks() {
		var s *slot
		if n := len(sc.idle); n > 0 {
			s, sc.idle = sc.idle[n-1], sc.idle[:n-1]
			if !sc.pickTask(s) {
				sc.idle = append(sc.idle, s)
				return
			}
			s.wake <- struct{}{} // buffered; the slot is waiting or about to
			continue
		}
		if len(sc.slots)-sc.guests >= sc.cfg.MaxSlots || sc.closing {
			return
		}
		s = sc.newSlot()
		if !sc.pickTask(s) {
			return
		}
		sc.startSlot(s)
	}
}

// mayStartTasks reports whether nothing keeps all tasks from starting.
func (sc *scheduler) mayStartTasks() bool {
	isFit := sc.diskShortage == nil && !sc.replacingSupervisor && sc.faults.allowsStarts()
	return isFit && !sc.stopping && !sc.allocation.isTaken
}

// wakeStarved has the warm programs that wait for a further task try again, if their leases have one.
func (sc *scheduler) wakeStarved() {
	for _, o := range sc.starved {
		if o.lease.Unstarted() > 0 {
			o.wake()
		}
	}
}

// pickTask assigns the next task to s, which has none and is not in sc.idle. It returns false if none may
// start. A task for which another slot has a warm program goes there instead.
func (sc *scheduler) pickTask(s *slot) bool {
	for {
		l := sc.pickLease()
		if l == nil {
			return false
		}
		i := sc.programs.find(l, s, sc.devs)
		if i < 0 {
			sc.assignTask(s, l, nil)
			if len(sc.programs) > 0 {
				sc.programs.displace(s, sc.free)
			}
			return true
		}
		p := sc.programs.take(i)
		if sc.assignTask(p.slot, l, p.WarmProgram); p.slot == s {
			return true
		}
		sc.idle = slices.DeleteFunc(sc.idle, func(other *slot) bool { return other == p.slot })
		p.slot.wake <- struct{}{}
	}
}

// pickLease returns the lease whose task starts next; nil: none may start.
//
// Leases are served by priority, then age. A lease whose task does not fit reserves its share of the free
// capacity, so smaller tasks behind it can use the rest but cannot starve it. Blocking everything behind
// it instead would leave the CPUs idle while a task waits for a GPU.
func (sc *scheduler) pickLease() *lease {
	if !sc.mayStartTasks() {
		return nil
	}
	sc.waitingCompanions = slices.DeleteFunc(sc.waitingCompanions, func(l *lease) bool { return l.Unstarted() == 0 })
	for _, l := range sc.waitingCompanions {
		if l.job.canStart() && sc.gate.mayStart() {
			return l
		}
	}
	free := sc.free
	for _, ready := range sc.core.Ready() {
		l := ready.Data
		if !ready.HasFreeSlot() || !l.job.canStart() || sc.waits.crowdedWaitOf(l) != nil {
			continue
		}
		n := l.nextNeed()
		waits := l.lacksPermit()
		if !free.fits(n) {
			if waits {
				continue // it reserves nothing while it waits for a permit
			}
			if free.reserve(n); free.cpu == 0 {
				return nil // every task needs some CPU
			}
			continue
		}
		if !sc.devicesHaveRoom(l) {
			continue // a revoked task still runs on its devices
		}
		if !sc.gate.mayStart() {
			return nil
		}
		if waits {
			sc.permits.request(l, free, sc.cfg.MaxSlots-sc.busy)
			continue
		}
		if sc.claimDevices(l) {
			return l
		}
	}
	return nil
}

// claimDevices locks the devices of the lease's next task. If others have taken one, the coordinator is told.
func (sc *scheduler) claimDevices(l *lease) bool {
	if l.devices.IsEmpty() {
		return true
	}
	first, _, _ := l.Next()
	claimed := sc.devs.Claim(l.devicesOf(first))
	if !claimed {
		sc.link.wakeWriterLocked()
	}
	return claimed
}

// devicesHaveRoom reports whether the next task of the lease fits on its devices.
func (sc *scheduler) devicesHaveRoom(l *lease) bool {
	if sc.devs.Count() == 0 || l.devices.IsEmpty() && l.need.gpu == 0 {
		return true
	}
	if l.devices.IsEmpty() {
		return sc.devs.HasUnused(int(l.need.gpu / devices.Whole))
	}
	if l.multiNode != nil {
		if first, _, ok := l.Next(); ok {
			return sc.devs.HasRoom(l.devicesOf(first)) // of this rank; the others have their own
		}
	}
	return sc.devs.HasRoom(l.devices)
}

// assignTask gives the slot the smallest unstarted index of l, or several for a fused process. warm is the
// slot's program that will serve it; nil: none.
func (sc *scheduler) assignTask(s *slot, l *lease, warm *executor.WarmProgram) {
	s.task.Reset()
	if l.job.limited {
		sc.permits.assign(s, l)
	}
	sc.core.Start(l.Lease, &s.held, l.job.fuseCount(l))
	l.closeUnneededPermitQueue()
	sc.permits.noteTaskStarted(l)
	sc.reserveRoom(s, l.job, l.needOf(s.held.First))
	sc.busy++
	sc.setUpTask(s, l)
	s.noteProxyUse()
	if l.job.Spec.GetSbatch() != nil && sc.cfg.Launch != "" {
		s.hasAllTime = sc.allocation.noteStart(l.job.Spec, sc.busy)
	}
	if sc.allocation.isTaken {
		sc.link.drainLocked()
		sc.handBackAll()
	}
	sc.reserveDevices(l, &s.task, warm)
	if l.job.warm {
		s.overlap = newOverlap(s)
		s.task.Overlap = s.overlap
	}
}

func (sc *scheduler) reserveRoom(s *slot, j *job, need resources) {
	s.reserved = need
	s.reservedFor = j
	sc.free.subtract(need)
	j.load.AddProcesses(1)
}

// releaseRoom ends reserveRoom, with the result of the slot's last task.
func (sc *scheduler) releaseRoom(s *slot, r *Result) {
	sc.free.add(s.reserved)
	j := s.reservedFor
	if j == nil { // it has rescued a checkpoint
		return
	}
	s.reservedFor = nil
	j.load.AddProcesses(-1)
	if !j.warm {
		j.load.NoteEndedProcess(s.task.PID(), time.Duration(r.CPUMillis)*time.Millisecond, int64(r.PeakKiB)<<10)
	}
}

// applyTaskSizes changes what the tasks of jobs reserve, as a message says. Its jobs have been added.
func (sc *scheduler) applyTaskSizes(m *volleyv1.ConnectResponse) {
	if m.GetWelcome() != nil {
		for j := range sc.loads.measured {
			sc.resizeTasks(j, nil)
		}
	}
	for _, size := range m.GetTaskSizes() {
		if j := sc.jobs[size.GetJob()]; j != nil {
			// A task that was granted with a smaller size must still be able to start.
			sc.resizeTasks(j, &volleyv1.TaskSize{CpuMilli: min(size.GetCpuMilli(), sc.total.cpu), MemoryBytes: min(size.GetMemoryBytes(), sc.total.memory)})
		}
	}
}

func (sc *scheduler) resizeTasks(j *job, size *volleyv1.TaskSize) {
	if j.size == nil && size == nil {
		return
	}
	j.size = size
	need := j.taskNeed()
	for l := range sc.core.allLeases {
		if l.job == j {
			l.need = need
		}
	}
	for _, s := range sc.slots {
		if s.reservedFor == j {
			sc.free.add(s.reserved)
			s.reserved = need
			sc.free.subtract(need)
		}
	}
	for _, s := range sc.slots {
		if s.wait.lentCPU > 0 && s.lease.job == j {
			s.endLoan()
			s.lendCPU()
		}
	}
	sc.programs.resize(j.Number, need)
}

// setUpTask fills in the task that the core has started in s, except for its devices.
func (sc *scheduler) setUpTask(s *slot, l *lease) {
	s.lease = l
	t, first := &s.task, s.held.First
	s.setTaskOf(l)
	t.Index, t.Count, t.Attempt, t.Lease, t.Pool = first, s.held.Count, s.held.Attempt, l.ID(), l.pool
	t.Prepared, t.Image, t.Supervised = l.job.prep.For(t), l.job.image, l.job.Supervised
	t.KnownCheckpoint, t.DoneRecords = l.knownCheckpoint(first), l.doneRecordsOf(t)
	t.AddedRecord = l.addedRecords[first]
	if t.Prepared.FetchesObjects() {
		t.Prepared.ClaimObjects(t)
		sc.prefetchObjects(l.job)
	}
}

// reserveDevices reserves the devices of t, after devicesHaveRoom.
func (sc *scheduler) reserveDevices(l *lease, t *Task, warm *executor.WarmProgram) {
	t.Devices = devices.Assignment{}
	switch {
	case !l.devices.IsEmpty():
		t.Devices = l.devicesOf(t.Index)
	case warm != nil && !warm.Devices().IsEmpty():
		t.Devices = warm.Devices()
	case l.need.gpu > 0 && sc.devs.Count() > 0:
		t.Devices = sc.devs.ChooseUnused(int(l.need.gpu / devices.Whole))
	default:
		return
	}
	sc.devs.Reserve(t.Devices)
	sc.devs.NameJobInLocks(t.Devices, t.JobID, t.Spec)
}

// finishTask records how the slot's task ended and assigns the next one. It returns false
// if there is none: the slot is idle then. warm is the program that the task has left; nil: none.
func (sc *scheduler) finishTask(s *slot, r *Result, warm *executor.WarmProgram) bool {
	sc.mu.Lock()
	sc.releaseRoom(s, r)
	if !s.task.Devices.IsEmpty() {
		sc.devs.Release(s.task.Devices)
	}
	sc.busy--
	if s.overlap != nil {
		s.overlap.finishLast(r)
	} else {
		sc.recordEnd(s, r)
	}
	s.recordedSeq = max(s.recordedSeq, r.Seq)
	if warm != nil {
		sc.programs.add(warm, s)
	}
	more := sc.pickTask(s)
	if !more {
		switch {
		case sc.closing:
			close(s.wake)
		case warm != nil:
			sc.idle = slices.Insert(sc.idle, 0, s) // other jobs take the other slots first
		default:
			sc.idle = append(sc.idle, s)
		}
		sc.mu.notify()
	}
	// The task that ended may have been larger than what took its place.
	sc.startTasks()
	sc.mu.Unlock()
	return more
}

// recordEnd reports the task of s, and releases what it holds apart from the slot's resources.
func (sc *scheduler) recordEnd(s *slot, r *Result) {
	l, t := s.lease, &s.task
	s.lease = nil
	s.endLoan()
	s.wait = taskWait{}
	s.releasePermit()
	if t.PermitMissed && !s.held.Stopping() {
		sc.core.Requeue(l.Lease, &s.held) // its lease asks for another permit
	} else {
		sc.addToReport(l, s, r)
		delete(l.addedRecords, t.Index)
	}
	if t.Objects != nil {
		sc.prefetchObjects(l.job) // first, so that a task that was requeued keeps its files
		t.Objects.Close()
		t.Objects = nil
	}
	sc.multiNode.end(l)
}

// addToReport adds the result of the slot's task to the next report of its lease.
func (sc *scheduler) addToReport(l *lease, s *slot, r *Result) {
	t := &s.task
	if r.Lost && r.Reason != "" && !l.Dropped() {
		sc.log.Warn("task is queued again", "job", t.JobID, "index", t.Index, "attempt", t.Attempt, "reason", r.Reason)
	}
	if s.isEndedBySlurm {
		s.held.ForgetMove() // the worker leaves for the same reason
	}
	var result core.Result
	r.FailForFindings(t.Spec.GetWarningRules())
	r.ToReport(&result)
	result.EndedBeforeStop = s.held.Stopping() && t.HasEndedBeforeStop()
	if (r.Lost || s.held.Stopping()) && r.Duration > 0 {
		result.EndedAgo = time.Since(r.StartedAt.Add(r.Duration))
	}
	if sc.core.Finish(l.Lease, &s.held, &result) {
		l.job.noteDuration(r.Duration, t)
	}
}

// abandonTask frees the slot of a task that keeps running under the supervisor, without this agent.
func (sc *scheduler) abandonTask() {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.busy--
	sc.mu.notify()
}

// preemptSlot stops the slot's task so that it runs elsewhere, without using up an attempt. A rank that
// still waits for the others is handed back as not started.
func (sc *scheduler) preemptSlot(s *slot, reason string) {
	if s.lease == nil || s.returnWaitingRank(reason) {
		return
	}
	if g := s.lease.multiNode; g != nil {
		sc.multiNode.leave(g)
		if g.hasRanksElsewhere() && sc.link.session != nil {
			sc.preemptAtRevoke(s, reason)
			return
		}
	}
	s.stop(core.Moved, reason)
}

// revokeTimeout is how long a rank of a leaving worker runs on if the coordinator does not answer.
const revokeTimeout = endMargin / 2

// preemptAtRevoke leaves the signal to the revoke with which the coordinator answers multiNodeJobs.leave. Ranks
// on other workers exit when this one does, and if the coordinator heard of that first, the job would fail.
func (sc *scheduler) preemptAtRevoke(s *slot, reason string) {
	s.held.Stop(core.Moved)
	l := s.lease
	time.AfterFunc(revokeTimeout, func() {
		sc.mu.Lock()
		defer sc.mu.Unlock()
		if s.lease == l {
			s.stop(core.Moved, reason)
		}
	})
}

func (sc *scheduler) newSlot() *slot {
	s := &slot{sched: sc, wake: make(chan struct{}, 1)}
	s.task.Starts, s.task.Records = &sc.starts, s
	return s
}

// startSlot adds a slot that has a task, and starts its goroutine.
func (sc *scheduler) startSlot(s *slot) {
	sc.slots = append(sc.slots, s)
	if sc.procs == nil || !sc.procs.ConfinesThreads() {
		sc.slotsWG.Go(s.loop)
		return
	}
	sc.slotsWG.Add(1)
	runner.Go(func() {
		defer sc.slotsWG.Done()
		s.loop()
	})
}

// closeSlots makes every slot end as soon as it is idle.
func (sc *scheduler) closeSlots() {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.stopping, sc.closing = true, true
	for _, s := range sc.idle {
		close(s.wake)
	}
	sc.idle = nil
	sc.mu.notify() // a task may wait to report records
}

// adopt takes over the tasks that an earlier agent left running, and reports those that have ended since.
// It is called before the first session, so that the first Hello lists them all.
func (sc *scheduler) adopt() error {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	found, err := sc.procs.TakeAdoption()
	if err != nil {
		return err
	}
	sc.supervisorAcks = found.Acks
	sc.addJobs(found.Jobs)
	running, ended := 0, 0
	for i, x := range found.Tasks {
		var next *executor.Adopted
		if i+1 < len(found.Tasks) {
			next = found.Tasks[i+1]
		}
		j := sc.jobs[x.Job]
		// An exit is not reported if it already was and only the Ack was lost, or if it is of one part of
		// a bisected task and another part follows.
		// A warm program has lost its connection with the earlier agent.
		if j == nil || j.warm || x.Exit != nil && (sc.core.Holds(x.Lease, x.TaskIndex) || next != nil && next.SameTask(x)) {
			sc.supervisorAcks = sc.procs.Discard(x, sc.supervisorAcks)
			continue
		}
		s := sc.newSlot()
		l := sc.core.Adopt(x.Lease, &s.held, x.TaskIndex, x.TaskCount, x.Attempt).Data
		l.setJob(j)
		sc.adoptMultiNode(l)
		t := &s.task
		t.SetJob(j.Job)
		t.Index, t.Count, t.Attempt, t.Lease = x.TaskIndex, x.TaskCount, x.Attempt, x.Lease
		t.Supervised, t.Devices, t.AddedRecord = true, x.Devices(sc.devs), x.DrawnPoint
		if !t.Devices.IsEmpty() && l.devices.IsEmpty() {
			l.setDevices(t.Devices)
		}
		// Saving a last checkpoint or reading rows takes time, so such a task gets a slot as if it had just ended.
		lastOfSlot := next == nil || next.Slot != x.Slot
		if x.Exit == nil || lastOfSlot && x.NeedsSlot(j.Spec) {
			imageKeeper{sc}.hold(j)
			sc.resumeTask(s, l, x)
			running++
			continue
		}
		sc.supervisorAcks = append(sc.supervisorAcks, supervisor.ExitAck{Slot: x.Slot, Seq: x.Seq})
		var r Result
		t.Records = adoptionSink{sc, l}
		sc.procs.RecoverResult(t, x, next, &r)
		sc.addToReport(l, s, &r)
		ended++
	}
	for l := range sc.core.allLeases {
		sc.multiNode.end(l)
	}
	if len(found.Tasks) > 0 {
		sc.log.Info("took over the tasks of an earlier process", "running", running, "ended", ended)
	}
	return nil
}

// adoptMultiNode restores the multi-node job of an adopted lease. If its start was not saved, the ranks
// run as independent tasks.
func (sc *scheduler) adoptMultiNode(l *lease) {
	if l.multiNode != nil || l.job.Spec.GetMultiNode() == nil {
		return
	}
	grant, start, err := sc.procs.LoadMultiNode(l.ID())
	if err != nil {
		sc.log.Warn("cannot read the saved start of a multi-node job; its ranks cannot start programs on other nodes", "job", l.job.ID, "lease", l.ID(), "error", err)
		return
	}
	g := sc.multiNode.add(l, grant)
	g.Start, g.started = start, true
	if g.HasNode(g.MainNode) {
		g.port = g.Start.GetMasterPort()
	}
	close(g.startC)
	g.MarkSaved()
}

// resumeTask starts a slot that waits for the end of its task, the adopted task x.
func (sc *scheduler) resumeTask(s *slot, l *lease, x *executor.Adopted) {
	t := &s.task
	s.lease, s.adopted = l, x
	s.setTaskOf(l)
	t.MarkStarted()
	sc.reserveRoom(s, l.job, l.needOf(t.Index))
	sc.devs.Reserve(t.Devices)
	sc.devs.NameJobInLocks(t.Devices, t.JobID, t.Spec)
	sc.procs.ResumeTask(t, x)
	sc.busy++
	sc.permits.adopt(s, x)
	sc.startSlot(s)
}

// startRescues saves the checkpoint directories that the tasks of a killed agent left behind. Meanwhile a
// slot holds each task as running. Otherwise the coordinator would give it to another node at once, whose
// attempt would fence off the checkpoint that is being saved here.
func (sc *scheduler) startRescues() {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, rescue := range sc.procs.Savers.StartRescues() {
		x := &rescue.Task
		if sc.core.Holds(x.Lease, x.Index) {
			continue // its result is reported already
		}
		s := sc.newSlot()
		s.rescue = rescue
		s.lease = sc.core.Adopt(x.Lease, &s.held, x.Index, 1, x.Attempt).Data
		sc.busy++
		t := &s.task
		t.JobID, t.Spec, t.Index, t.Count, t.Attempt, t.Lease = x.JobID, x.Spec, x.Index, 1, x.Attempt, x.Lease
		sc.startSlot(s)
	}
}

// noteStartedTasks adds the tasks whose processes have started to the next report.
func (sc *scheduler) noteStartedTasks() {
	sc.starts.Pending.Store(false)
	for _, s := range sc.slots {
		if s.lease != nil && s.task.HasStarted() {
			sc.core.NoteStarted(s.lease.Lease, &s.held)
		}
	}
}

// takeSupervisorAcks returns the exits that the supervisor may forget once their results are in the spool.
func (sc *scheduler) takeSupervisorAcks() []supervisor.ExitAck {
	if sc.procs == nil || sc.procs.Supervisor == nil {
		return nil
	}
	acks := sc.supervisorAcks
	sc.supervisorAcks = nil
	for _, s := range sc.slots {
		if s.recordedSeq > s.ackedSeq {
			s.ackedSeq = s.recordedSeq
			acks = append(acks, supervisor.ExitAck{Slot: s.number, Seq: s.recordedSeq})
		}
	}
	return acks
}

// readsOf returns what the job of a running task has read, or nil.
func (sc *scheduler) readsOf(lease, index uint64) *volleyv1.Reads {
	collect := func() *volleyv1.Reads { return nil }
	sc.mu.Lock()
	for _, s := range sc.slots {
		if s.lease != nil && s.task.Lease == lease && s.task.Index == index {
			collect = s.task.ReadsSoFar()
			if s.rescue != nil { // the record of its last checkpoint stands, or an edit of any file would discard them all
				collect = func() *volleyv1.Reads { return &volleyv1.Reads{} }
			}
		}
	}
	sc.mu.Unlock()
	return collect()
}

// reportCheckpoint adds a checkpoint to the next report of a lease.
func (sc *scheduler) reportCheckpoint(lease uint64, c core.Checkpoint) {
	c.Local = sc.cfg.Store == nil
	reads := sc.readsOf(lease, c.Index)
	if t := sc.trackerOf(lease, c.Index); t != nil {
		c.History = t.AtCheckpoint()
	}
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.core.NoteCheckpoint(lease, c)
	sc.core.NoteReads(lease, reads)
}

// takeAfterSpooled returns the functions to call when all that has happened so far is in the spool.
func (sc *scheduler) takeAfterSpooled() []func() {
	list := sc.afterSpooled
	sc.afterSpooled = nil
	return list
}

// setDiskShortage stops the starting of tasks, or with nil resumes it, and tells the coordinator.
func (sc *scheduler) setDiskShortage(shortage *volleyv1.DiskShortage) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.diskShortage = shortage
	sc.link.wakeWriterLocked()
	if shortage == nil {
		sc.startTasks()
	}
}

// diskNews returns the disk shortage to send, given the last one that was sent; nil: nothing has changed.
func (sc *scheduler) diskNews(sent *volleyv1.DiskShortage) *volleyv1.DiskShortage {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.diskShortage == sent {
		return nil
	}
	return cmp.Or(sc.diskShortage, &volleyv1.DiskShortage{})
}

// hasBacklog reports whether tasks are waiting, so that a slot is unlikely to become idle.
func (sc *scheduler) hasBacklog() bool {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return sc.core.Unstarted() > 0 && !sc.stopping
}

// hasRoomFor reports whether the node could start a task of l now.
func (sc *scheduler) hasRoomFor(l *lease) bool { return sc.free.fits(l.need) && l.HasFreeSlot() }

// hasBusyProgram reports whether a warm program has a task.
func (sc *scheduler) hasBusyProgram() bool {
	return slices.ContainsFunc(sc.slots, func(s *slot) bool { return s.lease != nil && s.lease.isWarm() })
}

// busyUnsupervised returns how many tasks run as children of this process.
func (sc *scheduler) busyUnsupervised() int {
	if sc.procs == nil || sc.procs.Supervisor == nil {
		return sc.busy
	}
	n := 0
	for _, s := range sc.slots {
		if s.lease != nil && !s.task.Supervised {
			n++
		}
	}
	return n
}

// hasUnstartedUnsupervised reports whether a task is about to start as a child of this process.
func (sc *scheduler) hasUnstartedUnsupervised() bool {
	for l := range sc.core.allLeases {
		if l.Unstarted() > 0 && l.job != nil && l.job.ready && !l.job.Supervised {
			return true
		}
	}
	return false
}

// appendSampledTasks appends the tasks that the coordinator counts as running here.
func (sc *scheduler) appendSampledTasks(tasks []tasksample.Task) []tasksample.Task {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, s := range sc.slots {
		if s.lease != nil && !s.lease.Dropped() {
			tasks = append(tasks, s.task.Sample())
		}
	}
	return tasks
}

// listProcesses returns the running processes of the tasks that appendSampledTasks lists.
func (sc *scheduler) listProcesses() (list []executor.WatchedProcess) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, s := range sc.slots {
		if s.lease != nil && !s.lease.Dropped() {
			list = s.task.AppendProcess(list)
		}
	}
	return list
}

// appendTrackers appends what follows the metrics of the tasks that appendSampledTasks lists.
func (sc *scheduler) appendTrackers(list []*taskmetrics.Tracker) []*taskmetrics.Tracker {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, s := range sc.slots {
		if s.lease != nil && !s.lease.Dropped() {
			list = append(list, &s.task.Metrics)
		}
	}
	return list
}

// trackerOf returns what follows the metrics of a task; nil: it has no slot.
func (sc *scheduler) trackerOf(lease, index uint64) *taskmetrics.Tracker {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, s := range sc.slots {
		if s.lease != nil && s.task.Lease == lease && s.task.Index == index {
			return &s.task.Metrics
		}
	}
	return nil
}

// mayStartRanks reports whether ranks that are prepared may start now.
func (sc *scheduler) mayStartRanks() bool { return !sc.stopping && sc.gate.mayStart() }

// forgetMultiNode removes what was saved for a lease of a multi-node job.
func (sc *scheduler) forgetMultiNode(lease uint64) {
	if sc.procs != nil {
		sc.procs.EndMultiNode(lease)
	}
}

// awaitHost returns the rank beside which a program from another node is to run, and waits for its start
// if necessary.
func (sc *scheduler) awaitHost(ctx context.Context, x *volleyv1.ExecStart) (h peer.Rank, err error) {
	ctx, cancel := context.WithTimeout(ctx, execWait)
	defer cancel()
	cond := func() bool {
		h, err = sc.findHost(x)
		return h != nil || err != nil
	}
	if werr := sc.mu.await(ctx, cond); werr != nil {
		return nil, fmt.Errorf("node %d has not started: %w", x.GetNode(), werr)
	}
	return h, err
}

// findHost is awaitHost without waiting. If it returns neither a rank nor an error, the rank is about to start.
func (sc *scheduler) findHost(x *volleyv1.ExecStart) (peer.Rank, error) {
	for l := range sc.core.allLeases {
		g := l.multiNode
		if g == nil || l.job == nil || l.job.Number != x.GetJob() || g.Attempt != x.GetAttempt() || !g.HasNode(x.GetNode()) {
			continue
		}
		if g.Start == nil || subtle.ConstantTimeCompare(g.Start.GetSecret(), x.GetSecret()) != 1 {
			continue // only the workers of this attempt know the secret
		}
		if g.over {
			return nil, errNodeEnded
		}
		var best *slot
		waits := false
		for _, s := range sc.slots {
			if s.lease != l || g.NodeOf(s.task.Index) != x.GetNode() {
				continue
			}
			if s.task.Host() == nil {
				waits = waits || !s.task.IsStopped()
			} else if best == nil || s.task.Index < best.task.Index {
				best = s
			}
		}
		switch {
		case best != nil:
			return best.task.Host(), nil
		case waits:
			return nil, nil //nolint:nilnil // it is about to start
		default:
			return nil, errNodeEnded
		}
	}
	return nil, errNotTheJob
}
