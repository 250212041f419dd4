// SPDX-License-Identifier: Apache-2.0

package state

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Job is one job of the state. Readers outside this package must treat it as
// immutable and must not keep it beyond the call that they got it in.
type Job struct {
	epoch uint64

	ID    uint64
	Spec  *volleyv1.JobSpec
	Size  uint64
	Array bool
	Key   string // idempotency key
	User  string // who submitted it; empty: not known
	Shape Shape
	Place Place

	Created, Started, Stopped int64
	// terminal: every task has ended. Not derived from Stopped: a rerun clears it, and
	// Stopped keeps the time of the last end.
	terminal bool

	// Invariant: ready, cancelled, depFailed and the remaining sets of the
	// job's leases are disjoint.
	ready     *sharding.Set
	cancelled *sharding.Set
	depFailed *sharding.Set
	// killing has tasks that were cancelled by index while leased. Those of them in
	// stopping are stopped even if they run already (terminate).
	killing, stopping *sharding.Set
	// reclaimed has tasks that were stopped once because their GPUs were idle; nil:
	// none.
	reclaimed *sharding.Set
	// packing is set for jobs that share GPUs automatically (`gpu: auto`).
	packing *Packing

	// cancel and terminate hold for the whole job: what comes back unstarted
	// is cancelled, and nothing is retried.
	cancel, terminate bool
	cancelReason      string

	leases idList
	// fence: no tasks are added to leases with a smaller number, see loseTasks.
	fence uint64
	// Counters of tasks, so that nothing has to iterate over them.
	leased, running, succeeded, failed, skipped uint64
	// slots is the sum of min(parallel, remaining) over the leases.
	slots uint64
	// leasesWaitingForPermits counts leases with slots that are unused for want of permits.
	leasesWaitingForPermits int

	depends []*journalv1.Depend
	// satisfied has a bit for each of depends. It stays set when the dependency is run
	// again.
	satisfied  uint64
	sequential bool
	dependents []uint64 // jobs that depend on this one, ascending

	reasons   []reason
	reasonIdx map[reason]uint16

	chunks map[uint64]*chunk

	// multiNode is set for multi-node jobs, whose tasks are ranks.
	multiNode *MultiNode

	best     Best
	taskUS   uint64 // sum of durations of ended attempts
	attempts uint64 // ended attempts
	stale    uint64 // results refused because their lease was lost
	lostRuns uint64 // attempts lost with their worker
	// shownReasons: retry rules match the reasons that users are shown, too.
	shownReasons bool
	// countInterruptions: count the attempts that were cut short with their machine, and
	// the task time, in microseconds, that had to be repeated.
	countInterruptions        bool
	interruptions, repeatedUS uint64
	cost                      money
	// timedSaves counts the checkpoints with a reported duration; savingMS is their sum.
	timedSaves, savingMS uint64
	// KeptDone: results were reused although the program may have changed.
	KeptDone bool
	// origins says where reused results come from, ascending; it is not changed after the
	// submit.
	origins []originRun
}

type reason struct{ status, detail string }

// Best is the best task by the job's metric.
type Best struct {
	OK    bool
	Index uint64
	Value float64
}

// Name of the job.
func (j *Job) Name() string { return j.Spec.GetName() }

// IDString is the public job id.
func (j *Job) IDString() string { return strconv.FormatUint(j.ID, 10) }

// Terminal says that every task has ended.
func (j *Job) Terminal() bool { return j.terminal }

// Ready is the number of tasks that may be leased now.
func (j *Job) Ready() uint64 { return j.ready.Len() }

