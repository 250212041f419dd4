// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/executor"
	"github.com/volley-batch/volley/worker/tasksample"
)

// maxFuse limits how many records one process gets, because all of them run again if it dies.
const maxFuse = 1 << 16

// job is a job with what the scheduler keeps about it.
type job struct {
	*executor.Job
	limited bool // its tasks start with permits
	metric  bool // its reports have the metric column

	// Guarded by the state lock.
	ready bool               // it is prepared, so its tasks can start
	prep  *executor.Prepared // set with ready; nil with Config.Executor
	// target is how long a fused process should run; 0: one index per process. perRecord is the moving
	// average of the time per record, lastFuse the size of the last process.
	target    time.Duration
	perRecord time.Duration
	lastFuse  uint64
}

func newJob(m *volleyv1.WorkerJob) *job {
	spec := m.GetSpec()
	return &job{
		Job:     executor.NewJob(m),
		limited: len(spec.GetLimits()) > 0 && spec.GetMultiNode() == nil, // ranks start together
		metric:  spec.GetMetric().GetName() != "",
	}
}

// fuseCount returns how many consecutive indexes the job's next process gets. Only first attempts are
// fused: a record that failed together with others is retried alone, so that one bad record cannot fail
// them twice.
func (j *job) fuseCount(l *lease) uint64 {
	if j.target <= 0 {
		return 1
	}
	if _, attempt, _ := l.Next(); attempt != 1 {
		return 1
	}
	// Take only a share of what is left, as the coordinator does with leases: the last process must not
	// hold work that an idle slot could do.
	limit := min(maxFuse, (l.Unstarted()+uint64(l.Parallel())-1)/uint64(l.Parallel()))
	n := sharding.FuseCount(j.target, j.perRecord, j.lastFuse, limit)
	if n > j.lastFuse || limit > n {
		j.lastFuse = n // a count that was capped at the end of the lease says nothing
	}
	return n
}

// noteDuration records how long a process with count indexes ran.
func (j *job) noteDuration(d time.Duration, count uint64) {
	j.IsShort.Store(d < tasksample.Interval)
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
