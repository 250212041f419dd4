// SPDX-License-Identifier: Apache-2.0

package load

import (
	"cmp"
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"time"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/sys/usage"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

// run is one run of a benchmark.
type run struct {
	cfg    Config
	target *target
	report *Report
	// label marks the jobs of this run.
	label string
	// fail ends the run with an error.
	fail context.CancelCauseFunc
	// last is the latest state of the current job.
	last *volleyv1.Job
	// untimed is the time of reading jobs that were known to have ended, and of submitting with Config.SubmitFirst.
	untimed time.Duration
	// roles are what the processes are called in the report.
	selfRole, childRole string
	perTask             bool
}

// shutdownTimeout bounds the final calls, which are made after the context has ended.
const shutdownTimeout = 30 * time.Second

// Run does the benchmark. When ctx ends it stops and reports what was measured
// so far, with Interrupted set and no error. A report beside an error is what
// was known when it came up; it may be nil.
func Run(parent context.Context, c Config) (_ *Report, err error) {
	c.setDefaults(runtime.GOMAXPROCS(0))
	if err := c.validate(); err != nil {
		return nil, err
	}
	ctx, fail := context.WithCancelCause(parent)
	defer fail(nil)
	r := &run{cfg: c, label: cryptorand.Text(), fail: fail, report: &Report{
		Benchmark: c.Kind, StartedAt: time.Now(), Machine: thisMachine(c.Version),
		Setup: Setup{Seed: c.Seed}, Checks: []Check{}, Processes: []Process{},
	}}
	if r.target, err = openTarget(ctx, &c); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.target.close()) }()
	if r.target.failed != nil {
		watching := make(chan struct{})
		defer close(watching)
		go func() {
			select {
			case err := <-r.target.failed:
				fail(err)
			case <-watching:
			}
		}()
	}
	if err := r.prepare(ctx); err != nil {
		return nil, err
	}
	err = r.runBenchmark(ctx)
	switch {
	case parent.Err() != nil:
		r.report.Interrupted = true
		err = nil // caused by the interrupt
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	}
	return r.report, err
}

// prepare fills in where the run is, and refuses coordinators that it would
// harm or that cannot do it.
func (r *run) prepare(ctx context.Context) error {
	info, err := r.target.client.ServerInfo(ctx)
	if err != nil {
		return err
	}
	s := &r.report.Setup
	switch {
	case r.target.inProcess:
		s.Coordinator = "in this process"
	case r.target.own:
		s.Coordinator = "in a process of its own"
	default:
		s.Coordinator = r.target.addr
		if info.GetVersion() != r.cfg.Version {
			r.report.Machine.Coordinator = info.GetVersion()
		}
	}
	fs := info.GetJournal().GetFileSystem()
	r.report.Durability = durability(fs)
	if r.target.own {
		if r.report.Storage, err = probeStorage(r.target.dir); err != nil {
			return err
		}
	} else if fs != "" {
		r.report.Storage = &Storage{FileSystem: fs}
	}
	if r.target.own {
		return nil
	}
	return r.checkExternal(ctx)
}

var unfinished = []volleyv1.JobState{
	volleyv1.JobState_JOB_STATE_SUBMITTED, volleyv1.JobState_JOB_STATE_PENDING, volleyv1.JobState_JOB_STATE_RUNNABLE,
	volleyv1.JobState_JOB_STATE_STARTING, volleyv1.JobState_JOB_STATE_RUNNING,
}

// checkExternal checks that an external coordinator is safe and able to run the benchmark.
func (r *run) checkExternal(ctx context.Context) error {
	refused := func(format string, args ...any) error {
		return &client.Error{Kind: client.Refused, Msg: "the coordinator at " + r.target.addr + " " + fmt.Sprintf(format, args...)}
	}
	nodes, err := r.target.client.Nodes(ctx)
	if err != nil {
		return err
	}
	ready, alive := 0, 0
	for _, n := range nodes {
		switch n.GetState() {
		case volleyv1.NodeState_NODE_STATE_READY:
			ready++
			alive++
		case volleyv1.NodeState_NODE_STATE_LOST, volleyv1.NodeState_NODE_STATE_LEFT:
		default:
			alive++
		}
	}
	if r.cfg.Kind == Spawn || r.cfg.Kind == Latency {
		if ready == 0 {
			return refused("has no worker to run processes: start one with `volley worker --coordinator %s`", r.target.addr)
		}
		r.report.Setup.Workers = ready
		return nil
	}
	if alive > 0 {
		return refused("has %d workers: this benchmark brings its own, which only pretend to run tasks, and wants a coordinator without others", alive)
	}
	for j, err := range r.target.client.List(ctx, &volleyv1.ListJobsRequest{States: unfinished, PageSize: 1}) {
		if err != nil {
			return err
		}
		return refused("has unfinished jobs, such as %s: this benchmark brings workers that only pretend to run tasks, and wants a coordinator without work", j.GetId())
	}
	return nil
}

