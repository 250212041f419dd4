// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
)

// Options of a Runner. The zero value works.
type Options struct {
	// ID names the cgroups of this runner, so it must be stable over restarts
	// of the worker and unique on the machine: New kills and removes what an
	// earlier runner with the same ID left. Letters, digits, '-', '_' and '.'.
	// Default: one of its own, whose leftovers nobody finds.
	ID string
	// NoCgroups keeps the runner from using cgroups. Default: they are used
	// where they are writable and a task has limits.
	NoCgroups bool
	// Companions are processes to move along with this one if it must leave its cgroup: v2 enables
	// controllers for children only if the parent has no processes. Those in another cgroup stay there.
	Companions []int
	// Logger receives messages for the operator. Default: discarded.
	Logger *slog.Logger
}

// Validate says which field is wrong.
func (o *Options) Validate() error {
	for _, c := range o.ID {
		ok := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.ContainsRune("-_.", c)
		if !ok {
			return fmt.Errorf("runner: id %q has %q; use letters, digits, '-', '_' and '.'", o.ID, c)
		}
	}
	if len(o.ID) > 128 {
		return fmt.Errorf("runner: id of %d characters; use at most 128", len(o.ID))
	}
	return nil
}

// Runner runs tasks. Its methods may be called concurrently.
type Runner struct {
	log    *slog.Logger
	null   *os.File
	nullFD int
	groups cgroups     // nil: none writable
	login  *loginScope // nil: it has groups, or may have none

	// noGroups is why cgroups are unusable. It is logged at the first task with limits, since most
	// tasks have none.
	noGroups error
	warn     sync.Once
	warnOpen sync.Once // of device nodes

	askHides sync.Once
	hides    bool // see HidesNodes

	// ignored swallows signals that the worker was started to ignore.
	ignored chan os.Signal

	mu     sync.Mutex
	free   []chan runRequest // idle pinned goroutines of Run
	closed bool
	wg     sync.WaitGroup

	sampler *memorySampler
	orphans *orphans // nil: this process does not get them
}

// New finds out what this machine permits. It marks every descriptor of the
// process above 2 close-on-exec, so that what the worker itself inherited does
// not reach its tasks, and raises its limit of locked memory for them.
func New(opts Options) (*Runner, error) {
	if err := opts.Validate(); err != nil {
		return nil, err
	}
	log := opts.Logger
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	id := opts.ID
	if id == "" {
		id = unnamedID()
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("runner: open %s: %w", os.DevNull, err)
	}
	closeOnExecAll()
	_, _ = ownDescriptors() // without it each task gets new pipes
	if err := raiseLockedMemory(); err != nil {
		log.Warn("cannot raise the limit of locked memory for tasks", "error", err)
	}
	r := &Runner{log: log, null: null, nullFD: int(null.Fd()), ignored: make(chan os.Signal, 1), sampler: newMemorySampler(), orphans: adoptOrphans()}
	// A worker under nohup ignores SIGHUP, one in the background of a script ignores SIGINT, and tasks
	// would inherit that. A handler is not inherited, and with a channel that nobody reads it has the
	// same effect for the worker.
	for _, sig := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(sig) {
			signal.Notify(r.ignored, sig)
		}
	}
	if !opts.NoCgroups {
		groups, err := findCgroups(id, opts.Companions, log)
		if err != nil {
			r.noGroups = err
			r.login = &loginScope{id: id, log: log}
		} else {
			r.groups = groups
			log.Debug("cgroups usable", "kind", groups.kind())
		}
	}
	if sampleMemory {
		r.wg.Go(func() { r.sampler.run(r.eachSecondOfTasks) })
	}
	return r, nil
}

// eachSecondOfTasks is called by the sampler.
func (r *Runner) eachSecondOfTasks() {
	r.orphans.retryEnd()
	r.login.leaveTerminal()
}

// Enforcement names the mechanism that enforces memory and CPU limits: "cgroup2", "cgroup1", "sampler" (of
// memory alone) or "none".
func (r *Runner) Enforcement() string {
	switch {
	case r.groups != nil:
		return r.groups.kind()
	case sampleMemory:
		return "sampler"
	default:
		return "none"
	}
}

// HidesNodes reports whether Limits.Hidden is enforced. The answer does not change: after true, a task
// whose device nodes cannot be hidden does not start.
func (r *Runner) HidesNodes() bool {
	r.askHides.Do(func() { r.hides = r.groups != nil && r.groups.hidesNodes() })
	return r.hides
}

// BlocksServiceCgroup says whether the tasks' cgroups are below that of a systemd service in cgroup v2,
// which then takes no process: systemd cannot start the service again.
func (r *Runner) BlocksServiceCgroup() bool { return r.service() != nil }

// ReleaseServiceCgroup lets that cgroup take a process, by turning its controllers off. Tasks have no CPU
// and memory limits until ReclaimServiceCgroup, or until a task with limits starts.
func (r *Runner) ReleaseServiceCgroup() error {
	if s := r.service(); s != nil {
		return s.release()
	}
	return nil
}

// ReclaimServiceCgroup undoes ReleaseServiceCgroup, if that was called: it moves the service's new
// processes aside, and limits the tasks again. The memory that a task had before counts only against
// the limit of the service from now on, since the kernel does not move charges (cgroup-v2.rst,
// "Memory Ownership").
func (r *Runner) ReclaimServiceCgroup() error {
	if s := r.service(); s != nil {
		return s.reclaim()
	}
	return nil
}

// service is nil unless BlocksServiceCgroup.
func (r *Runner) service() serviceCgroups {
	if s, ok := r.groups.(serviceCgroups); ok && s.belowService() {
		return s
	}
	return nil
}

