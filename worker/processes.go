// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/inputcheck"
	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/logs"
	"github.com/volley-batch/volley/worker/multinode"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/retention"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/saver"
	"github.com/volley-batch/volley/worker/script"
	"github.com/volley-batch/volley/worker/stage"
	"github.com/volley-batch/volley/worker/supervisor"
	"github.com/volley-batch/volley/worker/workdir"
)

// processes runs tasks as processes of this machine. It holds what all slots share; a processSlot
// runs the tasks of one.
type processes struct {
	agent         *Agent
	cfg           *Config
	home          *home
	devices       *devices.Manager
	log           *slog.Logger
	runner        *runner.Runner // nil: the supervisor runs all processes
	out           *output.Store
	stage         *stage.Store
	lookup        runner.Lookup
	sockets       *socketDir
	cleaner       *retention.Cleaner
	savers        *saver.Manager
	archiver      *logs.Archiver // nil: output stays here
	proxy         *limit.Proxy
	work          string // root of the working directories
	specs         specStore
	multiNodeJobs multinode.Store
	confine       *confinement // nil: there is no sandbox
	disk          *diskSpace
	// shellDir has the program by which ranks start others on other nodes; empty: they
	// cannot. It is put there for the first multi-node job.
	shellDir   string
	shellErr   error
	placeShell sync.Once
	sup        *supervisor.Keeper // nil: runner runs all processes
	adopted    []*adoptedTask     // until adopt
	// outdatedSupervisor was taken over from another program, and is replaced when it is idle.
	outdatedSupervisor *supervisor.Client
	heartbeatWake      chan struct{} // wakes Agent.supervisorHeartbeatLoop

	ctx    context.Context // of preparations
	cancel context.CancelFunc
	wg     sync.WaitGroup

	watcher stage.Watcher // of the projects in slots

	nextSlot atomic.Int64 // number of the next new slot
	fused    fusedRuns
}

func newProcesses(a *Agent) (p *processes, err error) {
	p = &processes{
		agent: a, cfg: &a.cfg, home: a.home, devices: a.devs, log: a.log,
		work: a.home.path(workName), specs: specStore{a.home.path(jobsDir), a.log}, multiNodeJobs: multinode.Store{Dir: a.home.path(multiNodesDir)},
		disk: newDiskSpace(a.home, a.cfg.MinFreeBytes), proxy: limit.NewProxy(a.log, forbidden(a.cfg.Sandbox)),
		heartbeatWake: make(chan struct{}, 1),
	}
	spareProc()
	p.ctx, p.cancel = context.WithCancel(context.Background())
	// Before all else: what an earlier process left may hold a socket, or write
	// into a working directory.
	confine, err := openConfinement(p.cfg, p.home, p.log)
	if err != nil {
		return nil, err
	}
	p.confine = confine
	defer func() {
		if err != nil {
			err = errors.Join(err, confine.close())
		}
	}()
	if len(a.cfg.Supervisor) > 0 {
		p.sup, err = openSupervisor(&a.cfg, a.home, p.confine, a.log)
	} else {
		err = endSupervisor(a.home, a.log)
	}
	if err != nil {
		return nil, err
	}
	if err := a.home.markRunning(a.log); err != nil {
		return nil, err
	}
	stop, err := p.startRunner()
	if err != nil {
		return nil, errors.Join(err, a.home.markStopped())
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, stop())
		}
	}()
	if p.out, err = output.Open(a.home.path("output"), output.Options{Keep: outputSegments(p.adopted)}); err != nil {
		return nil, err
	}
	p.archiver = p.newArchiver()
	p.stage, err = stage.Open(a.home.path("blobs"))
	if err == nil {
		p.sockets, err = openSocketDir(a.cfg.SocketDir, a.home.path("sock"))
	}
	if err == nil {
		p.sockets.keep = p.sup != nil
		p.sockets.reserve(p.adopted)
	}
	if err == nil {
		err = workdir.RemoveSpares(p.work)
	}
	if err == nil && a.home.crashed {
		workdir.StripAbandoned(p.work, func(dir string) bool {
			return slices.ContainsFunc(p.adopted, func(x *adoptedTask) bool { return x.dir == dir })
		})
	}
	if err == nil {
		p.cleaner, err = retention.Open(retention.Config{
			Dir: a.home.dir, Work: p.work, Output: p.out, Inputs: p.stage, KeepFor: a.cfg.Retention, Logger: a.log,
			Unneeded: a.cfg.Unneeded, Ask: a.askUnneeded, Removed: p.archiver.RemoveJobs,
		})
	}
	if err == nil {
		p.savers, err = p.openSavers()
	}
	if err != nil {
		return nil, errors.Join(err, p.out.Close())
	}
	return p, nil
}