// NextReady says which attempt the first ready tasks would run as, and
// how many successive ready tasks (at most limit) would run as the same:
// a grant carries one attempt number.
func (j *Job) NextReady(limit uint64) (runs []sharding.Run, attempt uint32) {
	runs = j.mayShare(j.ready).AppendFront(nil, limit)
	if len(runs) == 0 {
		return nil, 0
	}
	attempt = uint32(j.attemptOf(runs[0].First)) + 1
	for n, r := range runs {
		for i := r.First; i < r.End(); i++ {
			if i&(chunkLen-1) == 0 || i == r.First {
				if j.chunks[i>>chunkBits] == nil {
					// A whole untouched chunk: attempt 1.
					if attempt != 1 {
						return cutRuns(runs, n, i), attempt
					}
					i |= chunkLen - 1
					continue
				}
			}
			if uint32(j.attemptOf(i))+1 != attempt {
				return cutRuns(runs, n, i), attempt
			}
		}
	}
	return runs, attempt
}

// allAtAttempt says whether the next attempt of every task of the set is the given
// one. What it costs depends on the tasks that have records.
func (j *Job) allAtAttempt(set *sharding.Set, attempt uint32) bool {
	if attempt != 1 && set.Len() > uint64(len(j.chunks))*chunkLen {
		return false // more than ever ran
	}
	at := func(first, end uint64) bool {
		for i := first; i < end; i++ {
			if uint32(j.attemptOf(i))+1 != attempt {
				return false
			}
		}
		return true
	}
	for r := range set.Ranges() {
		if (r.Count>>chunkBits)+1 > uint64(len(j.chunks)) { // attempt 1, as more than ever ran
			for base := range j.chunks {
				first, end := base<<chunkBits, (base+1)<<chunkBits
				if !at(max(first, r.First), min(end, r.End())) {
					return false
				}
			}
			if attempt == 1 {
				continue
			}
		}
		for i := r.First; i < r.End(); {
			end := min((i|(chunkLen-1))+1, r.End())
			if j.chunks[i>>chunkBits] == nil && attempt != 1 || j.chunks[i>>chunkBits] != nil && !at(i, end) {
				return false
			}
			i = end
		}
	}
	return true
}

// cutRuns cuts the list before index i, which lies in run n.
func cutRuns(runs []sharding.Run, n int, i uint64) []sharding.Run {
	runs = runs[:n+1]
	runs[n].Count = i - runs[n].First
	if runs[n].Count == 0 {
		runs = runs[:n]
	}
	return runs
}

// attemptOf is the number of the task's last attempt, 0 if none was made.
func (j *Job) attemptOf(i uint64) uint16 {
	if c := j.chunks[i>>chunkBits]; c != nil {
		return c.recs[i&(chunkLen-1)].attempt
	}
	return 0
}

// Slots is how many tasks of the job may be running now by its leases.
func (j *Job) Slots() uint64 { return j.slots }

// ConcurrencyLeft is how many more tasks the job's own concurrency allows.
func (j *Job) ConcurrencyLeft() uint64 {
	if j.Spec.GetConcurrency() == 0 {
		return math.MaxUint32
	}
	return j.Spec.GetConcurrency() - min(j.slots, j.Spec.GetConcurrency())
}

// MeanDuration of ended attempts in microseconds; 0: none has ended.
func (j *Job) MeanDuration() uint64 {
	if j.attempts == 0 {
		return 0
	}
	return max(j.taskUS/j.attempts, 1)
}

// Leases of the job by number, ascending.
func (j *Job) Leases() []uint64 { return j.leases.list() }

// MayExtend says that a grant may add first attempts to the lease.
func (j *Job) MayExtend(l *Lease) bool {
	return l.Job == j.ID && l.Attempt == 1 && l.ID >= j.fence && l.halt == nil
}

// Depends lists the dependencies with their ids resolved.
func (j *Job) Depends() []*journalv1.Depend { return j.depends }

// UnsatisfiedDependencies is how many whole-job dependencies are not yet satisfied.
func (j *Job) UnsatisfiedDependencies() int {
	n := 0
	for i, d := range j.depends {
		if d.GetJob() != 0 && d.GetType() != nToN && j.satisfied>>i&1 == 0 {
			n++
		}
	}
	return n
}

