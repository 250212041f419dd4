// SPDX-License-Identifier: Apache-2.0

package load

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/sys/usage"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobsBench is the benchmark Jobs. It runs the same processes as one array and as separate jobs.
//
// The work that waits at first is submitted while the workers are drained, and the clock runs from their
// resumption until Config.Tasks have ended. With Config.Waiting each job that starts is replaced by a new one. So
// that many wait all the time, and the time includes one submit for each job, whatever their number.
type jobsBench struct {
	run     *run
	command []string
}

// compare measures both ways, and reports the separate jobs as the result.
func (b jobsBench) compare(ctx context.Context) error {
	r := b.run
	s := &r.report.Setup
	s.Command, s.Tasks, s.Waiting, s.Workers, s.Slots = b.command, r.cfg.Tasks, r.cfg.Waiting, r.cfg.Workers, r.cfg.Slots
	s.Supervised = len(r.cfg.Supervisor) > 0
	array, err := b.measure(ctx, "one array", 0, b.submitArray)
	if err != nil {
		return err
	}
	r.report.Ways = append(r.report.Ways, array)
	jobs, err := b.measure(ctx, "separate jobs", r.cfg.Waiting, b.submitJobs)
	if err != nil {
		return err
	}
	r.report.Ways = append(r.report.Ways, jobs)
	r.report.Result = Result{
		Tasks: jobs.Tasks, Jobs: int(jobs.Tasks), Seconds: jobs.Seconds, TasksPerSecond: jobs.TasksPerSecond,
		RateOfArray: jobs.TasksPerSecond / array.TasksPerSecond,
	}
	return b.checkEndedJobs(ctx)
}

// submitFunc submits n tasks, numbered from first.
type submitFunc func(ctx context.Context, first, n uint64) error

// measure runs the tasks one way, with so many waiting; 0: all are submitted first. It has workers of its
// own: the CPU time of a supervisor and its tasks can be read only when that has ended.
func (b jobsBench) measure(ctx context.Context, name string, waiting uint64, submit submitFunc) (way Way, err error) {
	way.Name = name
	children := usage.Children()
	stop, err := b.run.startWorkers(ctx, b.run.cfg.Slots, nil)
	if err != nil {
		return way, err
	}
	if err = errors.Join(b.submitAndRun(ctx, &way, waiting, submit), stop()); err != nil {
		return way, err
	}
	way.CPUSeconds += (usage.Children().CPU() - children.CPU()).Seconds()
	way.TasksPerSecond, way.CPUMicrosPerTask = float64(way.Tasks)/way.Seconds, way.CPUSeconds*1e6/float64(way.Tasks)
	return way, nil
}

// submitAndRun is measure once the workers are there.
func (b jobsBench) submitAndRun(ctx context.Context, way *Way, waiting uint64, submit submitFunc) error {
	r, c := b.run, b.run.target.client
	resume, err := r.drainWorkers(ctx)
	if err != nil {
		return err
	}
	begin, submitted := time.Now(), cmp.Or(waiting, r.cfg.Tasks)
	if err := submit(ctx, 0, submitted); err != nil {
		return err
	}
	way.SubmitSeconds = time.Since(begin).Seconds()
	m, err := r.startMeter(ctx)
	if err != nil {
		return err
	}
	if err := resume(); err != nil {
		return err
	}
	var polls, sumWaiting uint64
	err = pollUntil(ctx, queuePollInterval(cmp.Or(waiting, r.cfg.Tasks)), func() (bool, error) {
		q, err := benchQueue(ctx, c)
		if err != nil {
			return false, err
		}
		polls, sumWaiting = polls+1, sumWaiting+q.GetRunnable()
		if way.Tasks = submitted - q.GetRunnable() - q.GetRunning(); way.Tasks >= r.cfg.Tasks || q.GetRunnable() >= waiting {
			return way.Tasks >= r.cfg.Tasks, nil
		}
		first := submitted
		submitted += waiting - q.GetRunnable()
		return false, submit(ctx, first, submitted-first)
	})
	if err != nil {
		return err
	}
	way.Seconds, way.MeanWaiting = time.Since(m.begin).Seconds(), sumWaiting/polls
	way.CPUSeconds = (usage.Self().CPU() - m.self.CPU()).Seconds()
	info, err := c.ServerInfo(ctx)
	if err != nil {
		return err
	}
	if !r.target.inProcess {
		was, is := m.info.GetProcess(), info.GetProcess()
		way.CPUSeconds += float64(is.GetCpuUserUs()+is.GetCpuSystemUs()-was.GetCpuUserUs()-was.GetCpuSystemUs()) / 1e6
	}
	way.Batches = info.GetJournal().GetBatches() - m.info.GetJournal().GetBatches()
	return nil
}

// queuePollInterval is how often the queue is read when so many tasks wait: before a quarter of them have run
// at 5,000 a second, and at least as often as a worker reports.
func queuePollInterval(waiting uint64) time.Duration {
	return min(max(time.Duration(waiting)*50*time.Microsecond, time.Millisecond), 50*time.Millisecond)
}

// spec returns a job whose command has one more argument.
func (b jobsBench) spec(name, argument string) *volleyv1.JobSpec {
	spec := b.run.newSpec(name)
	spec.Command = append(append(spec.Command, b.command...), argument)
	return spec
}

func (b jobsBench) submitArray(ctx context.Context, _, n uint64) error {
	spec := b.spec("array", "{index}")
	spec.Space = &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: n}}
	_, err := b.run.target.client.Submit(ctx, client.Submission{Spec: spec})
	return err
}

func (b jobsBench) submitJobs(ctx context.Context, first, n uint64) error {
	return submitConcurrently(ctx, n, func(ctx context.Context, i uint64) error {
		number := strconv.FormatUint(first+i, 10)
		_, err := b.run.target.client.Submit(ctx, client.Submission{Spec: b.spec("job-"+number, number)})
		return err
	})
}

// checkEndedJobs checks the jobs that have ended, as far as the coordinator has kept them.
func (b jobsBench) checkEndedJobs(ctx context.Context) error {
	ended := []volleyv1.JobState{volleyv1.JobState_JOB_STATE_SUCCEEDED, volleyv1.JobState_JOB_STATE_FAILED}
	for job, err := range b.run.target.client.List(ctx, &volleyv1.ListJobsRequest{States: ended}) {
		if err != nil {
			return err
		}
		b.run.report.checkJob(job)
	}
	return nil
}
