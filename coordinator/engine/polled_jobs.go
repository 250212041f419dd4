// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"maps"
	"sync"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
)

const (
	// pollMemory is for how long after a read a job counts as polled.
	pollMemory = 2 * time.Second
	// maxPolledJobs bounds the memory of the copies, which is about 2 KiB each beside the records of tasks.
	maxPolledJobs = 10_000
	// leadershipLease is how long a sign of leadership lets copies be read in a cluster. It is less than an
	// election takes.
	leadershipLease = 250 * time.Millisecond
)

// polledJobs keeps copies of the jobs that clients poll, as the last durable batch has left them. Reading those takes
// neither the engine's goroutine nor a wait for the disk.
//
// A job that has changed is copied when its batch is proposed, and the copy is published before anything else of
// that batch leaves. So it has nothing that can be lost, and all that anybody was told. To drop a copy is always
// safe: its readers then take a view.
//
// Only read may be called outside the engine's goroutine.
type polledJobs struct {
	opts   *Options
	copier state.JobCopier
	// outdated has the jobs to copy for the next batch.
	outdated []*polledJob

	// mu guards what read uses. The engine's goroutine is the only writer of byID.
	mu   sync.Mutex
	byID map[uint64]*polledJob
	// leadsUntil is when the lease ends, by the Boot clock.
	leadsUntil time.Duration
}

type polledJob struct {
	id uint64
	// wanted: it was read twice, so it is worth copying. outdated: it is in polledJobs.outdated.
	wanted, outdated bool

	// Guarded by polledJobs.mu.
	durable *state.BriefJob // nil: none
	readAt  time.Duration   // by the Boot clock
}

// jobCopy is a job as a batch leaves it; nil if it is gone or cannot be copied.
type jobCopy struct {
	of  *polledJob
	job *state.BriefJob
}

// read returns the copies of all the jobs, of one moment; false if it lacks one, or if another node may lead.
func (p *polledJobs) read(ids []uint64) ([]*state.BriefJob, bool) {
	inCluster := p.opts.ConfirmReads != nil
	if len(ids) == 0 || inCluster && p.opts.ConfirmReads() {
		return nil, false
	}
	jobs := make([]*state.BriefJob, len(ids))
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.opts.Boot()
	if inCluster && now >= p.leadsUntil {
		return nil, false
	}
	for n, id := range ids {
		j := p.byID[id]
		if j == nil || j.durable == nil {
			return nil, false
		}
		jobs[n], j.readAt = j.durable, now
	}
	return jobs, true
}

// noteView records that jobs, which may be nil, were read in a view.
func (p *polledJobs) noteView(jobs []*state.BriefJob) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.opts.Boot()
	for _, job := range jobs {
		if job == nil {
			continue
		}
		if j := p.byID[job.ID]; j != nil {
			if j.readAt = now; !j.wanted {
				j.wanted = true
				p.markOutdated(j)
			}
		} else if len(p.byID) < maxPolledJobs {
			p.byID[job.ID] = &polledJob{id: job.ID, readAt: now}
		}
	}
}

// noteChanges takes the jobs that an entry has changed.
func (p *polledJobs) noteChanges(ids []uint64) {
	if len(p.byID) == 0 {
		return
	}
	for _, id := range ids {
		if j := p.byID[id]; j != nil && j.wanted {
			p.markOutdated(j)
		}
	}
}

func (p *polledJobs) markOutdated(j *polledJob) {
	if !j.outdated {
		j.outdated, p.outdated = true, append(p.outdated, j)
	}
}

// copyOutdated returns what to publish when all that the state has is durable.
func (p *polledJobs) copyOutdated(s *state.State) (copies []jobCopy) {
	for _, j := range p.outdated {
		j.outdated, copies = false, append(copies, jobCopy{j, p.copier.Copy(s, j.id)})
	}
	p.outdated = nil
	return copies
}

// publish makes copies readable. Those of jobs that were dropped meanwhile reach nobody.
func (p *polledJobs) publish(copies []jobCopy) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range copies {
		c.of.durable = c.job
	}
}

// leadsAt sets the lease: this node is known to have led at that time of the Boot clock.
func (p *polledJobs) leadsAt(at time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.leadsUntil = at + leadershipLease
}

// dropUnread forgets the jobs that nobody polls any more.
func (p *polledJobs) dropUnread(now time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.byID, func(_ uint64, j *polledJob) bool { return now-j.readAt > pollMemory })
}

func (p *polledJobs) dropAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.byID)
	p.copier, p.outdated = state.JobCopier{}, nil
}