// Best task by the job's metric.
func (j *Job) Best() Best { return j.best }

// State of the job as a whole.
func (j *Job) State() volleyv1.JobState {
	switch {
	case j.multiNode != nil:
		return j.multiNodeState()
	case j.terminal && j.failed > 0:
		return volleyv1.JobState_JOB_STATE_FAILED
	case j.terminal:
		return volleyv1.JobState_JOB_STATE_SUCCEEDED
	case j.running > 0, j.Array && j.attempts > 0:
		return volleyv1.JobState_JOB_STATE_RUNNING
	case j.leased > 0:
		return volleyv1.JobState_JOB_STATE_STARTING
	case !j.ready.Empty():
		return volleyv1.JobState_JOB_STATE_RUNNABLE
	default:
		return volleyv1.JobState_JOB_STATE_PENDING
	}
}

func (j *Job) pending() uint64 {
	size := j.Size
	if j.multiNode != nil {
		if j.terminal {
			return 0 // ranks that no attempt had need of
		}
		size = j.presentRanks()
	}
	return size - j.ready.Len() - j.leased - j.succeeded - j.failed
}

// clone copies what a mutation may write to, see writableJob.
func (j *Job) clone(epoch uint64) *Job {
	n := *j
	n.epoch = epoch
	n.ready, n.cancelled = j.ready.Clone(), j.cancelled.Clone()
	n.depFailed, n.killing, n.stopping = j.depFailed.Clone(), j.killing.Clone(), j.stopping.Clone()
	if j.reclaimed != nil {
		n.reclaimed = j.reclaimed.Clone()
	}
	n.packing = j.packing.clone()
	n.leases = j.leases.clone()
	if j.multiNode != nil {
		g := *j.multiNode
		n.multiNode = &g
	}
	n.dependents = slices.Clone(j.dependents)
	n.reasons = slices.Clone(j.reasons)
	// reasonIdx is not part of a snapshot and may be shared.
	n.chunks = maps.Clone(j.chunks)
	return &n
}

// clearTaskMarks removes an ended task from the sets that say how to stop or place it.
func (j *Job) clearTaskMarks(i uint64) {
	j.killing.Remove(i)
	j.stopping.Remove(i)
	if j.reclaimed != nil {
		j.reclaimed.Remove(i)
	}
	if j.packing != nil {
		j.packing.alone.Remove(i)
	}
}

// writableRecord returns the task's record for writing.
func (j *Job) writableRecord(i uint64) (*chunk, uint16, *record) {
	k := uint16(i & (chunkLen - 1))
	c := j.chunks[i>>chunkBits]
	switch {
	case c == nil:
		c = newChunk(j.epoch, j.Size, i&^(chunkLen-1))
		j.chunks[i>>chunkBits] = c
	case c.epoch != j.epoch:
		c = c.clone(j.epoch)
		j.chunks[i>>chunkBits] = c
	}
	return c, k, &c.recs[k]
}

// recordOf returns the task's record for reading; the zero record if it has none.
func (j *Job) recordOf(i uint64) (*chunk, record) {
	if c := j.chunks[i>>chunkBits]; c != nil {
		return c, c.recs[i&(chunkLen-1)]
	}
	return nil, record{}
}

// maxReasons bounds the table of different reasons; the last entry stands for
// all that came later. A job whose every task fails with a text of its own
// must not grow the state without bound.
const maxReasons = 4096

func (j *Job) internReason(status, detail string) uint16 {
	r := reason{status, detail}
	if j.reasonIdx == nil {
		j.reasonIdx = make(map[reason]uint16)
		for i, r := range j.reasons {
			j.reasonIdx[r] = uint16(i)
		}
	}
	if i, ok := j.reasonIdx[r]; ok && int(i) < len(j.reasons) && j.reasons[i] == r {
		return i
	}
	if len(j.reasons) >= maxReasons-1 {
		r = reason{status, "more than 4,095 different reasons in this job: see the task's log"}
		if i := slices.Index(j.reasons, r); i >= 0 {
			return uint16(i)
		}
		if len(j.reasons) >= maxReasons+64 {
			return uint16(len(j.reasons) - 1)
		}
	}
	j.reasons = append(j.reasons, r)
	i := uint16(len(j.reasons) - 1)
	j.reasonIdx[r] = i
	return i
}

