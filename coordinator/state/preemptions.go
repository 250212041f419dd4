// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	"github.com/volley-batch/volley/sharding"
)

// reasonPreemptedFor begins the status reason of an attempt that was stopped for another job.
const reasonPreemptedFor = reasonPreempted + " for job "

func preemptedForStatus(j *Job) string {
	status := reasonPreemptedFor + j.IDString()
	if queue := j.Spec.GetQueue(); queue != "" {
		status += " of queue " + queue
	}
	return status
}

// preemptedFor returns "job 81 of queue urgent" for such a status reason, and "" for any other.
func preemptedFor(status string) string {
	if !strings.HasPrefix(status, reasonPreemptedFor) {
		return ""
	}
	return strings.TrimPrefix(status, reasonPreempted+" for ")
}

// KeptRoom is room on a worker that is kept for a waiting job while tasks are preempted for it.
type KeptRoom struct {
	// Job may have ended, or been purged, since the last plan.
	Job    uint64
	Worker uint32
	// Count is of tasks, or of the nodes of a multi-node job, whose numbers are in Numbers.
	Count   uint32
	Numbers []uint32
	// Pool is as in the entry, see PoolOfEntry.
	Pool string
}

// minuteLoss is the work that a pool has lost in one minute, see journalv1.LostWork.
type minuteLoss struct {
	minute     int64
	pool       string
	cpuMilliMS uint64
}

const minuteMS = 60_000

// Preemptions has what the scheduler's preemptions leave behind, so that the next leader goes on with them:
// the room that is kept, and the work that was lost. It also tells what stopping a task would lose.
type Preemptions struct {
	// byWorker lists the oldest first. byJob has the same workers, ascending.
	byWorker map[uint32][]KeptRoom
	byJob    map[uint64][]uint32
	// recent is oldest first, and covers the hour before the last preemption.
	recent []minuteLoss
	// tasks and taskMS are the totals of journalv1.LostWork.
	tasks, taskMS uint64

	step    *applyContext
	quotas  *QuotaTable
	jobs    *jobTable
	workers *workerTable
}

// KeptOn lists the room that is kept on a worker, the oldest first. It is valid until the next entry.
func (p *Preemptions) KeptOn(worker uint32) []KeptRoom { return p.byWorker[worker] }

// KeptFor lists the room that is kept for a job, by worker.
func (p *Preemptions) KeptFor(job uint64) (list []KeptRoom) {
	for _, worker := range p.byJob[job] {
		list = append(list, p.byWorker[worker][p.roomPosition(job, worker)])
	}
	return list
}

// roomPosition returns where the job's room is in the list of the worker; -1: it has none there.
func (p *Preemptions) roomPosition(job uint64, worker uint32) int {
	return slices.IndexFunc(p.byWorker[worker], func(k KeptRoom) bool { return k.Job == job })
}

// KeepsRoom reports whether any room is kept.
func (p *Preemptions) KeepsRoom() bool { return len(p.byJob) > 0 }

// Jobs lists those for which room is kept, ascending.
func (p *Preemptions) Jobs() []uint64 { return slices.Sorted(maps.Keys(p.byJob)) }

// Totals returns how many tasks were preempted for other jobs, and how many milliseconds of their work were
// not saved when they were told to stop.
func (p *Preemptions) Totals() (tasks, lostMS uint64) { return p.tasks, p.taskMS }

// LostInLastHour sums LostWork.cpu_milli_ms of a pool over the hour before now (Unix milliseconds), which
// begins with a whole minute.
func (p *Preemptions) LostInLastHour(pool string, now int64) (cpuMilliMS uint64) {
	for _, m := range p.recent {
		if m.pool == pool && m.minute >= now/minuteMS-60 {
			cpuMilliMS += m.cpuMilliMS
		}
	}
	return cpuMilliMS
}

// QuotaLeft is State.QuotaLeft if all tasks ran for which room is kept. For a multi-node job it is 0 if its
// fewest nodes may not start, and else positive.
func (p *Preemptions) QuotaLeft(j *Job) uint64 {
	return p.timesFitting(p.quotas.Bounds(j))
}

