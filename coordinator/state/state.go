// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// MaxOutput is the longest output of one task that is kept, in bytes.
const MaxOutput = 64 << 10

// Refusals of entries. They are matched with errors.Is and mapped to gRPC codes
// by the callers.
var (
	ErrNotFound = errors.New("not found")
	ErrInvalid  = errors.New("invalid")
	ErrConflict = errors.New("conflict")
	// ErrExists is the conflict of what is to be made with one of its name.
	ErrExists = fmt.Errorf("%w: it exists already", ErrConflict)
	// ErrOvertaken: a Hello came after a later one of the same process.
	ErrOvertaken = errors.New("overtaken")
	// ErrUnknownEntry: the journal holds something that this version cannot
	// apply. The node must stop: going on would let its state differ.
	ErrUnknownEntry = errors.New("unknown journal entry")
)

// State is everything that the cluster knows. See the package comment for the
// contract.
type State struct {
	// epoch grows with every Freeze. A job or chunk of an older epoch belongs
	// to a frozen copy and is cloned before it is written to.
	epoch uint64

	now          int64
	outputsMoved uint64 // see Moved
	clusterID    string
	format       uint32

	nextJob, nextLease uint64
	nextWorker         uint32

	jobs          map[uint64]*Job
	byName        map[string][]uint64 // ascending
	byKey         map[string]uint64
	workers       []*Worker // by number; [0] is nil
	activeWorkers []*Worker // those that are not forgotten, by number
	byNode        map[string]uint32
	leases        map[uint64]*Lease
	// retired are leases that were lost with their worker, with their job: late results
	// under them are refused and counted for it.
	retired map[uint64]uint64
	// endedJobs lists terminal jobs in the order of ending.
	endedJobs []uint64
	liveJobs  int

	classes []*Class
	// heldMultiNodeJobs are the jobs in phase MultiNodeHeld.
	heldMultiNodeJobs map[uint64]struct{}

	// dirtyWorkers have changed or may have more room since TakeDirtyWorkers.
	dirtyWorkers numbers
	// backlog has, by job, the leases that hold more tasks than may run at once. An idle
	// worker could run those, when the job has no others ready.
	backlog map[uint64]map[uint64]struct{}
	// readyWorkers counts workers with status NodeReady; free sorts them by room.
	readyWorkers int
	free         freeOrder

	// endingWorkers counts the workers with endsAt set.
	endingWorkers int
	spot          spotAccount

	access Access
	limits Limits
	queues map[string]*volleyv1.Queue

	effects []Effect
	// faultinject is nil but in the simulator, see Plant.
	faultinject faultinjector
}

// New is the state of an empty cluster.
func New() *State {
	return &State{
		format: BaseFormat, nextJob: 1, nextLease: 1, nextWorker: 1,
		jobs: map[uint64]*Job{}, byName: map[string][]uint64{}, byKey: map[string]uint64{},
		workers: []*Worker{nil}, byNode: map[string]uint32{}, leases: map[uint64]*Lease{},
		heldMultiNodeJobs: map[uint64]struct{}{}, retired: map[uint64]uint64{},
		backlog: map[uint64]map[uint64]struct{}{}, access: newAccess(), limits: newLimits(), queues: map[string]*volleyv1.Queue{},
	}
}

// Now is the time of the last entry, in Unix milliseconds.
func (s *State) Now() int64 { return s.now }

// ClusterID as given by the first entry.
func (s *State) ClusterID() string { return s.clusterID }

// Job by number; nil if there is none.
func (s *State) Job(id uint64) *Job { return s.jobs[id] }

// JobIDs of all jobs, ascending: the order of submission.
func (s *State) JobIDs() []uint64 { return slices.Sorted(maps.Keys(s.jobs)) }

// allJobs iterates over all jobs in the order of submission.
func (s *State) allJobs(yield func(*Job) bool) {
	for _, id := range s.JobIDs() {
		if !yield(s.jobs[id]) {
			return
		}
	}
}

// countLive adds n to the number of jobs that have not ended, of which the job is one.
func (s *State) countLive(j *Job, n int) {
	s.liveJobs += n
	s.limits.countJob(j.Spec, n)
}

// Jobs is the number of jobs, LiveJobs that of those not terminal.
func (s *State) Jobs() int { return len(s.jobs) }

// LiveJobs is the number of jobs that are not terminal.
func (s *State) LiveJobs() int { return s.liveJobs }

// JobsNamed lists the jobs of a name, oldest first.
func (s *State) JobsNamed(name string) []uint64 { return s.byName[name] }

// JobByKey finds a job by its idempotency key.
func (s *State) JobByKey(key string) (uint64, bool) {
	id, ok := s.byKey[key]
	return id, ok
}

// LastJob is the number of the newest job; 0: none was ever submitted.
func (s *State) LastJob() uint64 { return s.nextJob - 1 }

// EndedJobs lists terminal jobs in the order of ending.
func (s *State) EndedJobs() []uint64 { return s.endedJobs }

// Access says who may call the cluster.
func (s *State) Access() *Access { return &s.access }

// Limits are the cluster-wide limits.
func (s *State) Limits() *Limits { return &s.limits }

// Lease by number; nil if it is not current.
func (s *State) Lease(id uint64) *Lease { return s.leases[id] }

// Worker by number; nil if there is none.
func (s *State) Worker(num uint32) *Worker {
	if int(num) >= len(s.workers) {
		return nil
	}
	return s.workers[num]
}

// WorkerByNode finds a worker by its stable id; nil if there is none.
func (s *State) WorkerByNode(node string) *Worker { return s.Worker(s.byNode[node]) }