func (j *Job) hasTaskDeps() bool {
	if j.sequential {
		return true
	}
	for _, d := range j.depends {
		if d.GetType() == nToN {
			return true
		}
	}
	return false
}

// taskDone says whether task i has succeeded.
func (j *Job) taskDone(i uint64) bool {
	_, r := j.recordOf(i)
	return r.phase() == phaseSucceeded || r.phase() == phaseSkipped
}

// taskFailed says whether task i has failed for good.
func (j *Job) taskFailed(i uint64) bool {
	_, r := j.recordOf(i)
	return r.phase() == phaseFailed || j.cancelled.Contains(i) || j.depFailed.Contains(i)
}

// Satisfied says that the n-th dependency holds for good.
func (j *Job) Satisfied(n int) bool { return j.satisfied>>n&1 == 1 }

// WaitsForPermits says that granted tasks of the job wait for permits. Granting more would not
// make more of them run.
func (j *Job) WaitsForPermits() bool { return j.leasesWaitingForPermits > 0 }

// FirstLease is the oldest lease of the job; 0: it has none.
func (j *Job) FirstLease() uint64 {
	for id := range j.leases.all() {
		return id
	}
	return 0
}

// Blocks lists the blocks of neighbouring tasks of which one at least has a
// record, in no order. A reader of 10^8 tasks goes through them a few at a
// time: one walk would stop the engine for seconds.
func (j *Job) Blocks() []uint64 {
	list := make([]uint64, 0, len(j.chunks))
	for base := range j.chunks {
		list = append(list, base)
	}
	return list
}

// AddSucceeded adds the tasks of a block that have succeeded to the set, with those whose
// result was taken over if takenOver is set.
func (j *Job) AddSucceeded(set *sharding.Set, block uint64, takenOver bool) {
	c := j.chunks[block]
	if c == nil {
		return
	}
	for k := range c.recs {
		if p := c.recs[k].phase(); p == phaseSucceeded || p == phaseSkipped && takenOver {
			set.Add(block<<chunkBits + uint64(k))
		}
	}
}

// AddFailed adds the tasks of a block that have run and failed to the set.
func (j *Job) AddFailed(set *sharding.Set, block uint64) {
	c := j.chunks[block]
	if c == nil {
		return
	}
	for k := range c.recs {
		if c.recs[k].phase() == phaseFailed {
			set.Add(block<<chunkBits + uint64(k))
		}
	}
}

// AddChangedInput adds the tasks of a block that have succeeded while an input was not what was
// submitted: their results are not those of the job's inputs.
func (j *Job) AddChangedInput(set *sharding.Set, block uint64) {
	c := j.chunks[block]
	if c == nil || !j.HasChangedInput() {
		return
	}
	for k := range c.recs {
		if r := &c.recs[k]; r.phase() == phaseSucceeded && j.reasons[r.reason].changedInput() {
			set.Add(block<<chunkBits + uint64(k))
		}
	}
}

// HasChangedInput reports whether there may be any that AddChangedInput adds.
func (j *Job) HasChangedInput() bool { return slices.ContainsFunc(j.reasons, reason.changedInput) }

func (r reason) changedInput() bool { return strings.Contains(r.detail, sharding.ChangedInput) }

// AddEnded adds the tasks of a block that have ended, after they ran or in
// place of it, to the set.
func (j *Job) AddEnded(set *sharding.Set, block uint64) {
	c := j.chunks[block]
	if c == nil {
		return
	}
	for k := range c.recs {
		if c.recs[k].phase().terminal() {
			set.Add(block<<chunkBits + uint64(k))
		}
	}
}