// QuotaAllowsWorker is QuotaTable.AllowsWorker if all tasks ran for which room is kept.
func (p *Preemptions) QuotaAllowsWorker(j *Job, shape Shape, w *Worker) bool {
	return !shape.CountsByNode() || p.quotas.Empty() || p.timesFitting(p.quotas.BoundsOnWorker(j, shape, w)) > 0
}

// timesFitting returns how many times the needs fit under all bounds, beside the room that is kept.
func (p *Preemptions) timesFitting(bounds iter.Seq[QuotaBound]) uint64 {
	times := uint64(math.MaxUint32)
	for b := range bounds {
		b.Used += p.keptUnder(b.Subject)[b.Resource]
		times = min(times, b.Left()/b.Need)
	}
	return times
}

// KeptQuota is how much of a bound all room that is kept will take.
func (p *Preemptions) KeptQuota(b QuotaBound) uint64 { return p.keptUnder(b.Subject)[b.Resource] }

// KeptQuotaOf is how much of a resource the room that is kept for one job will take.
func (p *Preemptions) KeptQuotaOf(j *Job, r QuotaResource) (amount uint64) {
	for _, k := range p.KeptFor(j.ID) {
		amount += amountsOnWorker(j, p.workers.get(k.Worker), k.Count, k.Numbers)[r]
	}
	return amount
}

// keptUnder sums up the room that is kept for the jobs of a user, group or queue, or in a pool.
func (p *Preemptions) keptUnder(of Subject) (sum quotaAmounts) {
	for _, rooms := range p.byWorker {
		for _, k := range rooms {
			j := p.jobs.byID[k.Job]
			if j == nil || of != UserSubject(j.User) && of != GroupSubject(j.Spec.GetGroup()) && of != QueueSubject(j.Spec.GetQueue()) &&
				of != PoolSubject(PoolOfEntry(j, k.Pool)) {
				continue
			}
			sum.add(amountsOnWorker(j, p.workers.get(k.Worker), k.Count, k.Numbers), 1)
		}
	}
	return sum
}

// Staying counts the tasks of a lease that were neither told to stop nor asked back, and those of them that
// run. The room of the others comes free without another decision.
func (p *Preemptions) Staying(l *Lease) (tasks, running uint64) {
	j := p.jobs.byID[l.Job]
	switch {
	case j.terminate, j.multiNode != nil && !j.multiNode.Active(), l.halt != nil && l.halt.set == nil:
		return 0, 0
	case l.halt == nil && l.returnRequested.Empty() && j.stopping.Empty():
		return l.remaining.Len(), l.running.Len()
	}
	started, waiting := l.running.Clone(), l.Unstarted(math.MaxUint64)
	started.Subtract(j.stopping)
	if l.halt != nil {
		started.Subtract(l.halt.set)
		waiting.Subtract(l.halt.set)
	}
	return started.Len() + waiting.Len(), started.Len()
}

// MayPreempt reports whether a running task has not been told to stop, and would run again if it were.
func (p *Preemptions) MayPreempt(t Task) bool {
	return t.Job.Live() && t.Lease.haltOf(t.Index) == nil && !t.Job.killing.Contains(t.Index) && t.Lease.Attempt < math.MaxUint16
}

// Unsaved returns how many milliseconds of a running task's work would be done again if it were stopped now
// (Unix milliseconds) and saved nothing more.
func (p *Preemptions) Unsaved(t Task, now int64) int64 {
	us := uint64(max(now-t.Started, 0)) * 1000
	return int64(p.repeatedUS(t.Job, t.Index, uint16(min(t.Lease.Attempt, math.MaxUint16)), t.Started, us) / 1000)
}

// repeatedUS returns how many of the us microseconds of an attempt are not saved.
func (p *Preemptions) repeatedUS(j *Job, i uint64, attempt uint16, start int64, us uint64) uint64 {
	return j.unsavedTime(i, attempt, start, us, p.workers.ready > 1)
}

// WasPreempted reports whether the attempt before that of a running task was stopped for another job.
func (p *Preemptions) WasPreempted(t Task) bool {
	if m := t.Job.multiNode; m != nil {
		return m.end.forJob != 0
	}
	if t.Lease.Attempt == 1 {
		return false
	}
	c, _ := t.Job.recordOf(t.Index)
	before := c.history[uint16(t.Index&(chunkLen-1))]
	return len(before) > 0 && attemptPreemptedFor(t.Job, &before[len(before)-1]) != ""
}