// Workers lists all that are known, lost ones included, by number. Those that
// were forgotten are not in it.
func (s *State) Workers() []*Worker { return s.activeWorkers }

// ReadyWorkers is the number of workers that take work.
func (s *State) ReadyWorkers() int { return s.readyWorkers }

// TakeDirtyWorkers lists the workers that may have gained room since the last
// call, by number.
func (s *State) TakeDirtyWorkers() []uint32 {
	return s.dirtyWorkers.take()
}

// writableJob returns the job for writing: a copy if a frozen snapshot has the job too.
// nil if there is none.
func (s *State) writableJob(id uint64) *Job {
	j := s.jobs[id]
	if j != nil && j.epoch != s.epoch {
		j = j.clone(s.epoch)
		s.jobs[id] = j
	}
	return j
}

func (s *State) emit(e Effect) { s.effects = append(s.effects, e) }

// Result is what applying an entry gives back to whoever proposed it.
type Result struct {
	// Job is the number of the submitted job.
	Job uint64
	// Existed: the entry changes nothing, because the same was asked for before.
	Existed bool
	// Count of tasks that a rerun made runnable.
	Count uint64
	// Lease that a grant opened or added to.
	Lease uint64
	// Worker number of a Hello.
	Worker uint32
}

// Apply changes the state by one entry and returns its effects, which are
// valid until the next call. On error nothing has changed.
func (s *State) Apply(e *journalv1.Entry) (Result, []Effect, error) {
	s.effects = s.effects[:0]
	format := FormatOf(e)
	if format > maxFormat {
		return Result{}, nil, fmt.Errorf("%w: it is of format %d, this program reads up to %d", ErrFormat, format, maxFormat)
	}
	prev := s.now
	s.now = max(s.now, e.GetTimeMs())
	r, err := s.apply(e)
	switch {
	case err != nil:
		s.now = prev
		return Result{}, nil, err
	case r.Existed:
		// It is not journaled either, and a replay would not know its time.
		s.now = prev
		return r, nil, nil
	}
	s.format = max(s.format, format)
	return r, s.effects, nil
}

func (s *State) apply(e *journalv1.Entry) (Result, error) {
	switch op := e.GetOp().(type) {
	case *journalv1.Entry_Init:
		if s.clusterID != "" {
			return Result{}, fmt.Errorf("init: %w: the cluster has an id already", ErrConflict)
		}
		s.clusterID = op.Init.GetClusterId()
		return Result{}, nil
	case *journalv1.Entry_Submit:
		return s.submit(op.Submit)
	case *journalv1.Entry_Cancel:
		return s.cancel(op.Cancel)
	case *journalv1.Entry_Rerun:
		return s.rerun(op.Rerun)
	case *journalv1.Entry_WorkerHello:
		return s.hello(op.WorkerHello.GetHello())
	case *journalv1.Entry_WorkerReport:
		return s.report(op.WorkerReport)
	case *journalv1.Entry_WorkerLost:
		return s.workerGone(op.WorkerLost.GetNodeId(), op.WorkerLost.GetEpoch(), op.WorkerLost.GetAtMs(), NodeLost, op.WorkerLost.GetSilentMs())
	case *journalv1.Entry_WorkerLeft:
		return s.workerGone(op.WorkerLeft.GetNodeId(), op.WorkerLeft.GetEpoch(), op.WorkerLeft.GetAtMs(), NodeLeft, 0)
	case *journalv1.Entry_WorkerDrain:
		return s.workerDrain(op.WorkerDrain)
	case *journalv1.Entry_WorkerMachine:
		return s.workerMachine(op.WorkerMachine)
	case *journalv1.Entry_NodeDrain:
		return s.nodeDrain(op.NodeDrain)
	case *journalv1.Entry_NodeResume:
		return s.nodeResume(op.NodeResume)
	case *journalv1.Entry_NodeStop:
		return s.nodeStop(op.NodeStop)
	case *journalv1.Entry_NodeForget:
		return s.nodeForget(op.NodeForget)
	case *journalv1.Entry_Grant:
		return s.grant(op.Grant)
	case *journalv1.Entry_GangGrant:
		return s.multiNodeGrant(op.GangGrant)
	case *journalv1.Entry_GangRelease:
		return s.multiNodeRelease(op.GangRelease)
	case *journalv1.Entry_TakeBack:
		return s.takeBack(op.TakeBack)
	case *journalv1.Entry_Purge:
		return s.purge(op.Purge)
	case *journalv1.Entry_DeviceChange:
		return s.deviceChange(op.DeviceChange)
	case *journalv1.Entry_DeviceCordon:
		return s.deviceCordon(op.DeviceCordon)
	case *journalv1.Entry_Preempt:
		return s.preemptTask(op.Preempt)
	case *journalv1.Entry_QueuePut:
		return s.queuePut(op.QueuePut)
	case *journalv1.Entry_QueueDelete:
		return s.queueDelete(op.QueueDelete)
	case *journalv1.Entry_LimitPut:
		return s.limits.put(op.LimitPut, s.emit)
	case *journalv1.Entry_LimitDelete:
		return Result{}, s.limits.delete(op.LimitDelete, s.allJobs, s.emit)
	case *journalv1.Entry_LimitReserve:
		return s.limits.reserve(op.LimitReserve)
	case *journalv1.Entry_LeaseUses:
		return s.leaseUses(op.LeaseUses)
	case *journalv1.Entry_StoreOutputs:
		return s.storeOutputs(op.StoreOutputs)
	case *journalv1.Entry_Access:
		return Result{}, s.access.apply(op.Access, s.now, s.emit)
	default:
		return Result{}, fmt.Errorf("%w (type %T)", ErrUnknownEntry, op)
	}
}