func (r *Runner) warnNoGroups(l Limits) {
	if r.noGroups == nil {
		return
	}
	if l.Hidden != "" {
		r.warnOpen.Do(func() {
			r.log.Warn("GPU isolation is not enforced: without a device cgroup, tasks can open GPUs outside CUDA_VISIBLE_DEVICES", "reason", r.noGroups)
		})
		if l.Hidden = ""; l == (Limits{}) {
			return
		}
	}
	r.warn.Do(func() { WarnNoCgroups(r.log, r.noGroups.Error()) })
}

// NoCgroups returns why cgroups are not usable; nil: they are, or Options.NoCgroups is set.
func (r *Runner) NoCgroups() error { return r.noGroups }

// WarnNoCgroups logs what becomes of the limits of tasks without cgroups.
func WarnNoCgroups(log *slog.Logger, reason string) {
	log.Warn("cgroups are not usable: memory is limited in a scope of the user's systemd or by samples; cpu limits are not enforced",
		"reason", reason, "memory_enforced", sampleMemory)
}

// Close frees what the runner holds, once its slots are closed and its runs
// have ended; it blocks for the latter.
func (r *Runner) Close() error {
	r.mu.Lock()
	if r.closed {
		r.mu.Unlock()
		return nil
	}
	r.closed = true
	for _, c := range r.free {
		close(c)
	}
	r.free = nil
	r.mu.Unlock()
	close(r.sampler.stop)
	r.wg.Wait()
	r.orphans.close()
	err := r.login.close()
	if r.groups != nil {
		err = r.groups.close()
	}
	// The signal handlers from New stay: without them SIGHUP would kill the worker.
	if cerr := r.null.Close(); err == nil {
		err = cerr
	}
	return err
}

// unnamed numbers the runners of this process that have no ID.
var unnamed atomic.Uint64

func unnamedID() string { return fmt.Sprintf("pid-%d-%d", os.Getpid(), unnamed.Add(1)) }

type runRequest struct {
	spec    *Spec
	started func(*Task)
	result  chan<- Result
}

// Run is Slot.Run for callers that have no slot. It blocks until the task has
// ended. `started` runs on another goroutine.
func (r *Runner) Run(spec *Spec, started func(*Task)) Result {
	r.mu.Lock()
	if r.closed {
		r.mu.Unlock()
		return NotStarted(&StartError{Reason: "runner is closed"})
	}
	var c chan runRequest
	if n := len(r.free); n > 0 {
		c = r.free[n-1]
		r.free = r.free[:n-1]
	} else {
		c = make(chan runRequest, 1)
		r.wg.Go(func() { r.serve(c) })
	}
	r.mu.Unlock()
	result := make(chan Result, 1)
	c <- runRequest{spec, started, result}
	return <-result
}

func (r *Runner) serve(c chan runRequest) {
	slot := r.NewSlot()
	defer slot.Close()
	for req := range c {
		res := slot.Run(req.spec, req.started)
		r.mu.Lock()
		closed := r.closed
		if !closed {
			r.free = append(r.free, c)
		}
		r.mu.Unlock()
		req.result <- res
		if closed {
			return
		}
	}
}

// NewSlot pins the calling goroutine to its thread until Close.
func (r *Runner) NewSlot() *Slot {
	runtime.LockOSThread()
	clearSignalMask()
	s := &Slot{r: r, threadID: currentThreadID()}
	s.sys = newSysProcAttr()
	s.attr.Sys = &s.sys
	s.attr.Files = s.files[:]
	s.pipes.streams = [2]stream{{spareFD: -1}, {spareFD: -1}}
	openSlots.Add(1)
	if sampleMemory {
		r.sampler.add(s)
	}
	return s
}

// RunBeside runs a program beside a task: in its
// cgroup and directory, with its environment. It calls started once it runs, and
// blocks until it has ended and what it has started was killed. It is killed when the
// task ends, whose Wait waits for that.
func (r *Runner) RunBeside(of *Task, b *Beside, started func(*Task)) (Result, error) {
	type outcome struct {
		res Result
		err error
	}
	ended := make(chan outcome, 1)
	Go(func() {
		res, err := r.runBeside(of, b, started)
		ended <- outcome{res, err}
	})
	o := <-ended
	return o.res, o.err
}

func (r *Runner) runBeside(of *Task, b *Beside, started func(*Task)) (Result, error) {
	spec, mark, err := of.besideSpec(b)
	if err != nil {
		return Result{}, err
	}
	if b.Confine != nil {
		if spec.Confine, err = b.Confine(); err != nil {
			return Result{}, &StartError{Reason: "sandbox: " + err.Error(), Err: err}
		}
	}
	s := r.NewSlot()
	defer s.Close()
	t, err := s.startBeside(of, spec)
	if err != nil {
		return Result{}, err
	}
	// Another thread waits, since the sandbox of this one may forbid signals to the program.
	ended := make(chan Result)
	go func() { ended <- awaitBeside(of, t, mark, started) }()
	return <-ended, nil
}

// awaitBeside waits for the program t, and kills what it has left with mark in the environment.
func awaitBeside(of, t *Task, mark string, started func(*Task)) Result {
	if started != nil {
		started(t)
	}
	res := t.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), besideSweep)
	defer cancel()
	// What is not found, or does not die, is killed with the cgroup when the task ends.
	_, _ = KillStrays(ctx, []string{mark})
	of.mu.Lock()
	delete(of.beside, t)
	of.mu.Unlock()
	of.besides.Done()
	return res
}