// AddNeverRun adds the tasks that have ended and will not run: cancelled, or
// behind a dependency that failed.
func (j *Job) AddNeverRun(set *sharding.Set) {
	set.Union(j.cancelled)
	set.Union(j.depFailed)
}

// Live says that the job has not ended, and was not told to.
func (j *Job) Live() bool { return !j.terminal && !j.cancel }

// NextTouched is the first task from i on that may be running or have ended;
// the size of the job if there is none. It costs the number of blocks, not the
// number of tasks.
func (j *Job) NextTouched(i uint64) uint64 {
	if j.chunks[i>>chunkBits] != nil {
		return min(i, j.Size)
	}
	next := uint64(math.MaxUint64)
	for base := range j.chunks {
		if first := base << chunkBits; first > i {
			next = min(next, first)
		}
	}
	for _, set := range []*sharding.Set{j.cancelled, j.depFailed} {
		for r := range set.Ranges() {
			if r.End() > i {
				next = min(next, max(r.First, i))
				break
			}
		}
	}
	return min(next, j.Size)
}

// AppendRanked appends the tasks of a block that have succeeded with a
// value of the job's metric.
func (j *Job) AppendRanked(list []Best, block uint64) []Best {
	c := j.chunks[block]
	if c == nil {
		return list
	}
	for k, v := range c.metric {
		if p := c.recs[k].phase(); !math.IsNaN(v) && (p == phaseSucceeded || p == phaseSkipped) {
			list = append(list, Best{OK: true, Index: block<<chunkBits + uint64(k), Value: v})
		}
	}
	return list
}

// Reported is what a task has told that another job takes over.
type Reported struct {
	Index  uint64
	Output []byte
	// Stored says where the output is if it is not here.
	Stored StoredOutput
	// Value is that of the job's metric; NaN: there is none.
	Value float64
	// OfMetric: the value is that of the metric that was asked for.
	OfMetric bool
}

// AppendReported appends the tasks of a run that have told something, out of one
// block, and answers with the first index after it.
func (j *Job) AppendReported(list []Reported, run sharding.Run, metric string) ([]Reported, uint64) {
	end := min(run.End(), (run.First|(chunkLen-1))+1)
	c := j.chunks[run.First>>chunkBits]
	if c == nil {
		return list, max(end, min(run.End(), j.NextTouched(run.First)))
	}
	if c.output == nil && c.metric == nil && c.stored == nil {
		return list, end
	}
	same := j.Spec.GetMetric().GetName() == metric
	for i := run.First; i < end; i++ {
		k := i & (chunkLen - 1)
		r := Reported{Index: i, Value: math.NaN()}
		if c.output != nil {
			r.Output = c.output[k]
		}
		if c.metric != nil {
			r.Value = c.metric[k]
		}
		r.Stored = c.stored[uint16(k)]
		if len(r.Output) == 0 && r.Stored.Length == 0 && math.IsNaN(r.Value) {
			continue
		}
		r.OfMetric = same && !math.IsNaN(r.Value)
		if r.OfMetric && c.recs[k].phase() == phaseSkipped {
			// Earlier versions took the value over whatever it was of.
			_, r.OfMetric = j.RanBy(i)
		}
		list = append(list, r)
	}
	return list, end
}

// updateBest keeps the best value of the job's metric. On a tie the lower index
// wins, so that the result does not depend on the order of finishing.
func (j *Job) updateBest(i uint64, v float64) {
	if math.IsNaN(v) || j.Spec.GetMetric().GetName() == "" {
		return
	}
	better := v < j.best.Value
	if j.Spec.GetMetric().GetGoal() == volleyv1.Goal_GOAL_MAX {
		better = v > j.best.Value
	}
	if !j.best.OK || better || v == j.best.Value && i < j.best.Index {
		j.best = Best{OK: true, Index: i, Value: v}
	}
}
