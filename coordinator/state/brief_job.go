// SPDX-License-Identifier: Apache-2.0

package state

import (
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// BriefJob is a job with all that a brief description of it needs from the rest of the state. One from State.Brief
// is valid until the next entry. One from a JobCopier never changes, and any goroutine may read it.
type BriefJob struct {
	*Job
	// Open is SharePolicy.open.
	Open bool

	// live is nil in a copy, which has the fields below instead.
	live *State
	// leased has the tasks in leases. It is nil if those are all that neither wait for a slot nor have ended.
	leased *sharding.Set
	// nodeNames is by the number of the worker.
	nodeNames []string
	imageIDs  map[uint32]string
}

// Brief returns nil if there is no such job.
func (s *State) Brief(job uint64) *BriefJob {
	j := s.Job(job)
	if j == nil {
		return nil
	}
	return &BriefJob{Job: j, Open: s.shares.Policy().GetOpen(), live: s}
}

// ImageIDs is State.ImageIDs, for a job with tasks that are starting. The map must not be written to.
func (b *BriefJob) ImageIDs() map[uint32]string {
	if b.live != nil {
		return b.live.ImageIDs(b.Job)
	}
	return b.imageIDs
}

func (b *BriefJob) isLeased(j *Job, i uint64) bool {
	if b.live != nil {
		return b.live.leases.isLeased(j, i)
	}
	return b.leased == nil || b.leased.Contains(i)
}

func (b *BriefJob) nodeName(worker uint32) string {
	switch {
	case b.live != nil:
		if w := b.live.workers.get(worker); w != nil {
			return w.Name()
		}
	case int(worker) < len(b.nodeNames):
		return b.nodeNames[worker]
	}
	return ""
}

// DescribeTask is State.Task without output, metric, checkpoint and the use of GPUs.
func (b *BriefJob) DescribeTask(i uint64) *volleyv1.Child {
	c, r := b.recordOf(i)
	p := b.newChild(i)
	p.State = b.taskState(i, &r, b)
	p.StatusReason = b.taskStatusReason(i, &r)
	p.Terminated = b.isTaskTerminated(i, p.GetStatusReason())
	if c == nil || r.phase() == phaseNone || b.IsFlow() {
		return p
	}
	add := func(r *record) {
		a := &volleyv1.Attempt{}
		b.fillAttempt(a, r)
		fillAttemptWarnings(a, b.Job, r)
		a.Node = b.nodeName(r.worker)
		if r.exit != noExit {
			a.ExitCode = new(int32(r.exit))
		}
		p.Attempts = append(p.Attempts, a)
	}
	earlier := c.history[uint16(i&(chunkLen-1))]
	for n := range earlier {
		add(&earlier[n])
	}
	add(&r)
	if r.phase() == phaseReused { // such a job is never copied
		b.live.describeReuse(p, b.Job, i)
	}
	return p
}