func attemptPreemptedFor(j *Job, r *record) string {
	return preemptedFor(strings.TrimPrefix(j.reasons[r.reason].status, "Stopped: ")) // as a rank has it
}

// StoppingFor returns for whom a running task is being stopped, as in "job 81 of queue urgent"; "" if it is
// not, or for another reason.
func (p *Preemptions) StoppingFor(t Task) string {
	if m := t.Job.multiNode; m != nil && m.Phase == MultiNodeEnding {
		return preemptedFor(m.end.status)
	}
	if h := t.Lease.haltOf(t.Index); h != nil {
		return preemptedFor(h.status)
	}
	return ""
}

// LastStop returns for which job tasks of a lease were last told to stop, and when, in Unix milliseconds. Either is 0
// if there is none or it is unknown.
func (p *Preemptions) LastStop(l *Lease) (forJob uint64, at int64) {
	if m := p.jobs.byID[l.Job].multiNode; m != nil && m.Phase == MultiNodeEnding {
		return m.end.forJob, m.end.at
	}
	if l.halt == nil {
		return 0, 0
	}
	return l.halt.forJob, l.halt.at
}

// Preemption is how a task was stopped for another job.
type Preemption struct {
	// For is as in "job 81 of queue urgent".
	For string
	// RepeatedMS is how much of its work is done again.
	RepeatedMS int64
	// Checkpoint: it goes on from one.
	Checkpoint bool
	// Records: it has records of a map that stay done.
	Records bool
}

// Last returns how the last attempt of a task that waits was preempted; false: it was not.
func (p *Preemptions) Last(j *Job, i uint64) (Preemption, bool) {
	_, r := j.recordOf(i)
	if r.phase() != phaseWaiting {
		return Preemption{}, false
	}
	us := p.repeatedUS(j, i, r.attempt, j.Created+r.start(), unpackDuration(r.duration))
	v := j.checkpointOf(i)
	last := Preemption{For: attemptPreemptedFor(j, &r), RepeatedMS: int64(us / 1000), Checkpoint: v.number > 0 && (!v.optional || p.workers.ready <= 1)}
	last.Records = len(j.DoneRecords(i)) > 0
	return last, last.For != ""
}

// FirstReady returns at most limit of the job's ready tasks, from the lowest. Those that were preempted are
// among the first, since tasks start in that order.
func (p *Preemptions) FirstReady(j *Job, limit uint64) []sharding.Run {
	return j.ready.AppendFront(nil, limit)
}

// keepRoom applies a KeepRoom entry.
func (p *Preemptions) keepRoom(op *journalv1.KeepRoom) (Result, error) {
	for _, m := range op.GetRooms() {
		if err := p.checkRoom(op.GetJob(), m); err != nil {
			return Result{}, err
		}
		if m.GetCount() > 0 && p.jobs.byID[op.GetJob()] == nil {
			return Result{}, fmt.Errorf("room for job %d: %w", op.GetJob(), ErrNotFound)
		}
	}
	for _, m := range op.GetRooms() {
		p.setRoom(op.GetJob(), m)
	}
	for _, m := range op.GetLost() {
		p.addLoss(m)
	}
	return Result{}, nil
}

func (p *Preemptions) checkRoom(job uint64, m *journalv1.KeptRoom) error {
	if p.workers.get(m.GetWorker()) == nil {
		return fmt.Errorf("room for job %d on worker %d: %w", job, m.GetWorker(), ErrNotFound)
	}
	j := p.jobs.byID[job]
	if j == nil {
		return nil
	}
	count, nodes := 0, uint32(0)
	if j.multiNode != nil {
		count, nodes = int(m.GetCount()), j.multiNode.LeastNodes()
	}
	if len(m.GetNumbers()) != count || slices.ContainsFunc(m.GetNumbers(), func(n uint32) bool { return n >= nodes }) {
		return fmt.Errorf("room for job %d on worker %d: %w: %d nodes with the numbers %v", job, m.GetWorker(), ErrInvalid, m.GetCount(), m.GetNumbers())
	}
	return nil
}