func (r *run) runBenchmark(ctx context.Context) error {
	switch r.cfg.Kind {
	case Dispatch:
		return r.benchDispatch(ctx)
	case Spawn:
		return r.benchSpawn(ctx)
	case Jobs:
		command, err := r.command()
		if err != nil {
			return err
		}
		return jobsBench{r, command}.compare(ctx)
	case Latency:
		return r.benchLatency(ctx)
	case Scale:
		return r.benchScale(ctx)
	}
	return invalid("there is no benchmark %q", r.cfg.Kind)
}

// abortOnForeignJob aborts the run because it was given a task of another job.
func (r *run) abortOnForeignJob(job string) {
	r.fail(&client.Error{Kind: client.Refused, Msg: fmt.Sprintf(
		"the coordinator at %s gave this benchmark a task of job %s, which is not its own: the run has ended, and the task was handed back", r.target.addr, job)})
}

// markLabel is the label of all jobs of a run.
const markLabel = "volley-bench"

// queueName is the queue of the jobs that are measured.
const queueName = "bench"

func (r *run) newSpec(name string) *volleyv1.JobSpec {
	return &volleyv1.JobSpec{
		Name: "bench-" + name, Queue: queueName, SubmitDir: r.target.dir,
		Labels: []*volleyv1.Label{{Key: markLabel, Value: r.label}},
	}
}

// ownsSpec reports whether a spec belongs to this run.
func (r *run) ownsSpec(s *volleyv1.JobSpec) bool {
	for _, l := range s.GetLabels() {
		if l.GetKey() == markLabel && l.GetValue() == r.label {
			return true
		}
	}
	return false
}

// benchDispatch runs tasks that do nothing through real workers.
func (r *run) benchDispatch(ctx context.Context) (err error) {
	s := &r.report.Setup
	s.Workers, s.Slots, s.Tasks = r.cfg.Workers, r.cfg.Slots, r.cfg.Tasks
	r.selfRole, r.perTask = "workers, client", true
	stop, err := r.startWorkers(ctx, r.cfg.Slots, &noop{r: r})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	spec := r.newSpec("dispatch")
	spec.Command = []string{"noop"}
	spec.Space = &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: r.cfg.Tasks}}
	return r.runRounds(ctx, spec, nil)
}

// command returns Config.Command or its default.
func (r *run) command() ([]string, error) {
	if len(r.cfg.Command) > 0 {
		return r.cfg.Command, nil
	}
	path, err := exec.LookPath("true")
	if err != nil {
		return nil, fmt.Errorf("the command to run: %w", err)
	}
	return []string{path}, nil
}

// benchSpawn runs processes with their output captured.
func (r *run) benchSpawn(ctx context.Context) (err error) {
	command, err := r.command()
	if err != nil {
		return err
	}
	r.report.Setup.Command, r.report.Setup.Tasks, r.perTask = command, r.cfg.Tasks, true
	stop, err := r.startProcessWorkers(ctx, r.cfg.Slots)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	spec := r.newSpec("spawn")
	spec.Command = command
	spec.Space = &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: r.cfg.Tasks}}
	return r.runRounds(ctx, spec, nil)
}

// startTimeout is how long a process may take to start.
const startTimeout = 30 * time.Second

