// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"cmp"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Slot runs tasks one after the other. It belongs to the goroutine that made
// it.
type Slot struct {
	r      *Runner
	attr   syscall.ProcAttr
	sys    syscall.SysProcAttr
	files  [3]uintptr
	pipes  pipes // of the task that runs
	cgroup slotCgroup
	cpu    cpuHold
	// env is the environment of the current task, for programs beside it.
	env      []string
	args     []string // of the current task, if it has Spec.AwaitBackground
	threadID int
	// standby is what the current or last task may leave for the next; nil: nothing.
	standby *standby
	// current is the task that the sampler looks at.
	current atomic.Pointer[Task]
	// starter is set while a process is being started in an image, and beside and plain are for its Program.
	starter Starter
	beside  int
	plain   bool
}

// openSlots counts the slots of all runners of this process.
var openSlots atomic.Int32

// Close unpins the goroutine. No task of the slot may be running.
func (s *Slot) Close() {
	openSlots.Add(-1)
	s.standby.dismiss()
	s.pipes.closeSpares()
	LeaveCPU()
	s.cgroup.removeSpare()
	s.r.sampler.remove(s)
	runtime.UnlockOSThread()
}

// Run starts the task, calls started (which may be nil) with it in the slot's
// goroutine, and blocks until it has ended.
func (s *Slot) Run(spec *Spec, started func(*Task)) Result {
	t, err := s.Start(spec)
	if err != nil {
		return NotStarted(err)
	}
	if started != nil {
		started(t)
	}
	return t.Wait()
}

// Start starts the task; the error is a *StartError. The task must be waited
// for before the slot starts another.
func (s *Slot) Start(spec *Spec) (*Task, error) {
	if err := spec.Validate(); err != nil {
		return nil, err
	}
	if s.standby != nil && !s.standby.runsProgramOf(spec) {
		s.standby.dismiss() // before the sandbox is cleared for another job
		s.standby = nil
	}
	box, heedsOwner := spec.Confine.(OwnerConfinement)
	if !heedsOwner {
		if a := spec.Owner.Account; a != nil {
			return nil, &StartError{Reason: "without a sandbox, this worker cannot run tasks as the account " + a.Name}
		}
		return s.startAloneOrShared(spec)
	}
	if err := box.BeginTask(spec.Owner); err != nil {
		return nil, &StartError{Reason: "sandbox: " + err.Error(), Err: err}
	}
	t, err := s.startAloneOrShared(spec)
	if err != nil {
		box.EndTask()
		return nil, err
	}
	t.box = box
	return t, nil
}

func (s *Slot) startAloneOrShared(spec *Spec) (*Task, error) {
	// Other tasks are not forked by this thread or by package vfork, or have output to copy at once.
	holdsCPU := s.cpu.beforeStart(time.Now(), spec.Sharing.Name == "" && spec.Limits == Limits{} && !spec.Host && spec.Stdout != 0 && !s.pipes.busy)
	if spec.Sharing.Name != "" {
		if sharer, ok := spec.Confine.(Sharer); ok {
			return s.startShared(spec, sharer)
		}
	}
	t, err := s.start(spec, nil)
	if err == nil {
		t.holdsCPU = holdsCPU
	}
	return t, err
}

// startShared starts a task in a sandbox that it shares with others.
func (s *Slot) startShared(spec *Spec, sharer Sharer) (t *Task, err error) {
	if err := sharer.Join(spec.Sharing.Name, spec.Sharing.Tasks); err != nil {
		return nil, &StartError{Reason: "sandbox: " + err.Error(), Err: err}
	}
	sharer.OnSharedThread(func() {
		clearSignalMask()
		t, err = s.start(spec, sharer)
	})
	if err != nil {
		sharer.Part()
	}
	return t, err
}