// startRunner makes what runs the processes: a runner, a supervisor or both. stop undoes it.
func (p *processes) startRunner() (stop func() error, err error) {
	if p.sup == nil || p.home.mixed {
		if p.runner, err = runner.New(runner.Options{ID: p.home.nodeID, Logger: p.log}); err != nil {
			return nil, err
		}
	}
	if p.sup == nil {
		return func() error { return errors.Join(p.runner.Close(), p.home.markStopped()) }, nil
	}
	if c := p.sup.Client(); c != nil && c.IsOutdated(p.cfg.Version) {
		p.outdatedSupervisor = c
	}
	if !p.home.mixed || p.sup.HasTasks() {
		if err := p.sup.Start(); err != nil {
			return nil, errors.Join(fmt.Errorf("worker: %w", err), p.closeRunner())
		}
		p.adopted = p.parseAdopted(p.sup.Client().Tasks())
	}
	return func() error {
		if len(p.adopted) > 0 {
			p.sup.Detach() // the next process may have more luck
			return p.closeRunner()
		}
		return errors.Join(p.closeRunner(), p.sup.Shutdown(), p.home.markStopped())
	}, nil
}

// useSupervisor says whether the tasks of the job run under the supervisor, and starts one if need
// be. Where none starts they run in this process.
func (p *processes) useSupervisor(j *job) bool {
	if p.sup == nil || p.cfg.Apart == nil {
		return p.sup != nil
	}
	if !p.cfg.Apart(j.number) {
		return false
	}
	if err := p.sup.Start(); err != nil {
		if !errors.Is(err, supervisor.ErrLeaving) {
			p.log.Error("no supervisor: the tasks of a job end with this process", "job", j.id, "error", err)
		}
		return false
	}
	p.wakeHeartbeat()
	return true
}

func (p *processes) wakeHeartbeat() {
	select {
	case p.heartbeatWake <- struct{}{}:
	default:
	}
}

// identityOf is the value of VOLLEY_WORKER for the tasks of the job.
func (p *processes) identityOf(j *job) string {
	if j.supervised {
		return p.home.supervisedIdentity()
	}
	return p.home.identity()
}

func (p *processes) close() error {
	p.cancel()
	p.wg.Wait()
	p.watcher.Close()
	_ = p.proxy.Close() // of its listeners, which nobody needs any more
	// Every task has been waited for: nothing of them runs but what they were
	// allowed to leave.
	switch {
	case p.sup == nil:
		return errors.Join(p.out.Close(), p.runner.Close(), p.confine.close(), p.sockets.close(), p.home.markStopped())
	case p.sup.IsDetached():
		return errors.Join(p.out.Close(), p.closeRunner(), p.home.markDetached())
	default:
		return errors.Join(p.out.Close(), p.closeRunner(), p.sup.Shutdown(), p.sockets.close(), p.home.markStopped())
	}
}

// closeRunner closes what runs processes here, where there is one beside the supervisor.
func (p *processes) closeRunner() error {
	if p.runner == nil {
		return nil
	}
	return p.runner.Close()
}

// flush makes the output of ended tasks findable after a death of this
// process. It comes before their results are spooled.
func (p *processes) flush() {
	if err := p.out.Flush(); err != nil && !errors.Is(err, output.ErrClosed) {
		p.log.Error("output index not written; output of the last tasks may be lost", "error", err)
	}
}

// forget drops what only the job's tasks needed. Called under Agent.mu.
func (p *processes) forget(j *job) {
	inputs := j.spec.GetInputs()
	if j.prep == nil || j.prep.err != nil {
		inputs = nil
	} else {
		inputs = append(slices.Clone(inputs), j.prep.scripts()...)
	}
	p.wg.Go(func() {
		if err := p.stage.Release(inputs); err != nil {
			p.log.Warn("input files not removed", "job", j.id, "error", err)
		}
		if p.sup != nil {
			p.specs.remove(j.number)
		}
		p.fused.forget(j.number)
		p.cleaner.Forget(j.number, j.id)
	})
}