// benchLatency measures from the call of SubmitJob until the first process of the job has written a line,
// which includes the start of a shell.
func (r *run) benchLatency(ctx context.Context) (err error) {
	s := &r.report.Setup
	s.Samples = r.cfg.Samples
	cpus := r.cfg.Slots
	if r.cfg.Queued > 0 && r.cfg.QueuedOn == queuedOnBusy {
		cpus = max(cpus, 3) // with 2, two of the queued ones would fit beside each other
	}
	stop, err := r.startProcessWorkers(ctx, cpus)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	pipe, err := openFifo(filepath.Join(r.target.dir, "started"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, pipe.close()) }()
	if r.cfg.Queued > 0 {
		id, err := r.submitBacklog(ctx, cpus)
		if err != nil {
			return err
		}
		defer r.terminate(ctx, id)
	}
	m, err := r.startMeter(ctx)
	if err != nil {
		return err
	}
	defer func() { r.reportUsage(ctx, m) }()
	acked, started := newHistogram("submit until acknowledged"), newHistogram("submit until the first process has started")
	defer func() { r.report.Latencies = started.appendTo(acked.appendTo(nil)) }()
	random := rand.New(rand.NewPCG(r.cfg.Seed, 0))
	for n := range r.cfg.Samples {
		if r.cfg.Duration > 0 && time.Since(m.begin) >= r.cfg.Duration {
			break
		}
		if err := r.sampleLatency(ctx, pipe, strconv.Itoa(n), acked, started); err != nil {
			return err
		}
		res := &r.report.Result
		res.Jobs++
		res.Tasks++
		res.Seconds = time.Since(m.begin).Seconds()
		// A random pause keeps the samples from locking to the phase of the coordinator's ticks.
		_ = clock.Sleep(ctx, time.Duration(random.Int64N(int64(20*time.Millisecond))))
	}
	return ctx.Err()
}

// sampleLatency takes one latency sample.
func (r *run) sampleLatency(ctx context.Context, pipe *fifo, n string, acked, started *histogram) error {
	spec := r.newSpec("latency")
	spec.Command = []string{"/bin/sh", "-c", `echo "$BENCH_SAMPLE" >"$BENCH_PIPE"`}
	spec.Env = []*volleyv1.EnvVar{{Name: "BENCH_SAMPLE", Value: n}, {Name: "BENCH_PIPE", Value: pipe.path}}
	// Else it would wait for its turn behind older work of the same priority.
	spec.Priority = 1
	begin := time.Now()
	resp, err := r.target.client.Submit(context.WithoutCancel(ctx), client.Submission{Spec: spec})
	if err != nil {
		return err
	}
	acknowledged := time.Now()
	wait, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	at, err := pipe.await(wait, n)
	if err != nil {
		r.terminate(ctx, resp.GetJobId())
		if ctx.Err() == nil {
			err = fmt.Errorf("no process of job %s reported its start within %v; do the workers run on this machine?", resp.GetJobId(), startTimeout)
		}
		return err
	}
	acked.add(acknowledged.Sub(begin))
	started.add(at.Sub(begin))
	// Wait for the job's end, so that the next sample finds the server idle.
	for job, err := range r.target.client.Watch(ctx, resp.GetJobId(), time.Millisecond) {
		if err != nil {
			return err
		}
		r.last = job
	}
	r.report.addCheck("succeeded", r.last.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED, "job %s ended as %s", r.last.GetId(), r.last.GetState())
	return nil
}

// submitBacklog submits the tasks that wait beside what is measured.
func (r *run) submitBacklog(ctx context.Context, cpus int) (string, error) {
	s := &r.report.Setup
	s.Queued = r.cfg.Queued
	spec := r.newSpec("queued")
	spec.Queue = "bench-queued"
	spec.Command = []string{"/bin/sleep", "86400"}
	spec.Space = &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: r.cfg.Queued}}
	spec.Resources = &volleyv1.Resources{CpuMilli: 1000, Gpu: 4096}
	s.QueuedOn = "GPUs that no node has"
	busy := r.cfg.QueuedOn == queuedOnBusy
	if busy {
		spec.Resources = &volleyv1.Resources{CpuMilli: int64(cpus-1) * 1000}
		s.QueuedOn = fmt.Sprintf("a worker that one of them fills but for 1 of %d CPUs; what is measured has priority", cpus)
	}
	resp, err := r.target.client.Submit(ctx, client.Submission{Spec: spec})
	if err != nil || !busy {
		return resp.GetJobId(), err
	}
	// Until each worker has its task: then nothing moves any more.
	for job, err := range r.target.client.Watch(ctx, resp.GetJobId(), time.Millisecond) {
		if err != nil {
			return "", err
		}
		if job.GetCounts().GetRunning() >= min(uint64(r.cfg.Workers), r.cfg.Queued) {
			break
		}
	}
	return resp.GetJobId(), ctx.Err()
}

