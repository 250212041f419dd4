// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"cmp"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/executor"
	"github.com/volley-batch/volley/worker/internal/jobload"
	"github.com/volley-batch/volley/worker/tasksample"
)

// job is a job with what the scheduler keeps about it.
type job struct {
	*executor.Job
	limited bool // its tasks start with permits
	warm    bool // its command is a warm program
	metric  bool // its reports have the metric column
	// replaced is the job that had this number before a restore, or nil. Its files are released with those of this one.
	replaced *job

	// Guarded by the state lock.
	ready bool               // it is prepared, so its tasks can start
	prep  *executor.Prepared // set with ready; nil with Config.Executor
	// grantedAt is when it last got tasks. isReleased: its files have made room or its build was stopped,
	// so the next grant prepares it again.
	grantedAt  time.Time
	isReleased bool
	// image is nil if the job has none, awaits it, or has had no task here for a while; see imageKeeper.
	image       *executor.Image
	awaitsImage bool
	// supplyEnded: a warm program need not wait for a grant, since the job's last task has come, or a wait was in vain.
	supplyEnded bool
	// fuser has no target if each index needs a process of its own.
	fuser sharding.Fuser
	// size is nil while its tasks reserve what the spec says.
	size *volleyv1.TaskSize
	load jobload.Job
}

func newJob(m *volleyv1.WorkerJob) *job {
	spec := m.GetSpec()
	return &job{
		Job:     executor.NewJob(m),
		limited: sharding.StartsWithPermit(spec) && spec.GetMultiNode() == nil, // ranks start together
		warm:    spec.GetSpace().GetMap().GetServe(),
		metric:  spec.GetMetric().GetName() != "",
	}
}

// fuseCount returns how many consecutive indexes the job's next process gets. Only first attempts are
// fused: a record that failed together with others is retried alone, so that one bad record cannot fail
// them twice.
func (j *job) fuseCount(l *lease) uint64 {
	if j.fuser.Target <= 0 {
		return 1
	}
	if _, attempt, _ := l.Next(); attempt != 1 {
		return 1
	}
	return j.fuser.Count(l.Unstarted(), uint64(l.Parallel()))
}

// noteDuration records how long a task ran that has succeeded.
func (j *job) noteDuration(d time.Duration, t *Task) {
	j.IsShort.Store(d < tasksample.Interval)
	if len(t.DoneRecords) == 0 { // else it had less to do than its count says
		j.fuser.Note(t.Count, d)
	}
}

// taskNeed is what one of its tasks reserves, unless it is a rank or has named devices.
func (j *job) taskNeed() resources {
	need := resourcesOf(j.Spec.GetResources())
	need.cpu = cmp.Or(j.size.GetCpuMilli(), need.cpu)
	need.memory = cmp.Or(j.size.GetMemoryBytes(), need.memory)
	return need
}

// canStart reports whether all that its tasks need is here.
func (j *job) canStart() bool { return j.ready && !j.awaitsImage }

// applyTimeouts changes the time limits that a message names. Its jobs have been added.
func applyTimeouts(jobs map[uint64]*job, m *volleyv1.ConnectResponse) {
	for _, t := range m.GetJobTimeouts() {
		if j := jobs[t.GetJob()]; j != nil {
			j.Timeout.Set(time.Duration(t.GetTimeoutMs()) * time.Millisecond)
		}
	}
	for _, added := range m.GetJobs() {
		jobs[added.GetJob()].Timeout.Confirm()
	}
	if m.GetWelcome() != nil { // it comes with the changes of the jobs that the worker holds
		for _, j := range jobs {
			j.Timeout.Confirm()
		}
	}
}