func (p *Preemptions) setRoom(job uint64, m *journalv1.KeptRoom) {
	k := KeptRoom{Job: job, Worker: m.GetWorker(), Count: m.GetCount(), Numbers: m.GetNumbers(), Pool: m.GetPool()}
	at, _ := slices.BinarySearch(p.byJob[job], k.Worker)
	switch i := p.roomPosition(job, k.Worker); {
	case i >= 0 && k.Count > 0:
		p.byWorker[k.Worker][i] = k
	case i >= 0:
		if p.byWorker[k.Worker] = slices.Delete(p.byWorker[k.Worker], i, i+1); len(p.byWorker[k.Worker]) == 0 {
			delete(p.byWorker, k.Worker)
		}
		if p.byJob[job] = slices.Delete(p.byJob[job], at, at+1); len(p.byJob[job]) == 0 {
			delete(p.byJob, job)
		}
	case k.Count > 0:
		if p.byJob == nil {
			p.byWorker, p.byJob = map[uint32][]KeptRoom{}, map[uint64][]uint32{}
		}
		p.byWorker[k.Worker] = append(p.byWorker[k.Worker], k)
		p.byJob[job] = slices.Insert(p.byJob[job], at, k.Worker)
	}
}

func (p *Preemptions) addLoss(m *journalv1.LostWork) {
	p.tasks += m.GetTasks()
	p.taskMS += m.GetTaskMs()
	minute := p.step.now / minuteMS
	p.recent = slices.DeleteFunc(p.recent, func(o minuteLoss) bool { return o.minute < minute-60 })
	if i := slices.IndexFunc(p.recent, func(o minuteLoss) bool { return o.minute == minute && o.pool == m.GetPool() }); i >= 0 {
		p.recent[i].cpuMilliMS += m.GetCpuMilliMs()
		return
	}
	p.recent = append(p.recent, minuteLoss{minute, m.GetPool(), m.GetCpuMilliMs()})
}

// snapshot returns nil if nothing was ever preempted.
func (p *Preemptions) snapshot() *journalv1.SnapshotPreemptions {
	if !p.KeepsRoom() && len(p.recent) == 0 {
		return nil
	}
	m := &journalv1.SnapshotPreemptions{Tasks: p.tasks, TaskMs: p.taskMS}
	for _, worker := range slices.Sorted(maps.Keys(p.byWorker)) {
		for _, k := range p.byWorker[worker] {
			m.Kept = append(m.Kept, &journalv1.KeepRoom{Job: k.Job, Rooms: []*journalv1.KeptRoom{{Worker: worker, Count: k.Count, Numbers: k.Numbers, Pool: k.Pool}}})
		}
	}
	for _, o := range p.recent {
		m.Recent = append(m.Recent, &journalv1.SnapshotLostWork{Minute: o.minute, Pool: o.pool, CpuMilliMs: o.cpuMilliMS})
	}
	return m
}

// restore reads what snapshot has written, after workers and jobs.
func (p *Preemptions) restore(m *journalv1.SnapshotPreemptions) error {
	p.tasks, p.taskMS = m.GetTasks(), m.GetTaskMs()
	for _, op := range m.GetKept() {
		for _, room := range op.GetRooms() {
			if err := p.checkRoom(op.GetJob(), room); err != nil {
				return err
			}
			p.setRoom(op.GetJob(), room)
		}
	}
	for _, o := range m.GetRecent() {
		p.recent = append(p.recent, minuteLoss{o.GetMinute(), o.GetPool(), o.GetCpuMilliMs()})
	}
	return nil
}

// check is the part of CheckInvariants about kept room.
func (p *Preemptions) check() error {
	rooms := 0
	for job, workers := range p.byJob {
		if len(workers) == 0 || !slices.IsSorted(workers) || slices.ContainsFunc(workers, func(w uint32) bool { return p.roomPosition(job, w) < 0 }) {
			return fmt.Errorf("room for job %d is listed on workers %v", job, workers)
		}
		rooms += len(workers)
	}
	for worker, kept := range p.byWorker {
		if len(kept) == 0 || slices.ContainsFunc(kept, func(k KeptRoom) bool { return k.Count == 0 || k.Worker != worker }) {
			return fmt.Errorf("worker %d keeps the room %v", worker, kept)
		}
		rooms -= len(kept)
	}
	if rooms != 0 {
		return fmt.Errorf("jobs list %d more kept rooms than workers", rooms)
	}
	return nil
}
