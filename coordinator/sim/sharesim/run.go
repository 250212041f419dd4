// SPDX-License-Identifier: Apache-2.0

package sharesim

import (
	"cmp"
	"container/heap"
	"fmt"
	"time"

	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Options of a run.
type Options struct {
	Seed        uint64
	Users, Days int
	// Jobs replaces the Workload of the seed. It must be sorted by time.
	Jobs []*Job
	// FirstCome submits all jobs under one name, so that they are taken by age. The figures are still
	// those of the true users.
	FirstCome bool
	// Scheduler has the options of the scheduler.
	Scheduler scheduler.Options
	// CheckpointEvery is how often tasks save their work; 0: never.
	CheckpointEvery time.Duration
	// FullPlanEvery is how often the scheduler looks at all workers. Default: one minute.
	FullPlanEvery time.Duration
	// Settings are applied before the first job: a policy, weights, quotas, queues.
	Settings []*journalv1.Entry
	// EditSubmit may change an entry before it is applied, for instance to name a queue or a group.
	EditSubmit func(*Job, *journalv1.Submit)
	// Observe is called for each event. It must not change the state.
	Observe func(Event)
}

// EventKind says what an observer is told of.
type EventKind int

// The kinds of event.
const (
	// JobSubmitted comes after the plan that follows the submit, and before the starts from that plan.
	JobSubmitted EventKind = iota
	TaskStarted
	TaskEnded
	TaskPreempted
	// Planned comes when everything that happens at one time has been applied. It has no job.
	Planned
)

// Event is what an observer is told.
type Event struct {
	Kind EventKind
	// At is the time since midnight of the first day.
	At        time.Duration
	State     *state.State
	Scheduler *scheduler.Scheduler
	Job       *Job
	// JobID is the job's number in the state, and Index that of the task.
	JobID, Index uint64
}

// startMS is midnight of the first day in Unix milliseconds.
const startMS = 1_800_057_600_000

// UserName is the name under which a user submits.
func UserName(user int) string { return fmt.Sprintf("user%d", user) }

// Run simulates the days. An error is an entry that the state refused, or an invariant that does not
// hold at the end.
func Run(o Options) (Result, error) {
	if o.Users < 1 || o.Days < 1 {
		return Result{}, fmt.Errorf("%d users and %d days: want at least one of each", o.Users, o.Days)
	}
	r := &run{opts: o, state: state.New(), scheduler: scheduler.New(o.Scheduler), meter: newMeter(o.Users), jobs: map[uint64]*submitted{}}
	if r.future = o.Jobs; r.future == nil {
		r.future = Workload(o.Seed, o.Users, o.Days)
	}
	for n := range cpuNodes + gpuNodes {
		w := newWorker(r, n)
		r.workers = append(r.workers, w)
		r.apply(w.hello())
	}
	for _, e := range o.Settings {
		r.apply(&journalv1.Entry{Op: e.GetOp()})
	}
	for end := time.Duration(o.Days) * day; r.err == nil; r.step() {
		r.now = min(r.nextEvent(), end)
		r.meter.advance(r.now)
		if r.now == end {
			r.err = r.state.CheckInvariants()
			break
		}
	}
	if r.err != nil {
		return Result{}, fmt.Errorf("seed %d with %d users, at %v: %w", o.Seed, o.Users, r.now, r.err)
	}
	return r.meter.result(), nil
}

// run is one simulation. It stands in for the engine: entries are applied at once, and their effects
// reach the workers without delay.
type run struct {
	opts      Options
	state     *state.State
	scheduler *scheduler.Scheduler
	meter     *meter
	err       error

	now, nextFullPlan time.Duration
	// future are the jobs that are not submitted yet, and jobs the others by their number in the state.
	future []*Job
	jobs   map[uint64]*submitted
	// workers are in the order of their numbers in the state, which count from 1.
	workers []*worker
	tasks   taskQueue
}

// submitted is a job that the state knows.
type submitted struct {
	*Job
	id uint64
	// saved has the newest checkpoints of its tasks, by index.
	saved map[uint64]checkpoint
}

func (r *run) nextEvent() time.Duration {
	at := r.nextFullPlan
	if len(r.future) > 0 {
		at = min(at, r.future[0].At)
	}
	if len(r.tasks) > 0 {
		at = min(at, r.tasks[0].due)
	}
	return at
}

// step does everything that happens at the current time.
func (r *run) step() {
	for len(r.tasks) > 0 && r.tasks[0].due == r.now {
		t := heap.Pop(&r.tasks).(*task)
		t.lease.worker.saveOrEnd(t)
	}
	r.sendReports()
	var arrived []*submitted
	for ; len(r.future) > 0 && r.future[0].At == r.now; r.future = r.future[1:] {
		arrived = append(arrived, r.submit(r.future[0]))
	}
	full := r.now >= r.nextFullPlan
	if full {
		r.nextFullPlan = r.now + cmp.Or(r.opts.FullPlanEvery, time.Minute)
	}
	for again := true; again && r.err == nil; full, arrived = false, nil {
		r.scheduler.Plan(r.state, full, func(e *journalv1.Entry) { r.apply(e) })
		for _, j := range arrived {
			r.observe(JobSubmitted, j, 0)
		}
		again = false
		for _, w := range r.workers {
			again = w.handleMessages() || again
		}
		r.sendReports()
	}
	r.observe(Planned, &submitted{}, 0)
}

func (r *run) sendReports() {
	for _, w := range r.workers {
		if e := w.takeReport(); e != nil {
			r.apply(e)
		}
	}
}

func (r *run) submit(j *Job) *submitted {
	spec := &volleyv1.JobSpec{Name: "job", Resources: &volleyv1.Resources{CpuMilli: 1000 * int64(j.CPUs), Gpu: int64(j.GPUs)}}
	if every := r.opts.CheckpointEvery; every > 0 {
		spec.Checkpoint = &volleyv1.Checkpoint{EveryMs: every.Milliseconds()}
	}
	op := &journalv1.Submit{Spec: spec, Size: uint64(len(j.Tasks)), Array: true, Tally: true, User: UserName(j.User)}
	if r.opts.FirstCome {
		op.User = UserName(0)
	}
	if r.opts.EditSubmit != nil {
		r.opts.EditSubmit(j, op)
	}
	s := &submitted{Job: j, id: r.apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: op}}).Job, saved: map[uint64]checkpoint{}}
	r.jobs[s.id] = s
	r.meter.jobSubmitted(j)
	return s
}

// apply applies an entry at the current time, and passes its effects to the workers.
func (r *run) apply(e *journalv1.Entry) state.Result {
	e.TimeMs = unixMS(r.now)
	result, effects, err := r.state.Apply(e)
	if err != nil && r.err == nil {
		r.err = err
	}
	for _, effect := range effects {
		switch e := effect.(type) {
		case state.GrantEffect:
			r.workers[e.Worker-1].receive(message{grant: e.Grant})
		case state.RevokeEffect:
			r.workers[e.Worker-1].receive(message{revoke: e.Revoke})
		}
	}
	return result
}

func (r *run) observe(kind EventKind, j *submitted, index uint64) {
	if r.opts.Observe != nil && r.err == nil {
		r.opts.Observe(Event{Kind: kind, At: r.now, State: r.state, Scheduler: r.scheduler, Job: j.Job, JobID: j.id, Index: index})
	}
}

func unixMS(at time.Duration) int64 { return startMS + at.Milliseconds() }