// start forks on the calling thread. sharer is nil for a task on its own.
func (s *Slot) start(spec *Spec, sharer Sharer) (*Task, error) {
	s.files[0] = s.descriptor(spec.Stdin)
	s.files[1] = s.descriptor(spec.Stdout)
	s.files[2] = s.descriptor(spec.Stderr)
	s.attr.Dir = spec.Dir
	s.attr.Env = spec.Env
	t := &Task{grace: spec.Grace, stopSignal: spec.StopSignal, spareLoaders: spec.SpareLoaders, orphans: s.r.orphans, sharer: sharer}
	if t.grace == 0 {
		t.grace = DefaultGrace
	}
	var err error
	if spec.Stdout != 0 || spec.Stderr != 0 {
		if t.pipes, err = s.openPipes(spec); err != nil {
			return nil, &StartError{Reason: "output: " + err.Error(), Err: err}
		}
		s.requestPidFD(&t.pipes.pidFD)
		defer s.requestPidFD(nil)
	}
	if spec.NamedPipes != "" {
		in, inErr := openNamedPipe(spec.NamedPipes+".in", os.O_RDONLY)
		out, outErr := openNamedPipe(spec.NamedPipes+".out", os.O_WRONLY)
		defer func() { _, _ = in.Close(), out.Close() }() // either may be nil
		if err := cmp.Or(inErr, outErr); err != nil {
			t.pipes.close()
			return nil, &StartError{Reason: "pipes for the program: " + err.Error(), Err: err}
		}
		s.files[0], s.files[1] = in.Fd(), out.Fd()
	}
	if err := s.enter(spec); err != nil {
		t.pipes.close()
		return nil, err
	}
	t.starter = s.starter
	t.user = s.sys.Credential
	if err := t.pipes.chown(s.sys.Credential); err != nil {
		s.leave(spec)
		t.pipes.close()
		return nil, &StartError{Reason: "output: " + err.Error(), Err: err}
	}
	limits := spec.Limits
	if spec.Host {
		limits.Group = s.r.groups != nil
	}
	s.env = append(s.env[:0], s.attr.Env...)
	t.env = s.env
	t.dir = s.attr.Dir
	if spec.AwaitBackground && spec.NamedPipes == "" {
		s.args = append(s.args[:0], spec.Args...)
		t.command = s.args
	}
	if sharer == nil && t.pipes != nil {
		t.thread.id = s.threadID
	}
	s.r.orphans.begin(t)
	resumed := spec.StandbyKey != "" && s.startFromStandby(t, spec)
	switch {
	case resumed:
	case limits == (Limits{}):
		t.startedAt = time.Now()
		s.plain = !spec.Host && sharer == nil
		t.pid, err = s.fork(spec)
		s.plain = false
	default:
		err = s.startLimited(t, spec, limits)
	}
	if t.group == nil && limits.MemoryBytes > 0 {
		t.guard = memoryGuard{limit: limits.MemoryBytes, limitsSum: limits.SampleMemory}
	}
	t.standby.closeTaskEnd()
	err = explainClosedDir(spec, t.user, err) // while the thread sees the files as the task does
	s.leave(spec)
	s.attr.Env = nil
	if err != nil {
		t.pipes.close()
		s.r.orphans.end(t)
		t.standby.dismiss()
		return nil, startError(spec, err)
	}
	t.pipes.closeWriteEnds()
	s.r.orphans.begin(t)
	t.clock = spec.Clock
	t.clockStart = spec.Clock.Now()
	if spec.Timeout > 0 {
		t.SetTimeout(spec.Timeout)
	}
	if sampleMemory {
		// No lock is needed: the task is not shared yet.
		t.samplePause, t.nextSample = firstSample, t.startedAt.Add(firstSample)
		s.current.Store(t)
		t.slot = s
		s.r.sampler.taskStarted()
	}
	return t, nil
}

// startFromStandby lets t leave a standby, and reports whether that of the last task has become its process.
func (s *Slot) startFromStandby(t *Task, spec *Spec) bool {
	last := s.standby
	defer last.dismiss()
	s.standby = offerStandby(s.r.orphans, spec, &s.attr)
	t.standby = s.standby
	if last == nil || t.standby == nil {
		return false
	}
	t.groupOwner = &s.cgroup
	return last.becomeTask(t, &s.attr)
}