// benchScale has many simulated workers run one array, and others join meanwhile.
func (r *run) benchScale(ctx context.Context) (err error) {
	s := &r.report.Setup
	s.Workers, s.Slots, s.Connections, s.Tasks, s.Samples = r.cfg.Workers, r.cfg.Slots, r.cfg.Connections, r.cfg.Tasks, r.cfg.Samples
	s.TaskTimeMS = float64(r.cfg.TaskTime) / float64(time.Millisecond)
	r.selfRole, r.perTask = "simulated workers, client", true
	inner, cancel := context.WithCancel(ctx)
	defer cancel()
	f, err := newFleet(inner, r)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.leave(cancel)) }()
	welcomed, leased := newHistogram("connect until welcomed, 32 at once"), newHistogram("join until the first lease, under load")
	defer func() { r.report.Latencies = leased.appendTo(welcomed.appendTo(nil)) }()
	if err := f.join(r.cfg.Workers, welcomed); err != nil {
		return err
	}
	spec := r.newSpec("scale")
	spec.Command = []string{"noop"}
	spec.Space = &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: r.cfg.Tasks}}
	left := r.cfg.Samples
	err = r.runRounds(ctx, spec, func(ctx context.Context, job string) {
		f.measureJoins(ctx, job, left, leased)
		left = r.cfg.Samples - int(leased.h.TotalCount())
	})
	if err != nil {
		return err
	}
	f.checkExecutions()
	return r.verifyResults(ctx)
}

// verifyResults reads back every result of the last job: one for each index, in
// order, succeeded at the first attempt.
func (r *run) verifyResults(ctx context.Context) error {
	begin := time.Now()
	next, wrong := uint64(0), uint64(0)
	req := &volleyv1.ListResultsRequest{JobId: r.last.GetId(), Order: volleyv1.ResultOrder_RESULT_ORDER_INDEX}
	for row, err := range r.target.client.Results(ctx, req) {
		if err != nil {
			return err
		}
		if row.GetIndex() != next || !client.Terminal(row.GetState()) || row.GetState() != volleyv1.JobState_JOB_STATE_SUCCEEDED || len(row.GetAttempts()) != 1 {
			wrong++
		}
		next++
	}
	r.report.addCheck("read back", next == r.last.GetSize() && wrong == 0, "job %s: %d results of %d read in %.1f s, %d of them wrong",
		r.last.GetId(), next, r.last.GetSize(), time.Since(begin).Seconds(), wrong)
	return nil
}

// startWorkers starts real workers in this process and waits until all of them are
// connected. stop blocks until they have left.
func (r *run) startWorkers(ctx context.Context, cpus int, exec worker.Executor) (stop func() error, err error) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan error, r.cfg.Workers)
	started := 0
	stop = func() error {
		cancel()
		var errs []error
		for range started {
			errs = append(errs, <-done)
		}
		return errors.Join(errs...)
	}
	for n := range r.cfg.Workers {
		a, err := worker.New(worker.Config{
			DataDir: filepath.Join(r.target.dir, fmt.Sprintf("worker-%d", n)), Name: fmt.Sprintf("bench-%s-%d", host(), n),
			Version: r.cfg.Version, Logger: r.cfg.Logger, Executor: exec, Dial: r.dial, Supervisor: r.cfg.Supervisor,
			Capacity: &volleyv1.Resources{CpuMilli: int64(cpus) * 1000},
		})
		if err != nil {
			return nil, errors.Join(err, stop())
		}
		started++
		go func() {
			err := a.Run(ctx)
			if err != nil {
				r.fail(fmt.Errorf("worker %d: %w", n, err))
			}
			done <- err
		}()
	}
	err = pollUntil(ctx, 2*time.Millisecond, func() (bool, error) {
		info, err := r.target.client.ServerInfo(ctx)
		return info.GetNodes() >= uint64(r.cfg.Workers), err
	})
	if err != nil {
		return nil, errors.Join(err, stop())
	}
	return stop, nil
}

