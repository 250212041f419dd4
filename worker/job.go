// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/tasksample"
)

// maxFuse bounds how many records one process gets: they are all run again
// when it dies.
const maxFuse = 1 << 16

// job is what the worker knows of one job.
type job struct {
	// isShort: the last process of the job ended so soon that the supervisor need not say which
	// process each task is.
	isShort atomic.Bool
	number  uint64
	id      string
	spec    *volleyv1.JobSpec
	size    uint64
	array   bool
	// supervised: its tasks run under the supervisor. Set before ready.
	supervised bool
	// limited: its tasks start with permits.
	limited bool
	// metric: reports of this job carry the metric column.
	metric bool

	secrets secrets

	// Guarded by Agent.mu.
	ready bool
	prep  *preparedJob // with ready; nil with an Executor of the caller

	// Fusing, guarded by Agent.mu. target 0: one index per process.
	target    time.Duration
	perRecord time.Duration
	lastFuse  uint64
}

// addJob notes a job's spec. It is sent again after a reconnect and never
// changes.
func (a *Agent) addJob(m *volleyv1.WorkerJob) {
	if a.jobs[m.GetJob()] != nil {
		return
	}
	spec := m.GetSpec()
	j := &job{
		number:  m.GetJob(),
		id:      m.GetJobId(),
		spec:    spec,
		size:    m.GetSize(),
		array:   spec.GetSpace() != nil,
		limited: len(spec.GetLimits()) > 0 && spec.GetMultiNode() == nil, // ranks start together
		metric:  spec.GetMetric().GetName() != "",
	}
	j.secrets.known = make(chan struct{})
	a.jobs[j.number] = j
	j.ready = a.exec.prepare(j)
}

// jobReady lets the tasks of j start. When p says that they cannot, each of
// them will fail with the reason. False: the job was forgotten.
func (a *Agent) jobReady(j *job, p *preparedJob) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	j.prep = p
	if p.fusable && !j.limited { // a permit is for one task
		j.target = time.Duration(j.spec.GetSpace().GetMap().GetShard().GetTargetMs()) * time.Millisecond
	}
	j.ready = true
	a.startTasks()
	a.notify() // an adopted task may wait for it
	return a.jobs[j.number] == j
}

// prepareAgain gives a job whose inputs could not be had another chance when
// new work for it comes.
func (a *Agent) prepareAgain(j *job) {
	if j.ready && j.prep != nil && j.prep.retryable {
		j.ready = a.exec.prepare(j)
	}
}

// fuse says how many successive indexes the next process of the job gets.
// Only first attempts are fused: a record that has failed with others is tried
// alone, so that one bad record cannot fail them a second time.
func (j *job) fuse(l *lease) uint64 {
	if j.target <= 0 {
		return 1
	}
	if _, attempt, _ := l.Next(); attempt != 1 {
		return 1
	}
	// A share of what is left, as the coordinator does with leases: the last
	// process must not hold work that an idle slot could do.
	limit := min(maxFuse, (l.Unstarted()+uint64(l.Parallel())-1)/uint64(l.Parallel()))
	n := sharding.FuseCount(j.target, j.perRecord, j.lastFuse, limit)
	if n > j.lastFuse || limit > n {
		j.lastFuse = n // a limit at the tail is no measurement
	}
	return n
}

// measure takes the duration of a process with count indexes.
func (j *job) measure(d time.Duration, count uint64) {
	j.isShort.Store(d < tasksample.Interval)
	if j.target <= 0 || count == 0 {
		return
	}
	per := max(d/time.Duration(count), 1)
	if j.perRecord == 0 {
		j.perRecord = per
		return
	}
	j.perRecord += (per - j.perRecord) / 4
}

// jobID returns the id of a job, or its number as text if the job is not known.
func (a *Agent) jobID(number uint64) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if j := a.jobs[number]; j != nil {
		return j.id
	}
	return strconv.FormatUint(number, 10)
}

// awaitPrepared blocks until the job of t is prepared, and sets t.prep.
func (a *Agent) awaitPrepared(ctx context.Context, t *Task) error {
	return a.await(ctx, func() bool {
		if t.job.ready {
			t.prep = t.job.prep.of(t.multiNode, t.Index)
		}
		return t.job.ready
	})
}