// openNamedPipe does not wait for the other end, and opens nothing but a pipe: the task may have another user.
func openNamedPipe(path string, access int) (*os.File, error) {
	f, err := os.OpenFile(path, access|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err != nil || info.Mode().Type() != os.ModeNamedPipe {
		_ = f.Close() // not used
		return nil, &os.PathError{Op: "open as a pipe", Path: path, Err: cmp.Or(err, os.ErrInvalid)}
	}
	return f, unix.SetNonblock(int(f.Fd()), false)
}

// enter prepares the fork of a task. Unless it fails, leave must follow.
func (s *Slot) enter(spec *Spec) (err error) {
	switch {
	case spec.Container != nil:
		images, ok := spec.Confine.(ImageConfinement)
		if !ok {
			return &StartError{Reason: "this worker cannot run tasks in images"}
		}
		s.attr.Dir = cmp.Or(spec.Container.Directory, spec.Dir)
		if s.starter, err = images.EnterImage(&s.attr, spec); err != nil {
			s.starter = nil
			return &StartError{Reason: err.Error(), Err: err}
		}
	case spec.Confine != nil:
		if err := spec.Confine.Enter(&s.attr, spec.Shown); err != nil {
			return &StartError{Reason: "sandbox: " + err.Error(), Err: err}
		}
	}
	return nil
}

func (s *Slot) leave(spec *Spec) {
	switch {
	case s.starter != nil:
		s.starter, s.beside, s.sys.Credential = nil, 0, nil
	case spec.Confine != nil:
		spec.Confine.Leave(&s.attr)
	}
}

func (s *Slot) fork(spec *Spec) (int, error) {
	if s.starter == nil {
		return forkExec(spec.Path, spec.Args, &s.attr)
	}
	pid, err := s.starter.Start(&Program{Path: spec.Path, Args: spec.Args, Attr: &s.attr, Beside: s.beside, Plain: s.plain})
	if err != nil {
		// As a StartError, it is not explained again with the files of the node.
		return 0, &StartError{Reason: err.Error(), Err: err}
	}
	return pid, nil
}

func (s *Slot) startLimited(t *Task, spec *Spec, limits Limits) (err error) {
	groups := s.r.groups
	if groups == nil {
		s.r.warnNoGroups(limits)
	}
	if groups == nil && limits.SampleMemory && limits.MemoryBytes > 0 {
		groups = s.r.login.cgroups()
		// Without a limit of CPU, so that `memory` does not change a task's speed.
		limits = Limits{MemoryBytes: limits.MemoryBytes, SampleMemory: true}
	}
	if groups != nil {
		return s.startInCgroup(t, spec, groups, limits)
	}
	t.startedAt = time.Now()
	t.pid, err = s.fork(spec)
	return err
}

// minCgroupBytes is the lowest limit of a cgroup. With less the kernel cannot make the process, and blames the machine's memory
// or files. In version 1 the forking thread could not even leave the cgroup.
const minCgroupBytes = 4 << 20

func (s *Slot) startInCgroup(t *Task, spec *Spec, groups cgroups, limits Limits) error {
	if limits.MemoryBytes > 0 {
		limits.MemoryBytes = max(limits.MemoryBytes, minCgroupBytes)
	}
	g, err := s.cgroup.reuseOrCreate(groups, limits)
	if err != nil {
		return &StartError{Reason: "cgroup for the task's limits: " + err.Error(), Err: err}
	}
	t.group, t.groupOwner = g, &s.cgroup
	t.startedAt = time.Now()
	t.pid, err = g.start(s, spec)
	if err != nil {
		g.remove()
	}
	return err
}

func (s *Slot) descriptor(fd int) uintptr {
	if fd == 0 {
		return uintptr(s.r.nullFD)
	}
	return uintptr(fd)
}

// openPipes puts pipes in the place of the files that the task would get.
func (s *Slot) openPipes(spec *Spec) (*pipes, error) {
	p := &s.pipes
	if p.job != spec.Job {
		p.closeSpares()
	}
	p.pidFD, p.job = -1, spec.Job
	for i := range p.streams {
		st := &p.streams[i]
		st.readFD, st.writeFD, st.file.fd, st.nonblocking, st.borrowed = -1, -1, -1, false, false
	}
	for i, fd := range [2]int{spec.Stdout, spec.Stderr} {
		if fd == 0 {
			continue
		}
		st := &p.streams[i]
		var err error
		if st.borrowed = spec.BorrowOutput; !st.borrowed {
			if fd, err = unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 3); err != nil {
				p.close()
				return nil, os.NewSyscallError("fcntl", err)
			}
		}
		st.file.begin(fd, spec.MaxOutput)
		if err = st.openPipe(); err != nil {
			p.close()
			return nil, err
		}
		s.files[1+i] = uintptr(st.writeFD)
	}
	if len(p.buf) == 0 {
		p.buf = make([]byte, pipeChunk)
	}
	return p, nil
}

// startBeside forks on the task's own thread if that can be had, and otherwise on this one.
func (s *Slot) startBeside(of *Task, spec *Spec) (t *Task, err error) {
	if err := spec.Validate(); err != nil {
		return nil, err
	}
	start := func() { t, err = s.startUnlessEnded(of, spec) }
	if hasRun := of.thread.tryCall(start); !hasRun {
		start()
	}
	return t, err
}

// startUnlessEnded forks under the task's lock, so that the task's Wait does not miss the program and its sandbox
// stays as it is.
func (s *Slot) startUnlessEnded(of *Task, spec *Spec) (t *Task, err error) {
	of.mu.Lock()
	defer of.mu.Unlock()
	switch {
	case of.exited || of.stopOutcome != volleyv1.Outcome_OUTCOME_UNSPECIFIED:
		return nil, ErrEnded
	case of.sharer != nil:
		of.sharer.OnSharedThread(func() { t, err = s.forkBeside(of, spec) })
		return t, err
	default:
		return s.forkBeside(of, spec)
	}
}

// forkBeside is called under of.mu.
func (s *Slot) forkBeside(of *Task, spec *Spec) (t *Task, err error) {
	s.files[0], s.files[1], s.files[2] = s.descriptor(spec.Stdin), s.descriptor(spec.Stdout), s.descriptor(spec.Stderr)
	s.attr.Dir, s.attr.Env = spec.Dir, spec.Env
	if of.starter != nil {
		s.starter, s.beside = of.starter, of.pid
	} else if err := s.enter(spec); err != nil {
		return nil, err
	}
	defer s.leave(spec)
	TakeTerminal(&s.attr)
	giveStreams(s.files[:], of.user)
	t = &Task{grace: spec.Grace, starter: of.starter}
	t.startedAt = time.Now()
	if of.group != nil {
		t.pid, err = of.group.start(s, spec)
	} else {
		t.pid, err = s.fork(spec)
	}
	if err != nil {
		return nil, startError(spec, err)
	}
	if of.beside == nil {
		of.beside = make(map[*Task]struct{})
	}
	of.beside[t] = struct{}{}
	of.besides.Add(1)
	return t, nil
}
