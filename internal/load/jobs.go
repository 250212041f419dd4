// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/usage"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// submitConcurrency is how many jobs are submitted at once.
const submitConcurrency = 64

// jobsBench is the benchmark Jobs. It runs the same processes as one array and as separate jobs.
//
// Work is submitted while the workers are drained, and the clock runs from their resumption. So it measures
// how fast waiting work is done, and not how fast this client submits.
type jobsBench struct {
	run     *run
	command []string
}

// compare measures both ways, and reports the separate jobs as the result.
func (b jobsBench) compare(ctx context.Context) error {
	r := b.run
	s := &r.report.Setup
	s.Command, s.Tasks, s.Waiting, s.Workers, s.Slots = b.command, r.cfg.Tasks, min(r.cfg.Waiting, r.cfg.Tasks), r.cfg.Workers, r.cfg.Slots
	s.Supervised = len(r.cfg.Supervisor) > 0
	array, err := b.measure(ctx, "one array", r.cfg.Tasks, b.submitArray)
	if err != nil {
		return err
	}
	r.report.Ways = append(r.report.Ways, array)
	jobs, err := b.measure(ctx, "separate jobs", s.Waiting, b.submitJobs)
	if err != nil {
		return err
	}
	r.report.Ways = append(r.report.Ways, jobs)
	r.report.Result = Result{
		Tasks: jobs.Tasks, Jobs: int(jobs.Tasks), Seconds: jobs.Seconds, TasksPerSecond: jobs.TasksPerSecond,
		RateOfArray: jobs.TasksPerSecond / array.TasksPerSecond,
	}
	return b.checkKeptJobs(ctx)
}

// submitFunc submits n tasks, numbered from first, and returns the id of its newest job.
type submitFunc func(ctx context.Context, first, n uint64) (newest string, err error)

// measure runs all tasks, in rounds of at most perRound. It has workers of its own: the CPU time of a
// supervisor and its tasks can be read only when that has ended.
func (b jobsBench) measure(ctx context.Context, name string, perRound uint64, submit submitFunc) (way Way, err error) {
	r := b.run
	way.Name = name
	children := usage.Children()
	stop, err := r.startWorkers(ctx, r.cfg.Slots, nil)
	if err != nil {
		return way, err
	}
	for way.Tasks < r.cfg.Tasks && err == nil {
		err = b.runRound(ctx, &way, min(perRound, r.cfg.Tasks-way.Tasks), submit)
	}
	if err = errors.Join(err, stop()); err != nil {
		return way, err
	}
	way.CPUSeconds += (usage.Children().CPU() - children.CPU()).Seconds()
	way.TasksPerSecond, way.CPUMicrosPerTask = float64(way.Tasks)/way.Seconds, way.CPUSeconds*1e6/float64(way.Tasks)
	return way, nil
}

// runRound lets n tasks wait, runs them, and adds what that took to way.
func (b jobsBench) runRound(ctx context.Context, way *Way, n uint64, submit submitFunc) error {
	r, c := b.run, b.run.target.client
	nodes, err := c.Nodes(ctx)
	if err != nil {
		return err
	}
	for _, node := range nodes {
		if _, err := c.Drain(ctx, &volleyv1.DrainNodeRequest{Node: node.GetId()}); err != nil {
			return err
		}
	}
	begin := time.Now()
	newest, err := submit(ctx, way.Tasks, n)
	if err != nil {
		return err
	}
	way.SubmitSeconds += time.Since(begin).Seconds()
	m, err := r.startMeter(ctx)
	if err != nil {
		return err
	}
	for _, node := range nodes {
		if _, err := c.Resume(ctx, node.GetId()); err != nil {
			return err
		}
	}
	if err := r.watchJob(ctx, newest); err != nil {
		return err
	}
	if err := pollUntil(ctx, time.Millisecond, func() (bool, error) { return b.areNodesIdle(ctx) }); err != nil {
		return err
	}
	way.Tasks += n
	way.Seconds += time.Since(m.begin).Seconds()
	way.CPUSeconds += (usage.Self().CPU() - m.self.CPU()).Seconds()
	info, err := c.ServerInfo(ctx)
	if err != nil {
		return err
	}
	if !r.target.inProcess {
		was, is := m.info.GetProcess(), info.GetProcess()
		way.CPUSeconds += float64(is.GetCpuUserUs()+is.GetCpuSystemUs()-was.GetCpuUserUs()-was.GetCpuSystemUs()) / 1e6
	}
	way.Batches += info.GetJournal().GetBatches() - m.info.GetJournal().GetBatches()
	return nil
}

// areNodesIdle reports whether no worker holds a task.
func (b jobsBench) areNodesIdle(ctx context.Context) (bool, error) {
	nodes, err := b.run.target.client.Nodes(ctx)
	for _, node := range nodes {
		if node.GetLeased() > 0 {
			return false, nil
		}
	}
	return true, err
}

// spec returns a job whose command has one more argument.
func (b jobsBench) spec(name, argument string) *volleyv1.JobSpec {
	spec := b.run.newSpec(name)
	spec.Command = append(append(spec.Command, b.command...), argument)
	return spec
}

func (b jobsBench) submitArray(ctx context.Context, _, n uint64) (string, error) {
	spec := b.spec("array", "{index}")
	spec.Space = &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: n}}
	resp, err := b.run.target.client.Submit(ctx, client.Submission{Spec: spec})
	return resp.GetJobId(), err
}

func (b jobsBench) submitJobs(ctx context.Context, first, n uint64) (string, error) {
	var mu sync.Mutex
	newest := uint64(0)
	g, groupCtx := errgroup.WithContext(ctx)
	g.SetLimit(submitConcurrency)
	for i := first; i < first+n && groupCtx.Err() == nil; i++ {
		g.Go(func() error {
			number := strconv.FormatUint(i, 10)
			resp, err := b.run.target.client.Submit(groupCtx, client.Submission{Spec: b.spec("job-"+number, number)})
			if err != nil {
				return err
			}
			id, err := strconv.ParseUint(resp.GetJobId(), 10, 64)
			if err != nil {
				return fmt.Errorf("id of a job: %w", err)
			}
			mu.Lock()
			defer mu.Unlock()
			newest = max(newest, id)
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return "", err
	}
	return strconv.FormatUint(newest, 10), ctx.Err()
}

// checkKeptJobs checks the jobs that the coordinator has not forgotten: all that have not ended, and the
// newest that have.
func (b jobsBench) checkKeptJobs(ctx context.Context) error {
	for job, err := range b.run.target.client.List(ctx, &volleyv1.ListJobsRequest{}) {
		if err != nil {
			return err
		}
		b.run.report.checkJob(job)
	}
	return nil
}