func (p *processes) newSlot() slotRunner {
	s := &processSlot{p: p}
	s.sock, s.sockErr = p.sockets.listen()
	if s.sockErr != nil {
		p.log.Error("no socket for tasks; VOLLEY_SOCKET is not set", "error", s.sockErr)
	}
	s.setSlot(int(p.nextSlot.Add(1) - 1))
	return s
}

// resolveOutputRef returns where the output of an attempt lies.
func (p *processes) resolveOutputRef(ref output.Ref) output.Ref {
	if _, err := p.out.Lookup(ref); err != nil && ref.Attempt == 1 { // only first attempts are fused
		ref.Index = p.fused.firstIndex(ref.Job, ref.Index)
	}
	return ref
}

// prepare prepares j in a goroutine of its own: a space may take seconds to
// enumerate, an input minutes to arrive.
func (p *processes) prepare(j *job) bool {
	p.wg.Go(func() {
		var prep *preparedJob
		var err error
		for {
			if !p.awaitRoom(p.ctx) {
				return // the worker ends
			}
			// A disk that was filled up meanwhile is no reason to fail all tasks.
			if prep, err = p.prepareJob(p.ctx, j); err == nil || !errors.Is(err, syscall.ENOSPC) || p.shortage(100) == nil {
				break
			}
		}
		if err != nil {
			p.log.Error("job cannot be prepared; its tasks fail", "job", j.id, "error", err)
			// Only a failed fetch may succeed next time.
			prep = &preparedJob{err: err, retryable: errors.Is(err, errFetch)}
		}
		p.cleaner.Keep(j.number)
		if !p.agent.jobReady(j, prep) && prep.err == nil {
			// Forgotten meanwhile; forget could not know of the inputs.
			if err := p.stage.Release(append(slices.Clone(prep.inputs), prep.scripts()...)); err != nil {
				p.log.Warn("input files not removed", "job", j.id, "error", err)
			}
		}
	})
	return false
}

func (p *processes) prepareJob(ctx context.Context, j *job) (*preparedJob, error) {
	spec := j.spec
	prep := &preparedJob{
		timeout: time.Duration(spec.GetTimeoutMs()) * time.Millisecond,
		grace:   time.Duration(spec.GetGraceMs()) * time.Millisecond,

		maxOutput:       p.cfg.keptOutput(spec.GetMaxOutputBytes()),
		limits:          limitsOf(spec),
		bisectOnFailure: spec.GetRetry().GetAttempts() <= 1,
		dir:             spec.GetSubmitDir(),
	}
	for _, r := range spec.GetRetry().GetRules() {
		prep.bisectOnFailure = prep.bisectOnFailure || r.GetAction() == volleyv1.RetryAction_RETRY_ACTION_EXIT
	}
	if j.supervised = p.useSupervisor(j); j.supervised {
		if err := p.specs.save(j); err != nil {
			return nil, err
		}
	}
	if err := prep.parseCommand(spec); err != nil {
		return nil, err
	}
	if err := prep.parseSpace(spec); err != nil {
		return nil, err
	}
	if err := prep.buildBaseEnv(j, spec, p.cfg, p.identityOf(j)); err != nil {
		return nil, err
	}
	prep.planRecords(spec)
	if err := p.prepareInputs(ctx, j, prep); err != nil {
		return nil, err
	}
	err := p.prepareScript(ctx, spec, prep)
	if err == nil {
		prep.resolveProgram(&p.lookup, spec)
		err = p.prepareGroups(ctx, j, prep)
	}
	if err != nil {
		return nil, errors.Join(err, p.stage.Release(append(slices.Clone(prep.inputs), prep.scripts()...)))
	}
	return prep, nil
}

// prepareScript prepares the `run` text of a job, if it has one. A text that is read from a file
// becomes one of the job's files.
func (p *processes) prepareScript(ctx context.Context, spec *volleyv1.JobSpec, prep *preparedJob) (err error) {
	if prep.shell == nil {
		return nil
	}
	if prep.script, err = script.New(ctx, spec, p.stage); err != nil {
		return fmt.Errorf("run: %w", err)
	}
	if file := prep.script.File(); file != nil && spec.GetWorkdir() == "" { // for a shared directory see scriptPath
		prep.project, err = stage.NewProject(append(slices.Clip(prep.inputs), file), append(slices.Clip(prep.files), prep.script.Path()), prep.checkpointDir)
	}
	return err
}