// startProcessWorkers starts the workers that run processes; a coordinator that runs
// already has its own.
func (r *run) startProcessWorkers(ctx context.Context, cpus int) (stop func() error, err error) {
	if !r.target.own {
		r.selfRole = "client"
		return func() error { return nil }, nil
	}
	r.selfRole, r.childRole = "workers, client", "task processes"
	r.report.Setup.Workers, r.report.Setup.Slots = r.cfg.Workers, cpus
	return r.startWorkers(ctx, cpus, nil)
}

func (r *run) dial(context.Context) (grpc.ClientConnInterface, io.Closer, error) {
	conn, err := client.Connect(client.Options{Addr: r.target.addr, Token: r.target.token}, worker.DialOptions()...)
	if err != nil {
		return nil, nil, err
	}
	return conn, conn, nil
}

// watchEvery is the polling interval for a job's end, and so bounds the error of its duration.
const watchEvery = 10 * time.Millisecond

// runRounds submits the job and follows it to its end, again and again for
// Config.Duration. during, if not nil, runs beside each job until it returns
// or its context, which ends with the job, does.
func (r *run) runRounds(ctx context.Context, spec *volleyv1.JobSpec, during func(ctx context.Context, job string)) error {
	m, err := r.startMeter(ctx)
	if err != nil {
		return err
	}
	r.report.Setup.SubmitFirst = r.cfg.SubmitFirst
	if r.cfg.Users > 1 {
		r.report.Setup.Users = r.cfg.Users
	}
	defer func() { r.reportUsage(ctx, m) }()
	for ctx.Err() == nil {
		err := r.runRound(ctx, spec, during)
		res := &r.report.Result
		res.Jobs += r.cfg.Arrays
		res.Seconds = (time.Since(m.begin) - r.untimed).Seconds()
		res.TasksPerSecond = float64(res.Tasks) / res.Seconds
		if err != nil || time.Since(m.begin) >= r.cfg.Duration {
			return err
		}
	}
	return ctx.Err()
}

// runRound runs the job once, split into Config.Arrays, and counts the tasks that have ended.
func (r *run) runRound(ctx context.Context, spec *volleyv1.JobSpec, during func(ctx context.Context, job string)) error {
	// Not cut off by an interrupt: whether the job exists has to be known.
	ids, err := r.submitRound(context.WithoutCancel(ctx), spec)
	if err != nil {
		return err
	}
	if during != nil {
		beside, cancel := context.WithCancel(ctx)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			during(beside, ids[len(ids)-1])
		}()
		defer func() {
			cancel()
			<-ended
		}()
	}
	if len(ids) > 1 {
		return r.awaitJobs(ctx, ids)
	}
	r.last = nil
	err = r.watchJob(ctx, ids[0])
	r.report.Result.Tasks += r.last.GetCounts().GetSucceeded() + r.last.GetCounts().GetFailed()
	if err == nil {
		r.report.checkJob(r.last)
	}
	return err
}

// submitRound submits the jobs of a round, and returns their ids.
func (r *run) submitRound(ctx context.Context, spec *volleyv1.JobSpec) (ids []string, err error) {
	begin := time.Now()
	var resume func() error
	if r.cfg.SubmitFirst {
		if resume, err = r.drainWorkers(ctx); err != nil {
			return nil, err
		}
	}
	if ids, err = submitForUsers(ctx, r.target.client, spec, r.cfg.Users, r.cfg.Arrays); err != nil {
		return nil, err
	}
	took := time.Since(begin)
	if len(ids) > 1 || r.cfg.SubmitFirst {
		r.report.Result.SubmitSeconds += took.Seconds()
	}
	if r.cfg.SubmitFirst {
		r.untimed += took
		err = resume()
	}
	return ids, err
}

// drainWorkers keeps all workers from getting tasks until resume is called.
func (r *run) drainWorkers(ctx context.Context) (resume func() error, _ error) {
	c := r.target.client
	nodes, err := c.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	for _, node := range nodes {
		if _, err := c.Drain(ctx, &volleyv1.DrainNodeRequest{Node: node.GetId()}); err != nil {
			return nil, err
		}
	}
	return func() error {
		for _, node := range nodes {
			if _, err := c.Resume(ctx, node.GetId()); err != nil {
				return err
			}
		}
		return nil
	}, nil
}