// prepareInputs brings the input files of j to this node, and makes its project of them.
func (p *processes) prepareInputs(ctx context.Context, j *job, prep *preparedJob) error {
	prep.inputs = j.spec.GetInputs()
	watched := prep.inputs
	if j.spec.GetSubmitDir() != "/" {
		// Tasks open these by their absolute path, or do without them on a node that lacks them.
		prep.inputs = slices.DeleteFunc(slices.Clone(prep.inputs), sharding.IsOutside)
		watched = slices.DeleteFunc(slices.Clone(watched), func(in *volleyv1.Input) bool {
			_, err := os.Stat(in.GetExternal())
			return sharding.IsOutside(in) && errors.Is(err, fs.ErrNotExist)
		})
	}
	for _, in := range watched {
		if path := in.GetExternal(); path != "" {
			prep.external = append(prep.external, path)
		}
	}
	files, err := fetchInputs(ctx, p.stage, p.agent.readBlob, prep.inputs, p.log.With("job", j.id))
	if err != nil {
		return err
	}
	without := ""
	if c := j.spec.GetCheckpoint(); c != nil {
		// Its content is that of the task's last checkpoint, and not of one that somebody has made by hand.
		without = filepath.Clean(cmp.Or(c.GetDir(), saver.DefaultDir))
	}
	prep.files, prep.checkpointDir = files, without
	if prep.project, err = stage.NewProject(prep.inputs, files, without); err != nil {
		return errors.Join(err, p.stage.Release(prep.inputs))
	}
	if checker := inputcheck.New(p.ctx, watched); checker != nil {
		prep.inputCheck = checker
		p.wg.Go(func() { checker.Changed() }) // the first check reads the files; no task waits for it before its end
	}
	return nil
}

// parseAdopted returns the tasks that the supervisor holds, by slot and then by start, and keeps
// new slots off their numbers.
func (p *processes) parseAdopted(tasks []supervisor.Task) []*adoptedTask {
	var list []*adoptedTask
	for i := range tasks {
		x := &adoptedTask{Task: tasks[i]}
		p.nextSlot.Store(max(p.nextSlot.Load(), int64(x.Slot)+1))
		var err error
		if x.taskRecord, err = parseTaskRecord(x.Record); err != nil {
			p.log.Error("the record of a task of an earlier process is damaged; the task is stopped and queued again", "slot", x.Slot, "error", err)
			p.discardAdopted(x)
			continue
		}
		list = append(list, x)
	}
	slices.SortFunc(list, func(x, y *adoptedTask) int {
		return cmp.Or(cmp.Compare(x.Slot, y.Slot), cmp.Compare(x.Seq, y.Seq))
	})
	return list
}

// discardAdopted stops a task that is not going to be reported, or acknowledges its exit.
func (p *processes) discardAdopted(x *adoptedTask) {
	if x.Exit != nil {
		p.agent.supervisorAcks = append(p.agent.supervisorAcks, supervisor.ExitAck{Slot: x.Slot, Seq: x.Seq})
		return
	}
	if err := p.sup.Client().Stop(x.Slot, x.Seq, true, "not known to the worker"); err != nil {
		p.log.Warn("task not stopped", "slot", x.Slot, "error", err)
	}
}

// resumeSlot is newSlot for an adopted task.
func (p *processes) resumeSlot(x *adoptedTask) (*processSlot, error) {
	s := &processSlot{p: p, adopted: x}
	if x.socket != "" {
		s.sock, s.sockErr = p.sockets.listenAt(x.socket, true)
		if s.sockErr != nil {
			p.log.Error("no socket for an adopted task; what it reports there is lost", "error", s.sockErr)
		}
	}
	s.setSlot(x.Slot)
	s.selectLauncher(true)
	if err := s.out.Resume(x.outputRef(), x.place); err != nil {
		return s, err
	}
	return s, nil
}

// workdirOf returns where an attempt works, or has left something; empty: nowhere.
func (p *processes) workdirOf(ref output.Ref) string {
	return workdir.Find(p.work, p.agent.jobID(ref.Job), ref.Index, ref.Attempt)
}