// awaitJobs waits until the jobs have ended, and counts and checks their tasks. It follows their queue, which
// in the run's own coordinator has no others: a call for each job would cost more than running it.
func (r *run) awaitJobs(ctx context.Context, ids []string) error {
	err := pollUntil(ctx, watchEvery, func() (bool, error) {
		q, err := benchQueue(ctx, r.target.client)
		return q.GetJobs() == 0, err
	})
	begin := time.Now()
	jobs, describeErr := describeJobs(ctx, r.target.client, ids)
	for _, job := range jobs {
		r.last = job
		r.report.Result.Tasks += job.GetCounts().GetSucceeded() + job.GetCounts().GetFailed()
		if err == nil {
			r.report.checkJob(job)
		}
	}
	r.untimed += time.Since(begin)
	return cmp.Or(err, describeErr)
}

// watchJob watches a job to its end, and terminates it when ctx ends first.
func (r *run) watchJob(ctx context.Context, id string) error {
	for job, err := range r.target.client.Watch(ctx, id, watchEvery) {
		if err != nil {
			r.terminate(ctx, id)
			return err
		}
		r.last = job
	}
	return nil
}

// terminate ends a job that nobody will follow. That is needed only on an external coordinator; the
// run's own ends with it.
func (r *run) terminate(ctx context.Context, id string) {
	if r.target.own {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if err := r.target.client.Terminate(ctx, id, "The benchmark was stopped"); err != nil && client.Kind(err) != client.Refused {
		r.cfg.Logger.Warn("the job of the benchmark was not terminated", "job", id, "error", err)
	}
}

// meter measures what a stretch of the run costs.
type meter struct {
	begin          time.Time
	self, children usage.Usage
	info           *volleyv1.GetServerInfoResponse
}

func (r *run) startMeter(ctx context.Context) (*meter, error) {
	info, err := r.target.client.ServerInfo(ctx)
	if err != nil {
		return nil, err
	}
	return &meter{begin: time.Now(), self: usage.Self(), children: usage.Children(), info: info}, nil
}

// reportUsage adds the resource usage to the report, even if ctx has ended. The coordinator's part is left out
// if it does not respond.
func (r *run) reportUsage(ctx context.Context, m *meter) {
	self, children := usage.Self(), usage.Children()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	tasks := float64(r.report.Result.Tasks)
	add := func(role string, cpu time.Duration, peak, written int64) {
		p := Process{Role: role, CPUSeconds: cpu.Seconds(), PeakRSSBytes: peak, WrittenBytes: written}
		if r.perTask && tasks > 0 {
			p.CPUMicrosPerTask = p.CPUSeconds * 1e6 / tasks
		}
		r.report.Processes = append(r.report.Processes, p)
	}
	info, err := r.target.client.ServerInfo(ctx)
	if err == nil {
		before, after := m.info.GetProcess(), info.GetProcess()
		if after.GetPid() == before.GetPid() && after.GetPid() != 0 && !r.target.inProcess {
			cpu := after.GetCpuUserUs() + after.GetCpuSystemUs() - before.GetCpuUserUs() - before.GetCpuSystemUs()
			add("coordinator", time.Duration(cpu)*time.Microsecond, after.GetPeakRssBytes(), after.GetWrittenBytes()-before.GetWrittenBytes())
		}
		if was, is := m.info.GetJournal(), info.GetJournal(); is != nil && was != nil && is.GetBatches() >= was.GetBatches() {
			r.report.Journal = &Journal{
				Batches: is.GetBatches() - was.GetBatches(), Bytes: is.GetBytes() - was.GetBytes(),
				Syncs: is.GetSyncs() - was.GetSyncs(), LogBytes: is.GetLogBytes(),
			}
		}
	}
	role := r.selfRole
	if r.target.inProcess {
		role = "coordinator, " + role
	}
	add(role, self.CPU()-m.self.CPU(), self.PeakRSS, self.Written-m.self.Written)
	if r.childRole != "" {
		add(r.childRole, children.CPU()-m.children.CPU(), 0, 0)
	}
}

// pollUntil polls until a condition holds, since the API has no event for it.
func pollUntil(ctx context.Context, every time.Duration, done func() (bool, error)) error {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
