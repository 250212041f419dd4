// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/job/envbuild"
	"github.com/volley-batch/volley/internal/job/timelimit"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/sys/filerights"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/internal/answers"
	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/multinode"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/peer"
	"github.com/volley-batch/volley/worker/records"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/sandbox"
	"github.com/volley-batch/volley/worker/saver"
	"github.com/volley-batch/volley/worker/selfreport"
	"github.com/volley-batch/volley/worker/stage"
	"github.com/volley-batch/volley/worker/supervisor"
	"github.com/volley-batch/volley/worker/taskfile"
	"github.com/volley-batch/volley/worker/tasksocket"
	"github.com/volley-batch/volley/worker/uvproject"
	"github.com/volley-batch/volley/worker/warm"
	"github.com/volley-batch/volley/worker/workdir"
)

// Exit codes of shells and of env, which start programs for tasks.
const (
	exitSyntax    = 2
	exitNoProgram = 126 // the file exists and cannot be executed
	exitNotFound  = 127
)

// Slot runs one task after the other as processes. It belongs to one goroutine, which it pins to its thread.
type Slot struct {
	p          *Processes
	number     int
	launcher   launcher            // of the current task: local or supervised
	local      *localLauncher      // nil until a task needs it
	supervised *supervisedLauncher // nil until a task needs it
	onPID      func(pid int)       // records the pid of the current process; a field, to save an allocation per task
	out        *output.Slot
	workdir    *workdir.Slot
	sock       *tasksocket.Socket // nil: none
	limitURLs  limitURLs
	waits      *limit.Waits      // of its tasks, for permits
	gpuRemark  *volleyv1.Finding // on its last process
	answers    answers.Keeper
	blamer     answerBlamer

	// Of the last job, since tasks of one job tend to come in a row.
	prep     *Prepared
	command  commandBuilder
	point    sharding.Point
	reader   recordReader    // nil: it is not a map
	matching *dataset.Reader // see matchingReader
	naming   *dataset.Reader // see namingReader
	namingMu sync.Mutex      // for the outputs of the tasks of a warm program, which share naming

	reads slotReads
	notes slotNotes

	outputs *taskOutputs // of the current task; nil: it has none

	warm *WarmProgram // nil: none runs
	// lastWarmEnd is why the last warm program of prep has ended while the job still needed it; zero: none has.
	lastWarmEnd  warmEnd
	replacements warm.Replacements // of the processes of prep

	// Of the current process.
	current    execution
	spec       runner.Spec
	startCheck startCheck
	saver      *saver.Saver // nil: the task has no checkpoints
	// leftStablePath is where the last process ran, until removeDeadLink.
	leftStablePath string
	errPath        string // file of its standard error, if it has a checkpoint hook
}

func newSlot(p *Processes, number int, sock *tasksocket.Socket, waits *limit.Waits) *Slot {
	s := &Slot{
		p: p, number: number, sock: sock, waits: waits,
		out:       p.Output.Slot(number),
		workdir:   workdir.NewSlot(p.work, number, &p.watcher, p.cfg.Agent.HasBacklog),
		command:   commandBuilder{env: new(runner.EnvBuilder)},
		limitURLs: limitURLs{proxy: p.proxy, work: p.work, version: p.cfg.Version, log: p.log},
	}
	if sock != nil && p.Supervisor != nil {
		s.limitURLs.file = sock.Path + routesSuffix
	}
	s.answers.Store = p.Answers
	s.blamer = answerBlamer{slot: s}
	p.space.addSlot(s.workdir)
	s.onPID = func(pid int) { beginDevices(p.cfg.Devices, s.current.task, s.current.index, pid) }
	return s
}

// asker identifies the slot's task in its requests.
func (s *Slot) asker(t *Task) limit.Requester {
	requester := s.p.asker(t, s.waits)
	requester.Answers = &s.answers
	t.answers.Store(&s.answers)
	return requester
}

// endRequests awaits the answers that a process has left under way, and closes its routes.
func (s *Slot) endRequests() {
	s.answers.EndProcess()
	s.limitURLs.close()
}

// Number identifies the slot to the supervisor.
func (s *Slot) Number() int { return s.number }

// Run runs the task and stores in r, which must be zero, how it ended. But see Overlap.
func (s *Slot) Run(t *Task, r *Result) {
	defer t.Metrics.Forget()
	defer s.waits.NoteSlots(t.Permit)()
	defer nameFailureAsECS(t.Spec, r)
	defer excuseStartOnFullDisk(s.p, t, r)
	s.p.diskGuard.Jobs.NoteTasks(t.Job, max(t.Count, 1))
	if s.warm != nil || len(t.Displaced) > 0 {
		s.makeRoom(t)
	}
	s.workdir.Busy()
	if err := s.prepareForJob(t); err != nil {
		r.SetNotStarted(err)
		return
	}
	if t.Prepared.data.Set != nil && t.Spec.GetSpace().GetMap().GetServe() {
		newWarmRun(s, t, r).run(t)
		return
	}
	defer s.removeDeadLink()
	defer s.blamer.endTask(t)
	s.reads.beginTask(s.p, t)
	defer s.reads.endTask(t, r)
	s.gpuRemark = nil
	defer addGPURemark(s, t, r)
	s.outputs = newTaskOutputs(s, t)
	defer s.outputs.close(r)
	s.p.fused.add(t)
	if t.Prepared.data.Set != nil {
		newMapTask(s, t).run(r)
		return
	}
	s.runProcess(t, t.Index, t.Count, r)
	if t.Prepared.bisectOnFailure {
		s.bisectFailure(t, r)
	}
	s.blamer.blameTask(t, r)
}

// Idle is called when no task follows the last one. It ends a warm program.
func (s *Slot) Idle() {
	runner.LeaveCPU()
	s.endWarm()
	s.workdir.Idle()
	if s.local != nil {
		s.local.sandbox.clean()
	}
}

// Close releases the slot.
func (s *Slot) Close() {
	s.endWarm()
	s.closeReader()
	s.reads.observer.Close()
	s.workdir.Close()
	if s.local != nil {
		s.local.close(s.p.log)
	}
	if s.supervised != nil {
		s.supervised.close()
	}
	if s.sock != nil {
		s.sock.Close(s.isSupervised() && s.p.Supervisor.IsDetached())
	}
}

// Warm returns the warm program that the slot's last task has left; nil: none.
func (s *Slot) Warm() *WarmProgram { return s.warm }

// endWarm ends the slot's warm program, if it has one, and blocks until that is gone.
func (s *Slot) endWarm() {
	w := s.warm
	if w == nil {
		return
	}
	w.end()
	s.cleanUpWarm(w, new(selfreport.Report), w.session.AwaitParts)
	if err := s.out.ExtendLast(); err != nil {
		s.p.log.Error("cannot record the last output of a warm program", "job", w.exec.task.JobID, "error", err)
	}
}

// cleanUpWarm reads the last lines of a process that has ended or could not start, adds its results to report,
// and removes what it needed. awaitFiles blocks while its files are being read.
func (s *Slot) cleanUpWarm(w *WarmProgram, report *selfreport.Report, awaitFiles func()) {
	if w.pipes != nil {
		w.pipes.Close()
	}
	s.sock.End(report)
	s.sock.SetSession(nil)
	s.endRequests()
	w.exec.stragglers = w.exit.Stragglers || w.waitErr != nil
	awaitFiles()
	w.written.close(s, &w.exec)
	s.notes.end(s, &w.exec, w.failedAttempt != 0 || w.exit.ExitCode != 0, false)
	s.leaveDir(&w.exec)
	s.workdir.CloseGuests(&w.guests)
	s.warm = nil
	close(w.gone)
}

// makeRoom ends the warm programs that are in the way of t.
func (s *Slot) makeRoom(t *Task) {
	switch w := s.warm; {
	case w == nil:
	case w.prep == t.Prepared && isClosed(w.exited):
		var end Result
		end.setExit(&w.exit.Result)
		s.endWarm()
		s.lastWarmEnd = warmEndOf(&end)
	case !w.Serves(t.Prepared, t.Devices):
		s.endWarm()
	case w.isSuspectFor(t.Attempt):
		s.endWarm()
		s.replacements.NoteRetry()
		s.lastWarmEnd = warmEnd{cause: "records have failed in it, and this is a retry"}
	}
	for _, w := range t.Displaced {
		select {
		case <-w.Gone():
		case <-t.Stopped():
		}
	}
}

func (s *Slot) closeReader() {
	s.blamer.closeReader()
	if s.reader != nil {
		// It was only read from, so the error does not matter.
		_ = s.reader.Close()
		s.reader = nil
	}
	if s.matching != nil {
		_ = s.matching.Close()
		s.matching = nil
	}
	if s.naming != nil {
		_ = s.naming.Close()
		s.naming = nil
	}
}

// dataReader returns the slot's reader of a map with Map.data.
func (s *Slot) dataReader() *dataset.Reader {
	if r, ok := s.reader.(*dataReader); ok {
		return r.Reader
	}
	return nil
}

// matchingReader returns a second reader, for matching rows with records. It does not check files, which
// the task may have moved by then, and in a compressed table it does not send the first one back to the start.
func (s *Slot) matchingReader() *dataset.Reader {
	if s.matching == nil {
		s.matching = s.prep.data.openReader(s.p.ctx)
		s.matching.SkipFileChecks()
	}
	return s.matching
}

// namingReader returns a third reader of that kind, for the names of outputs.
func (s *Slot) namingReader() *dataset.Reader {
	if s.naming == nil {
		s.naming = s.prep.data.openReader(s.p.ctx)
		s.naming.SkipFileChecks()
	}
	return s.naming
}

// prepareForJob sets the slot up for t's job, unless the last task was of the same job.
func (s *Slot) prepareForJob(t *Task) error {
	if t.Prepared.err != nil {
		return t.Prepared.err
	}
	if t.Image != nil && t.Image.err != nil {
		return t.Image.err
	}
	s.selectLauncher(t.Supervised)
	if s.prep == t.Prepared {
		return nil
	}
	s.closeReader()
	if s.prep != nil {
		if err := errors.Join(s.prep.uv.RemoveOfSlot(s.number), s.takeSocketFromAccount()); err != nil {
			return err
		}
	}
	s.prep, s.lastWarmEnd, s.replacements = nil, warmEnd{}, warm.Replacements{}
	s.workdir.SwitchUser(t.job.user)
	if t.Spec.GetWorkdir() == "" {
		s.workdir.SwitchJob(t.Prepared.project, t.Size == 1)
	} else {
		s.workdir.SwitchJob(nil, false)
	}
	s.command.prep = t.Prepared
	s.command.env.SetBase(t.Prepared.baseEnv)
	s.point = sharding.Point{}
	s.startCheck = startCheck{}
	if t.Prepared.records != nil {
		reader, err := t.Prepared.records.newReader(s.p.ctx)
		if err != nil {
			return err
		}
		s.reader = reader
	}
	s.prep = t.Prepared
	return nil
}

// takeSocketFromAccount keeps the other processes of the last job's account from speaking for the next job.
func (s *Slot) takeSocketFromAccount() error {
	if s.prep.owner.account == nil || s.sock == nil {
		return nil
	}
	return errors.Join(os.Lchown(s.sock.Path, 0, 0), os.Chmod(s.sock.Path, 0o600))
}

// selectLauncher selects what starts the processes of the next task.
func (s *Slot) selectLauncher(supervised bool) {
	p := s.p
	if supervised {
		if s.supervised == nil {
			s.supervised = &supervisedLauncher{sup: p.Supervisor, devices: p.cfg.Devices, slot: s.number}
		}
		s.launcher = s.supervised
		return
	}
	if s.local == nil {
		s.local = &localLauncher{runner: p.runner, slot: p.runner.NewSlot(), sandbox: newSlotSandbox(p.localSandbox, s.number, p.log), besides: &p.wg}
	}
	s.launcher = s.local
}

// isSupervised reports whether the current or last task runs under the supervisor.
func (s *Slot) isSupervised() bool { return s.launcher == launcher(s.supervised) }

// runProcess runs one process for count consecutive indexes.
func (s *Slot) runProcess(t *Task, index, count uint64, r *Result) {
	s.current = execution{task: t, index: index, count: count}
	s.runCurrent(r)
}

// runCurrent runs the process of s.current: working directory, checkpoint, environment, process, results.
func (s *Slot) runCurrent(r *Result) {
	c := &s.current
	err := s.computeParameters(c)
	if isGuestRank(c.task) {
		c.task.MultiNode.dirOf(c.index).addGuest()
		defer leaveNodeDir(s, c.task, r)
	} else if err == nil {
		err = s.enterDir(c)
	}
	if err == nil && c.task.MultiNode != nil {
		defer s.p.Output.Withdraw(c.outputRef()) // restoreCheckpoint announces it, and the process may never start
		err = s.prepareRank(c)
	}
	if err == nil {
		err = s.restoreCheckpoint(c)
	}
	if err == nil {
		err = s.buildCommand(c)
		s.notes.begin(s, c)
	}
	if err == nil && c.mapTask != nil {
		err = c.mapTask.markFiles(c)
	}
	if err == nil && ownsNodeDir(c.task) {
		err = openNodeDir(s, c)
	}
	if err != nil {
		r.SetNotStarted(err)
		r.Lost = errors.Is(err, supervisor.ErrLeaving) || s.p.outputsCtx.Err() != nil
		s.endSaving(c, r)
		s.notes.end(s, c, true, false)
	} else {
		s.startCheck = s.prep.inputChecks.checkAtStart()
		s.execute(c, r)
		if c.mapTask != nil {
			c.mapTask.part.stage(c, r, false)
		}
		awaitGuests(s, c, r)
		s.outputs.saveOfTask(c, r)
		saved := s.endSaving(c, r)
		s.notes.end(s, c, !r.succeeded(), r.Abandoned)
		if r.Abandoned {
			s.workdir.Abandon()
			return // the next agent does the rest
		}
		s.collectResult(c, r, saved)
	}
	s.endRequests()
	s.blamer.excuseIfKilled(r)
	s.leaveDir(c)
}

// computeParameters computes the point, or the records, of the task.
func (s *Slot) computeParameters(c *execution) (err error) {
	p := s.prep
	c.records = sharding.Run{First: c.index, Count: c.count}
	switch {
	case p.space != nil:
		if err := decodeSweepPoint(p.space, c, &s.point); err != nil {
			return err
		}
		c.parameters = s.point
	case p.records != nil:
		if c.runs == nil {
			if c.runs, err = p.records.recordsOf(c.index, c.count); err != nil {
				return err
			}
		}
		if c.records = (sharding.Run{First: c.runs[0].First, Count: records.Count(c.runs)}); c.records.Count == 1 {
			c.parameters, err = s.reader.Point(c.records.First)
		}
	}
	return err
}

// fetchOwnInputs gives a task that has its own files from other jobs a project with them.
func (s *Slot) fetchOwnInputs(c *execution) error {
	own := ownInputsOf(c.task.Spec, c.index)
	switch {
	case own == nil:
		return nil
	case own.GetError() != "":
		return errors.New(own.GetError())
	}
	inputs := inputsOfFiles(s.prep.startSubdir, own.GetFiles())
	files, err := s.p.preparer.fetchInputs(s.p.outputsCtx, inputs, c.task.job)
	for errors.Is(err, syscall.ENOSPC) && s.p.Disk.IsFull() && s.awaitSpace(c.task) {
		files, err = s.p.preparer.fetchInputs(s.p.outputsCtx, inputs, c.task.job)
	}
	if err != nil {
		return err
	}
	c.ownInputs = inputs
	c.project, err = s.prep.project.With(inputs, files)
	return err
}

// awaitSpace blocks until no disk is full. It returns false if the task is stopped first, or the worker leaves.
func (s *Slot) awaitSpace(t *Task) bool {
	ctx, cancel := context.WithCancel(s.p.outputsCtx)
	defer cancel()
	t.setOnStop(func(string) { cancel() }, nil)
	defer t.setOnStop(nil, nil)
	return s.p.Disk.AwaitSpace(ctx)
}

// projectOf returns the files that a task finds in its directory.
func (s *Slot) projectOf(c *execution) *stage.Project { return cmp.Or(c.project, s.prep.project) }

// enterDir creates the task's working directory, with its inputs and records.
func (s *Slot) enterDir(c *execution) error {
	t := c.task
	c.rights = s.p.cfg.owners.rightsInDirOf(t.job)
	if c.dir = t.Spec.GetWorkdir(); c.dir == "" {
		err := s.fetchOwnInputs(c)
		if err == nil {
			err = setConfigValues(s, c)
		}
		if err != nil {
			return err
		}
		if c.attemptDir, err = s.workdir.Make(t.JobID, t.Size, c.index, t.Attempt); err != nil {
			return err
		}
		if c.dir, c.ownDir = c.attemptDir, true; s.prep.startSubdir != "" {
			c.dir += "/" + s.prep.startSubdir
		}
		if err := s.workdir.PutProject(c.attemptDir, s.projectOf(c)); err != nil {
			return err
		}
		if err := placeRecordFiles(s, c); err != nil {
			return err
		}
	}
	if !c.ownDir || c.project != nil || s.prep.hasInput(selfreport.FileName) { // left by a manual run, for example
		c.staleResults = c.stampOfResults()
	}
	if c.mapTask != nil {
		c.resultsPath = c.resultsPathFor()
	}
	if writesParts(t.Spec) {
		c.hasPartsDir = true
		isMadeByUser := c.rights != nil && s.prep.owner.account != nil
		if err := c.rights.Do(func() error { return makePartsDir(c.partsDir(), s.p.cfg.tasksHaveOtherUser() && !isMadeByUser) }); err != nil {
			return err
		}
	}
	if !s.prep.writeRecords {
		return nil
	}
	name := s.prep.recordsName
	if s.prep.hasInput(name) { // the project has the whole data set under that name
		name = ".volley-" + name
	}
	c.recordsPath = filepath.Join(c.dir, name)
	if !c.ownDir {
		// Tasks share the directory, so the name must be unique.
		ext := filepath.Ext(s.prep.recordsName)
		c.recordsPath = filepath.Join(c.dir, fmt.Sprintf(".volley-records-%s-%d.%d%s", c.task.JobID, c.index, c.task.Lease, ext))
	}
	// Never follow a link: in a shared directory a task may have planted one, to make the worker write
	// where the task may not.
	f, err := filerights.Get(c.rights, func() (*os.File, error) {
		_ = os.Remove(c.recordsPath)
		return os.OpenFile(c.recordsPath, os.O_CREATE|os.O_WRONLY|os.O_EXCL, 0o644)
	})
	if err != nil {
		return fmt.Errorf("records: %w", err)
	}
	err = s.reader.WriteRecords(f, c.runs)
	if err == nil && c.ownDir {
		err = chownLikeDir(f, c.dir)
	}
	return errors.Join(err, f.Close())
}

// prepareRank prepares a rank of a multi-node job and blocks until all ranks start.
func (s *Slot) prepareRank(c *execution) error {
	t := c.task
	if t.Supervised {
		// Connect now: setting up the supervisor's thread and sandbox is the slowest part of a start.
		if err := s.supervised.connect(); err != nil && !errors.Is(err, supervisor.ErrLeaving) {
			s.p.log.Warn("cannot connect to the supervisor before the start of a rank", "job", t.JobID, "rank", c.index, "error", err)
		}
	}
	t.MultiNode.noteDevices(t)
	if err := t.MultiNode.AwaitStart(t); err != nil {
		return err
	}
	g := t.MultiNode
	if t.Supervised {
		g.saveOnce.Do(func() {
			if err := s.p.multiNodeJobs.Save(t.Job, t.Lease, &g.Layout, g.Start); err != nil {
				s.p.log.Warn("cannot save the start of a multi-node job; after a restart of the worker its ranks cannot start programs on other nodes", "job", t.JobID, "error", err)
			}
		})
	}
	if isGuestRank(t) {
		if err := enterNodeDir(s, c); err != nil {
			return err
		}
	}
	if err := c.rights.Do(s.rankOf(c).WriteHostsFile); err != nil {
		return fmt.Errorf("file of hosts: %w", err)
	}
	return nil
}

// rankOf describes the rank of an execution, after the start of its multi-node job.
func (s *Slot) rankOf(c *execution) *multinode.Rank {
	t := c.task
	r := &multinode.Rank{Layout: &t.MultiNode.Layout, Start: t.MultiNode.Start, Index: c.index, Job: t.Job, JobID: t.JobID, Spec: t.Spec, HostsFile: c.hostsPath()}
	if s.prep.toolsDir != "" {
		r.RemoteShell = remoteShellCommand
	}
	return r
}

// buildCommand fills s.spec with command line and environment.
func (s *Slot) buildCommand(c *execution) error {
	s.spec = runner.Spec{Owner: runner.Owner{Given: s.spec.Owner.Given[:0]}} // the note of a failure must not get that of the last task
	p, t, b := s.prep, c.task, &s.command
	if err := checkNodeData(t); err != nil {
		return err
	}
	var rank *multinode.Rank
	if t.MultiNode != nil {
		rank = s.rankOf(c)
	}
	b.setTaskEnv(c, s.sock, rank)
	if err := b.addParameterEnv(c); err != nil {
		return err
	}
	if err := b.expandCommand(c); err != nil {
		return err
	}
	if err := passWandbConfig(b, c); err != nil {
		return err
	}
	if path := s.prep.environment.EditablePath(c.dir); path != "" {
		s.command.env.Set(envbuild.EditableVariable, path)
	}
	if err := s.setUvEnv(c); err != nil {
		return err
	}
	if sv := cmp.Or(s.saver, c.ownersSaver); sv != nil {
		b.env.Set(checkpointVariable, sv.Dir())
		if dir := sv.RanksDir(); dir != "" {
			b.env.Set(ranksVariable, dir)
		} else if t.MultiNode == nil {
			b.env.Set(requeueVariable, filepath.Join(c.dir, requeueName))
		}
	}
	limits, visible := p.limits, t.Devices
	if t.MultiNode != nil {
		node, others := t.MultiNode.devicesAround(t.Index)
		visible = s.p.cfg.Devices.VisibleToRank(t.Devices, node, others)
	}
	limits.Hidden = runner.HideNodes(s.p.cfg.Devices.HiddenNodes(visible))
	if err := s.setDeviceEnv(t, visible, limits.Hidden != ""); err != nil {
		return err
	}
	b.addToolsDir(rank != nil)
	usesProxy := t.UsesProxy()
	if usesProxy || (c.mapTask != nil && c.mapTask.tracker.Len() > 1) { // the halves of a shard may take permits themselves
		s.answers.BeginProcess(describeProgram(c))
	}
	if usesProxy {
		if err := s.limitURLs.open(c, newTaskView(s, c), s.asker(t), p.upstreams, b.env); err != nil {
			return err
		}
	}
	startDir := cmp.Or(p.podDir, c.dir)
	program, err := b.program(&s.p.preparer.lookup, startDir)
	if err != nil {
		return err
	}
	s.reads.beginProcess(c, s.workdir.TreeIn(c.attemptDir), b)
	s.spec = runner.Spec{
		Path:    program,
		Args:    b.args,
		Env:     b.env.Env(),
		Dir:     startDir,
		Limits:  limits,
		Timeout: p.timeout.Get(),
		Clock:   &s.waits.Clock,

		MaxOutput:  p.maxOutput,
		Host:       t.allowsBeside(),
		Grace:      p.grace,
		StopSignal: p.stopSignal,
		Shown:      s.hiddenFiles(c),
		StandbyKey: standbyKey(t),
		Owner:      describeOwner(s, c, s.spec.Owner.Given[:0]),
	}
	s.spec.SpareLoaders = t.Spec.GetSpareLoaders() && t.Spec.GetBatchScript() == nil // its step passes signals on as Slurm does
	// Slurm and AWS Batch end a job with its first process.
	s.spec.AwaitBackground = t.Spec.GetBatchScript() == nil && p.stopSignal == 0
	if p.inImage {
		if t.Image == nil { // rather than run it on the node's files
			return errors.New("this worker does not hold the image of the job")
		}
		s.spec.Container = t.Image.containerWith(s.p.cfg.Devices.UUIDs(visible))
	}
	if t.MultiNode != nil {
		// Also the ranks of several nodes of the job, if they share this worker: NCCL goes by the machine.
		s.spec.Sharing = runner.Sharing{Name: fmt.Sprintf("%d.%d", t.Job, t.Lease), Tasks: t.MultiNode.RanksHere()}
	}
	return nil
}

// setUvEnv makes `uv run` use the environment that the tasks of the job share: see package uvproject.
func (s *Slot) setUvEnv(c *execution) error {
	if s.prep.uv == nil {
		return nil
	}
	slot := uvproject.AllSlots
	if s.p.sandbox != nil && !s.p.sandbox.opts.User.None {
		slot = s.number
	}
	dir, err := s.prep.uv.ProjectDir(slot)
	if err != nil {
		return err
	}
	env := s.command.env
	env.Set(uvproject.Variable, dir)
	c.uvDir = dir
	var paths []string
	if own, _ := env.Lookup("PYTHONPATH"); own != "" {
		paths = append(paths, own)
	}
	for _, dir := range c.task.Spec.GetLayout().GetEditableDirs() {
		paths = append(paths, filepath.Join(c.dir, dir))
	}
	if len(paths) > 0 {
		env.Set("PYTHONPATH", strings.Join(paths, string(filepath.ListSeparator)))
	}
	return nil
}

// setDeviceEnv sets the variables that name the visible devices of t, after the job has set its own.
// hasHidden says that the launcher is asked to hide the nodes of other devices.
func (s *Slot) setDeviceEnv(t *Task, visible devices.Assignment, hasHidden bool) error {
	devs, env := s.p.cfg.Devices, s.command.env
	if devs.Count() > 0 {
		own, hasOwn := env.Lookup(devices.CUDAVariable)
		byNumber := s.prep.gpusByNumber && !hasOwn
		var isolated bool
		var err error
		if hasHidden && (hasOwn || s.prep.gpusByNumber) {
			isolated, err = s.launcher.hidesNodes()
		}
		switch {
		case hasOwn:
			if devs.MayNameOthers(own, visible, isolated) && !t.job.warnedOfGPUs.Swap(true) {
				s.p.log.Warn("a job sets CUDA_VISIBLE_DEVICES itself, and nothing keeps it from the GPUs of other tasks; it should use gpu.byNumber instead",
					"job", t.JobID, "value", own, "assigned", devs.UUIDs(visible))
			}
		case s.prep.gpusByNumber:
			if err == nil {
				err = devs.SetNumbers(visible, isolated, env)
			}
			if err != nil {
				return fmt.Errorf("gpu.byNumber: %w", err)
			}
		case (s.p.cfg.InPod || devs.IsReadBySMI()) && !visible.IsEmpty(): // as where the worker only counts; otherwise UUIDs will do
			byNumber = devs.SetNumbers(visible, false, env) == nil
		}
		if t.MultiNode != nil {
			devs.SetRankEnv(t.Devices, visible, byNumber, env)
		}
	}
	devs.SetEnv(visible, env)
	devices.TurnOffReservations(t.Devices, t.Spec.GetResources().GetGpuRequest().GetAuto(), env)
	return nil
}

// setSocketTask lets the task take permits on its socket and, if it is a rank, start programs on other nodes.
func (s *Slot) setSocketTask(t *Task) {
	s.sock.SetTask(s.asker(t), s.p.remoteShellOf(t))
	t.socket.Store(s.sock)
	t.timeLeft.process.Store(nil)
	s.offerTimeLimit(t)
}

// offerTimeLimit lets the task ask for its time limit on the slot's socket.
func (s *Slot) offerTimeLimit(t *Task) {
	s.sock.SetTimeLimit(func() (timelimit.Status, error) { return t.timeLeft.read(t.job) })
}

// externalFiles yields the files and directories of the machine that the task uses in place.
func (s *Slot) externalFiles(c *execution) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, path := range s.prep.external {
			if !yield(path) {
				return
			}
		}
		if s.reader == nil {
			return
		}
		s.reader.pathsInPlace(c.runs)(yield)
	}
}

// hiddenFiles returns those of externalFiles that the sandbox or an image would hide unless they are in runner.Spec.Shown.
func (s *Slot) hiddenFiles(c *execution) (list []string) {
	im := c.task.Image
	if s.p.sandbox == nil && im == nil {
		return nil
	}
	secret := ""
	if s.p.sandbox != nil {
		secret = s.p.cfg.DataDir
	}
	if im != nil {
		shown := shownPaths{image: im, secret: secret, rights: s.prep.owner.rights}
		for path := range s.externalFiles(c) {
			shown.add(path)
		}
		return shown.sorted()
	}
	for path := range s.externalFiles(c) {
		if path = sandbox.PathToShow(path, secret); path != "" && (len(list) == 0 || path != list[len(list)-1]) {
			list = append(list, path)
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// execute starts the process and waits for its end, with or without a supervisor.
func (s *Slot) execute(c *execution, r *Result) {
	t := c.task
	// A supervisor that takes the spec with the task also tells the pid of a long task by itself.
	c.needsPID = !t.Devices.IsEmpty() || !t.job.IsShort.Load() && t.job.encoded == nil || s.saver != nil
	c.needsPID = c.needsPID || diskLimitOf(t) > 0 || t.MultiNode != nil // to find its /tmp
	if s.sock != nil {
		c.socket = s.sock.Path
	}
	if !c.ownDir {
		c.workdirVisit = s.p.workdirVisits.begin(c.dir, t.Job)
		defer s.p.workdirVisits.end(c.workdirVisit)
	}
	prepareMetricFiles(s, c)
	if err := s.prepareLaunch(c); err != nil {
		r.SetNotStarted(err)
		return
	}
	if s.sock != nil {
		s.sock.Begin(t.Supervised)
		s.setSocketTask(t)
	}
	var proc process
	var err error
	if !c.hasPermit {
		err = t.AwaitPermit()
	}
	if err == nil {
		if c.mapTask != nil {
			c.mapTask.beginRows(c, s.processSeq())
		}
		proc, err = s.launcher.start()
	}
	if err != nil {
		s.closeOutput(c, r, false)
		if r.Lost = errors.Is(err, supervisor.ErrLeaving); !r.Lost {
			r.SetNotStarted(err)
		}
		return
	}
	t.MarkStarted()
	s.onPID(proc.pid())
	s.awaitExit(c, proc, time.Now(), r)
}

// processSeq returns the supervisor's number for the process that is prepared; 0: there is no supervisor.
func (s *Slot) processSeq() uint64 {
	if !s.isSupervised() {
		return 0
	}
	return s.supervised.spawn.Seq
}

// prepareLaunch has the launcher prepare the process. It blocks while an earlier run of the same attempt
// still writes to the output; that run has lost its lease and is being stopped.
func (s *Slot) prepareLaunch(c *execution) error {
	for {
		err := s.launcher.prepare(c, &s.spec, s.out)
		if !errors.Is(err, output.ErrRunning) {
			return err
		}
		select {
		case <-c.task.Stopped():
			return ErrStoppedBeforeStart
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// awaitExit waits for a process that started at began, and stores how it ended in r. Meanwhile the task
// can be stopped, and programs can run beside it.
func (s *Slot) awaitExit(c *execution, proc process, began time.Time, r *Result) {
	t := c.task
	sv := cmp.Or(s.saver, c.ownersSaver)
	t.trackMetrics(s.p.Output, s.sock, c.metricFiles, sv != nil && !sv.BeganEmpty())
	t.setOnStop(s.saveBeforeStop(proc.stop), proc.kill)
	defer followTimeout(s, t, proc, began).end()
	if s.sock != nil {
		s.offerTimeLimit(t) // that of an adopted task has none yet
	}
	s.setHost(t, proc)
	t.setProcessPlace(placeOfProcess(s, c, proc, nil))
	c.disk = beginDiskUse(s, c, proc, &t.pid)
	exit, err := proc.wait(s.onPID)
	diskBlame := c.disk.end(&exit, err)
	t.setProcessPlace(processPlace{})
	s.reads.observer.End()
	s.setHost(t, nil)
	t.setOnStop(nil, nil)
	if err != nil {
		abandonDevices(s.p.cfg.Devices, t, c.index)
		if r.Abandoned = errors.Is(err, errLeftToSupervisor); !r.Abandoned {
			s.closeOutput(c, r, true)
			r.Lost, r.StartedAt = true, time.Now()
		}
		return
	}
	// Other ranks have the same user, and may go on using the directory.
	r.Seq, r.Lost, c.stragglers = exit.seq, exit.lost, exit.Stragglers || t.MultiNode != nil && s.p.sandbox != nil
	s.closeOutput(c, r, false) // an escaped process holds only a pipe that nobody reads
	r.setExit(&exit.Result)
	endBatchStep(s, c, r)
	s.awaitSharedSignal(t, r)
	s.p.explainFailure(t, c.outputRef(), r)
	s.gpuRemark = remarkOnGPUs(s.p.cfg.Devices, t, c.index, r)
	endDevices(s.p.cfg.Devices, t, c.index, r)
	t.blameCutShells(r)
	excuseFullDisk(t, diskBlame, r)
}

// awaitSharedSignal holds back a failure that may come from the end of the machine: Slurm, PBS and a shutdown
// send SIGTERM to all processes, in any order. If the worker stops the task meanwhile, it has not failed. A program
// may catch the signal and exit with any code, so all failures wait, but the others only a tenth of their run time.
func (s *Slot) awaitSharedSignal(t *Task, r *Result) {
	if !s.p.cfg.Launched || r.Outcome != volleyv1.Outcome_OUTCOME_FAILED {
		return
	}
	const exitBySIGTERM = 128 + 15
	wait := 2 * time.Second
	if r.ExitCode != exitBySIGTERM {
		wait = min(wait, r.Duration/10)
	}
	select {
	case <-t.Stopped():
	case <-time.After(wait):
	}
}

// setHost sets what runs programs beside the task, if the task allows that; nil: its process has ended.
func (s *Slot) setHost(t *Task, h peer.Rank) {
	if !t.allowsBeside() {
		return
	}
	if h != nil && t.Spec.GetCheckpoint().GetHook() != "" {
		s.errPath = s.out.Path(output.Stderr)
	}
	t.setHost(h)
	s.p.cfg.Agent.HostChanged()
}

// closeOutput ends the output of an execution and records its location. With stillWritten, an unreachable
// supervisor may append more.
func (s *Slot) closeOutput(c *execution, r *Result, stillWritten bool) {
	if _, err := s.out.End(stillWritten); err != nil {
		s.p.log.Error("cannot record output", "job", c.task.JobID, "index", c.index, "attempt", c.task.Attempt, "error", err)
		r.setLogLost(err)
	}
}

// endKeptOutput ends the output that all processes of a task have shared. A task that needed no process gets
// an empty one.
func (s *Slot) endKeptOutput(t *Task, r *Result) {
	if !s.out.IsOpen() && r.succeeded() {
		_, _, _ = s.out.Begin(t.outputRef()) // without it there is just nothing to show
	}
	if s.out.StopKeepingOpen(); s.out.IsOpen() {
		s.closeOutput(&execution{task: t, index: t.Index}, r, false)
	}
}

// collectResult reads what the task reported about itself: lines on its socket and results.json.
func (s *Slot) collectResult(c *execution, r *Result, checkpointWarnings []*volleyv1.Finding) {
	c.removeHostsFile()
	removeGivenFile(c)
	c.removeShellFile()
	c.removePartsDir()
	removeWandbConfig(c)
	removePlacedFiles(s, c)
	var merged selfreport.Report
	if s.sock != nil {
		s.sock.End(&merged)
	}
	r.addCause(s.unreachableProgramRemark(c, r))
	if r.Outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED || r.Outcome == volleyv1.Outcome_OUTCOME_REFUSED || r.Lost {
		return
	}
	if r.ExitCode == exitNoProgram || r.ExitCode == exitNotFound || r.ExitCode == exitSyntax {
		c.rights.Try(func() { merged.Remark(runner.WindowsScript(c.dir, s.command.words())) })
	}
	if r.Outcome == volleyv1.Outcome_OUTCOME_FAILED {
		merged.Remark(s.unreadableFileRemark(c))
		if env := s.prep.environment; env != nil && env.BuildError != nil {
			merged.Remark(env.BuildError.Error())
		}
	}
	if r.Outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED {
		if awsid.RunsAsOnAws(c.task.Spec) {
			r.Reason = "" // on AWS it is normal that the files and processes of a container go with it
			r.findings = nil
		}
		r.noteChangedInput(s.prep.inputChecks.findChange(s.startCheck, s.reads.observer)) // first, so that it is never truncated
	}
	recycled := c.ownDir && c.homeDir == "" && c.staleResults == selfreport.Stamp{} && s.workdir.Recycle(c.attemptDir, c.stragglers)
	if recycled {
		c.ownDir = false // the task left nothing, as most do
	}
	collectWritten(s, c, r)
	collectBesideRecords(s, c, r)
	if r.Abandoned {
		s.workdir.Abandon()
		c.ownDir = false // the next agent stores its files
		return
	}
	c.rowsRecorded = c.mapTask != nil && c.mapTask.collectRows(r, !recycled, &merged)
	removable := !recycled && s.readResultsFile(c, r, &merged)
	if !recycled && c.ownDir && r.succeeded() {
		s.readResultsInSubfolder(c, &merged)
	}
	merged.Warn(freeFilledDisk(s.p, c, r))
	merged.Warn(c.unsetVariable)
	if hasFailed := r.Outcome != volleyv1.Outcome_OUTCOME_UNSPECIFIED; hasFailed || c.ownDir { // else it has left no file on that disk
		merged.Warn(s.p.Disk.WarnIfFull(hasFailed))
	}
	merged.WarnTogether(checkpointWarnings)
	r.setSelfReport(&merged, c.task)
	if c.foundOutputs && !c.task.IsStopped() {
		r.noteRestoredOutputs(c.task.Spec.GetCheckpoint())
	}
	if s.outputs != nil && keepsOutputs(c.task, r) {
		r.Output = s.outputs.prependList(r.Output)
	}
	r.Output = c.written.prependList(c.task, r)
	s.saveResult(r)
	if removable = removable && !merged.IsTruncated(); removable {
		s.removeRecorded(c, filepath.Join(c.dir, c.resultsJSONName()))
	}
	if c.rowsRecorded && (removable || !c.ownDir || s.leftOnly(c, records.FileName)) {
		s.removeRecorded(c, c.resultsPath)
	}
}

// removeRecorded removes a file in which a process has reported, and whose content is recorded.
func (s *Slot) removeRecorded(c *execution, path string) {
	if s.outputs != nil && c.ownDir {
		s.outputs.removeLater(filepath.Base(path))
	} else {
		c.removeFile(path)
	}
}

// readResultsFile merges results.json into m, and reports whether the file may be removed once its content
// is recorded.
func (s *Slot) readResultsFile(c *execution, r *Result, m *selfreport.Report) (removable bool) {
	m.Rights = c.rights
	if isGuestRank(c.task) || sharesResultsJSON(c.task) { // results.json is the owner's, or that of all tasks
		return m.MergeNamedFile(c.dir, c.resultsJSONName())
	}
	m.FileRole = roleOfResultsFile(c)
	if isPlainResultsFile(c) {
		return false
	}
	m.OfSeveralRecords = c.mapTask != nil && records.Count(c.runs) > 1
	// A million points must not leave a million directories that hold nothing else.
	return m.MergeFile(c.dir, c.staleResults) && c.ownDir && s.leftOnly(c, selfreport.FileName)
}

func roleOfResultsFile(c *execution) selfreport.FileRole {
	table := c.task.Spec.GetResults()
	switch {
	case c.mapTask == nil:
	case c.mapTask.rows.Rows > 0, table.GetWrittenByTasks():
		return selfreport.IsBesideRows
	case table.GetTo() != "":
		return selfreport.IsRow
	}
	return selfreport.MayHaveMetric
}

// readResultsInSubfolder is for a task that has reported nothing. A framework such as Hydra may have moved its
// program into a folder for the run, where that has written its results.
func (s *Slot) readResultsInSubfolder(c *execution, m *selfreport.Report) {
	if !m.IsEmpty() || c.mapTask != nil && c.mapTask.rows.Rows > 0 {
		return
	}
	if c.dir != c.attemptDir && !s.prep.project.Has(selfreport.FileName) && m.MergeFile(c.attemptDir, selfreport.Stamp{}) {
		return // its program has moved to the top of the project
	}
	var reports []string
	for path := range s.workdir.FilesInSubfolders(c.attemptDir, s.projectOf(c)) {
		switch name := filepath.Base(path); {
		case name == records.FileName && c.mapTask != nil:
			m.NoteUnreadFile(path, "it is not read: "+writeRowsRemedy)
			return
		case name == selfreport.FileName && !s.prep.readsRecordsFile: // that of a shard may be for one of its records
			reports = append(reports, path)
		}
	}
	m.MergeSubfolderFiles(c.attemptDir, reports, c.task.Spec.GetMetric() != nil)
}

// saveResult gives what the task reported about itself to the supervisor, for the next agent.
func (s *Slot) saveResult(r *Result) {
	if !s.isSupervised() {
		return
	}
	if err := s.supervised.saveResult(r); err != nil {
		s.p.log.Warn("cannot save a task's results with the supervisor; they are lost if this process is killed now", "error", err)
	}
}

// leftOnly reports whether the task has left nothing but one file, and rows that are recorded. It assumes so if
// the job names the files that matter.
func (s *Slot) leftOnly(c *execution, name string) bool {
	if s.outputs != nil || c.written.dir != nil {
		return true
	}
	names := [2]string{name, name}
	if c.rowsRecorded {
		names[1] = records.FileName
	}
	if changes, ok := s.workdir.Changes(c.attemptDir); ok {
		return !slices.ContainsFunc(changes, func(path string) bool {
			path = filepath.Join(c.attemptDir, path)
			return !slices.Contains(names[:], strings.TrimPrefix(path, c.dir+"/")) && path != c.recordsPath
		})
	}
	only, err := holdsOnly(c.dir, names[:], s.prep.inputs)
	return err == nil && only && c.dir == c.attemptDir
}

// leaveDir removes the worker's files from the directory, and the directory itself if the task has left
// nothing in it.
func (s *Slot) leaveDir(c *execution) {
	s.reads.observer.End() // of a warm program, or one that has not started
	s.outputs.awaitRecords()
	s.leaveStablePath(c)
	if len(c.ownInputs) > 0 {
		_ = s.p.stage.Release(c.ownInputs) // the next sweep of the store removes what is left
		c.ownInputs = nil
	}
	c.removeShellFile()
	c.removePartsDir()
	removeWandbConfig(c)
	removePlacedFiles(s, c)
	if c.recordsPath != "" {
		c.removeFile(c.recordsPath)
	}
	if !c.ownDir {
		if s.prep != nil && s.prep.script.File() != nil {
			c.removeFile(c.sharedScript())
		}
		return
	}
	if err := s.workdir.Release(c.attemptDir, s.projectOf(c), c.stragglers); err != nil {
		s.p.log.Warn("cannot reuse the files of a job; they are copied again for its next task", "job", c.task.JobID, "index", c.index, "error", err)
	}
	c.written.removeStored(c.attemptDir)
}

// unreadableFileRemark names an external file that the user of a failed task cannot read; empty: there is none.
func (s *Slot) unreadableFileRemark(c *execution) string {
	if s.p.sandbox == nil || s.prep.owner.account != nil {
		return ""
	}
	info, err := os.Stat(c.dir)
	if err != nil || !c.ownDir {
		return "" // the task's user is not known
	}
	for path := range s.externalFiles(c) {
		if why := s.p.sandbox.opts.Unreadable(path, info); why != "" {
			return why
		}
	}
	return ""
}

// unreachableProgramRemark names the directory that has kept the task's user from a program of its command, such as
// /root for a virtual environment that links to a Python there; empty: there is none.
func (s *Slot) unreachableProgramRemark(c *execution, r *Result) string {
	hasNoProgram := r.Outcome == volleyv1.Outcome_OUTCOME_FAILED && (r.ExitCode == exitNoProgram || r.ExitCode == exitNotFound)
	denied := hasNoProgram || hasStartError(r, syscall.EACCES, syscall.ENOENT)
	if !denied || s.p.sandbox == nil || !c.ownDir || s.spec.Container != nil {
		return ""
	}
	info, err := os.Stat(c.dir)
	if err != nil || s.prep.owner.account != nil {
		return ""
	}
	for _, path := range runner.ProgramsOf(s.spec.Dir, append([]string{s.spec.Path}, s.command.words()...)) {
		if why := s.p.sandbox.opts.Unreadable(path, info); why != "" {
			return why
		}
	}
	return ""
}

// bisectFailure reruns a failed fused task in halves, without telling the coordinator, until the records
// that fail on their own are found. Each of them costs at most 2*log2(Count) more processes; the other
// records succeed.
func (s *Slot) bisectFailure(t *Task, r *Result) {
	if t.Count == 1 || !r.mayBeOneRecord() || t.IsStopped() {
		return
	}
	var parts []partResult
	parts = s.runHalves(t, t.Index, t.Count, parts)
	r.parts = parts
	for i := range parts {
		p := &parts[i].result
		r.Seq = max(r.Seq, p.Seq)
		r.Lost, r.Abandoned = r.Lost || p.Lost, r.Abandoned || p.Abandoned
	}
}

// runHalves runs both halves of a failed range, recursively, and appends their results to parts.
func (s *Slot) runHalves(t *Task, first, count uint64, parts []partResult) []partResult {
	half := count / 2
	for _, run := range [2]sharding.Run{{First: first, Count: half}, {First: first + half, Count: count - half}} {
		var r Result
		s.runProcess(t, run.First, run.Count, &r)
		if r.Lost || r.Abandoned {
			return append(parts, partResult{run.First, run.Count, r})
		}
		if run.Count > 1 && r.mayBeOneRecord() && !t.IsStopped() {
			parts = s.runHalves(t, run.First, run.Count, parts)
			continue
		}
		parts = append(parts, partResult{run.First, run.Count, r})
	}
	return parts
}

// newSaver returns nil if the task has no checkpoints. dirName is saver.Task.DirName.
func (s *Slot) newSaver(c *execution, dirName string) *saver.Saver {
	t := c.task
	if t.Spec.GetCheckpoint() == nil || !c.ownDir || t.Spec.GetMultiNode() != nil && t.MultiNode == nil {
		return nil
	}
	task := saver.Task{
		ClusterID: s.p.cfg.Agent.ClusterID(), JobID: t.JobID, Index: c.index, Attempt: t.Attempt, Lease: t.Lease, Spec: t.Spec,
		WorkDir: c.attemptDir, StartSubdir: sharding.StartSubdir(t.Spec), Grace: Grace(t.Spec), KnownCheckpoint: t.KnownCheckpoint,
		Outputs: withWrittenFiles(s, c, s.outputs.forCheckpoints(c)),
		Signal:  t.signal,
		RunHook: func(ctx context.Context, command string) error { return s.runHook(ctx, t, command) },
	}
	task.HomeDir, task.DirName = c.homeDir, dirName
	if c.mapTask != nil {
		task.AttemptFiles = []string{records.FileName}
	}
	if g := t.MultiNode; g != nil {
		task.MultiNode = &saver.MultiNode{Ranks: g.WorldSize(), Fence: multinode.Fence(g.Start), AllHere: len(g.NodesHere) >= int(g.Nodes)}
	}
	sv := s.p.Savers.NewSaver(task)
	t.saver.Store(sv)
	return sv
}

// setSaver sets the saver of the current task, also for its socket; nil: the task has ended.
func (s *Slot) setSaver(sv *saver.Saver) {
	s.saver = sv
	if s.sock != nil {
		s.sock.SetSaver(sv)
	}
}

// restoreCheckpoint restores the last checkpoint of the task's earlier attempts and starts its saver. It
// waits for the store until the task is stopped.
func (s *Slot) restoreCheckpoint(c *execution) error {
	sv := s.newSaver(c, "")
	if sv == nil {
		return nil
	}
	if c.task.MultiNode != nil {
		// The coordinator takes the nodes back from ranks that do not start soon after the others, so
		// a rank counts as running while it is restored. Readers then ask for its output.
		s.p.Output.Announce(c.outputRef())
		c.task.MarkStarted()
	}
	ctx, cancel := context.WithCancel(s.p.outputsCtx)
	defer cancel()
	stopped := c.task.Stopped()
	go func() {
		select {
		case <-stopped:
			cancel()
		case <-ctx.Done():
		}
	}()
	name, err := sv.AwaitDirName(ctx)
	if err == nil {
		sv = s.newSaver(c, s.enterStablePath(ctx, c, name))
		err = sv.Restore(ctx)
	}
	switch {
	case err == nil:
		s.setSaver(sv)
		if c.task.Spec.GetCheckpoint().GetWholeDir() {
			c.staleResults = c.stampOfResults()
		}
		return s.resolveResumeArgs(c)
	case errors.Is(err, saver.ErrNoSharedStore):
		return &limit.RefusedError{Reason: err.Error()}
	}
	return err
}

// resolveResumeArgs sets c.resumeArgs if the restored checkpoint has something to resume.
func (s *Slot) resolveResumeArgs(c *execution) error {
	spec := c.task.Spec.GetCheckpoint()
	if len(spec.GetResumeArgs()) == 0 {
		return nil
	}
	texts, err := s.command.expandTexts(c, append([]string{spec.GetResumeIf()}, spec.GetResumeArgs()...))
	if err == nil {
		c.resumeArgs, err = s.saver.ResolveResumeArgs(texts[1:], texts[0])
	}
	if err != nil {
		return fmt.Errorf("checkpoint.resumeArgs: %w", err)
	}
	return nil
}

// enterStablePath moves the task's directory to the path with the name that its checkpoints have, or if another task is
// there, to one of its own. It returns the name to store with them; empty: none.
func (s *Slot) enterStablePath(ctx context.Context, c *execution, earlier string) string {
	t, home := c.task, c.attemptDir
	index, rank := c.index, uint64(0)
	if t.MultiNode != nil {
		index, rank = 0, c.index
	}
	// An attempt that has lost its lease may still be stopping.
	ctx, cancel := context.WithTimeout(ctx, Grace(t.Spec)+time.Second)
	defer cancel()
	var err error
	for _, name := range []string{earlier, workdir.StableName(t.JobID, index, 0), workdir.StableName(t.JobID, index, t.Lease)} {
		stable := workdir.StablePath(s.p.work, name, rank)
		if stable == "" {
			continue
		}
		for ctx.Err() == nil && workdir.IsUsedBySameTask(stable, home) {
			_ = clock.Sleep(ctx, 50*time.Millisecond)
		}
		err = s.workdir.MoveToStablePath(home, stable)
		if err != nil {
			continue
		}
		c.homeDir = home
		c.noteMove(stable)
		if rank > 0 {
			return ""
		}
		return name
	}
	s.p.log.Warn("a task with checkpoints runs at another path than its other attempts", "job", t.JobID, "index", c.index, "error", err)
	return ""
}

// leaveStablePath undoes enterStablePath.
func (s *Slot) leaveStablePath(c *execution) {
	if c.homeDir == "" || !c.ownDir {
		return
	}
	if err := s.workdir.MoveHome(c.attemptDir, c.homeDir); err != nil {
		s.p.log.Warn("cannot move the directory of a task that has ended", "job", c.task.JobID, "index", c.index, "error", err)
		return
	}
	s.leftStablePath = c.attemptDir
	s.outputs.noteMove(c.attemptDir, c.homeDir)
	c.noteMove(c.homeDir)
	c.homeDir = ""
}

// removeDeadLink removes the last trace of a task with checkpoints that has left no files.
func (s *Slot) removeDeadLink() {
	if s.leftStablePath != "" {
		workdir.RemoveDeadLink(s.leftStablePath)
		s.leftStablePath = ""
	}
}

// resumeSaver starts the saver of an adopted task, and returns when the task started; zero: it has no
// checkpoints.
func (s *Slot) resumeSaver(c *execution) time.Time {
	sv := s.newSaver(c, "")
	if sv == nil {
		s.setSaver(nil) // its socket expects one until now
		return time.Time{}
	}
	startedAt := sv.Resume()
	s.setSaver(sv)
	return startedAt
}

// saveBeforeStop wraps a task's stop function so that the task can save first. The wrapper does not block.
func (s *Slot) saveBeforeStop(stop func(reason string)) func(reason string) {
	sv := cmp.Or(s.saver, s.current.ownersSaver)
	if sv == nil {
		return stop
	}
	return func(reason string) { sv.BeforeStop(func() { stop(reason) }) }
}

// runHook runs a shell line beside the task and returns nil if it exits with 0. Its output goes to the
// task's standard error.
func (s *Slot) runHook(ctx context.Context, t *Task, line string) error {
	h := t.Host()
	if h == nil {
		return errors.New("the task does not run yet")
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer null.Close()
	out, err := os.OpenFile(s.errPath, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	// Close it as soon as the hook has its own descriptor: the output stays open while any descriptor does.
	closeOut := sync.OnceFunc(func() { _ = out.Close() })
	defer closeOut()
	b := &runner.Beside{Line: line, Env: []string{"VOLLEY_PID=" + strconv.FormatInt(t.pid.Load(), 10)}}
	run, err := h.RunBeside(ctx, b, [3]*os.File{null, out, out})
	if err != nil {
		return err
	}
	closeOut()
	defer context.AfterFunc(ctx, run.Stop)()
	res, err := run.Wait()
	switch {
	case err != nil:
		return err
	case res.Reason != "":
		return errors.New(res.Reason)
	case res.ExitCode != 0:
		return fmt.Errorf("exit code %d", res.ExitCode)
	}
	return nil
}

// endSaving makes the last checkpoint of a task that has ended and removes its checkpoint directory.
// It returns warnings for the user.
func (s *Slot) endSaving(c *execution, r *Result) []*volleyv1.Finding {
	sv := s.saver
	if sv == nil {
		return nil
	}
	if c.task.Spec.GetKeepsWritten() && keepsOutputs(c.task, r) { // the last checkpoint removes its directory
		collectWritten(s, c, r)
	}
	c.task.savesLast.Store(true)
	if r.Abandoned && s.sock != nil {
		s.sock.HandOverSaver()
	} else {
		s.setSaver(nil)
	}
	sv.Stop()
	c.task.Metrics.FinishFiles(cmp.Or(r.StartedAt, time.Now()), r.succeeded())
	s.saver = nil
	warnings := sv.Finish(saver.End{
		ExitCode:    r.ExitCode,
		Signalled:   r.signalled,
		Completed:   r.Outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED && !c.task.IsStopped() && !c.hasFailedGuest,
		NotStarted:  r.Outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED,
		Lost:        r.Lost,
		MayStillRun: r.Abandoned || r.Lost && !s.awaitLostTask(r),

		WorstRank:     c.worstRank,
		OutputsStored: len(c.written.files) > 0 || (s.outputs != nil && len(s.outputs.files) > 0),
	})
	r.Abandoned = r.Abandoned || sv.IsHandedOver()
	c.foundOutputs = sv.HasRestoredOutputs()
	s.outputs.removeRestoredLater(c, sv)
	c.written.restored = sv.UntouchedOutputs()
	s.answerRequeue(c, sv, r)
	return warnings
}

// answerRequeue decides, after its last checkpoint, the outcome of a task that asked to be queued again.
// The attempt is free only if it stored a checkpoint; otherwise a program that asks at once would loop
// forever.
func (s *Slot) answerRequeue(c *execution, sv *saver.Saver, r *Result) {
	if r.Lost || r.Abandoned {
		return
	}
	if r.requeueRequested = requestsRequeue(c.task, c.dir, r); r.requeueRequested {
		r.Outcome = volleyv1.Outcome_OUTCOME_REQUEUED
		if !sv.HasCommitted() {
			r.Outcome = volleyv1.Outcome_OUTCOME_FAILED
			r.Reason = "asked to be queued again, and has stored no new checkpoint since it was started"
		}
		// Save before the file is removed, or the next agent would take the exit for a success.
		s.saveResult(r)
	}
	_ = taskfile.Remove(filepath.Join(c.dir, requeueName)) // usually there is none
}

// awaitLostTask blocks until no process of a lost task runs any more. It returns false if the worker
// leaves before that is known.
func (s *Slot) awaitLostTask(r *Result) bool {
	if r.Seq != 0 || !s.isSupervised() {
		return true // its exit is known
	}
	// Without a client, the worker is leaving before the slot ever had a supervisor.
	return s.supervised.client != nil && s.p.Supervisor.AwaitLeftoversKilled(s.supervised.client)
}

// awaitAdopted waits for the end of t, which is the adopted task x.
func (s *Slot) awaitAdopted(t *Task, x *Adopted, r *Result) {
	defer t.Metrics.Forget()
	if isGuestRank(t) {
		defer leaveNodeDir(s, t, r)
	}
	defer func() {
		isOfOthers := sharesFiles(t) && !s.current.ownDir
		if !r.Abandoned && !isOfOthers {
			s.p.moveAdoptedHome(x)
			s.removeDeadLink()
		}
	}()
	defer func() { r.reads = unobservedReads(t.Spec) }()
	proc, err := s.supervised.adopt(x.Seq)
	if err != nil {
		// If this agent is detaching already, the task runs on.
		r.Abandoned = s.p.Supervisor.IsDetached()
		r.Lost = !r.Abandoned
		return
	}
	s.p.fused.add(t)
	if t.Spec.GetSpace().GetMap().GetData() != nil {
		s.resumeMapTask(t, x, proc, r)
		return
	}
	c := s.adoptExecution(t, x)
	if !x.isWholeTask() {
		// The results of the earlier parts are unknown.
		proc.kill("its worker was restarted while it took records apart")
	}
	s.awaitExit(c, proc, cmp.Or(s.resumeSaver(c), x.RunsSince), r)
	if ownsNodeDir(t) {
		_ = s.p.cfg.Agent.AwaitPrepared(s.p.outputsCtx, t) // by then the guests are adopted too; an error comes again below
		awaitGuests(s, c, r)
	}
	if sharding.KeepsFiles(t.Spec) && keepsOutputs(t, r) {
		s.saveAdoptedOutputs(c, r)
		defer s.outputs.close(r)
	}
	saved := s.endSaving(c, r)
	if r.Lost = r.Lost || !x.isWholeTask(); r.Lost || r.Abandoned {
		return
	}
	// The task has run, so its inputs are here and this does not wait for the coordinator.
	if err := s.p.cfg.Agent.AwaitPrepared(s.p.outputsCtx, t); err != nil {
		r.Abandoned = true
		return
	}
	if err := s.prepareForJob(t); err != nil {
		s.p.log.Warn("job of an adopted task cannot be prepared", "job", t.JobID, "error", err)
		s.prep = &Prepared{written: new(writtenHistory)}
		s.command.prep = s.prep
	}
	s.collectResult(c, r, saved)
	s.endRequests()
	s.leaveDir(c)
	if !t.Prepared.bisectOnFailure || t.Prepared.err != nil {
		return
	}
	s.bisectFailure(t, r)
}

// saveAdoptedOutputs saves the outputs of an adopted task that has succeeded.
func (s *Slot) saveAdoptedOutputs(c *execution, r *Result) {
	if err := s.p.cfg.Agent.AwaitPrepared(s.p.outputsCtx, c.task); err != nil {
		r.Abandoned = true
		return
	}
	if err := s.prepareForJob(c.task); err != nil {
		r.Lost = true // its next attempt says why
		return
	}
	s.outputs = newTaskOutputs(s, c.task)
	s.outputs.saveOfTask(c, r)
}

// adoptExecution makes the process of x the current one.
func (s *Slot) adoptExecution(t *Task, x *Adopted) *execution {
	s.current = execution{task: t, index: x.index, count: x.count, dir: x.dir, attemptDir: taskfile.AttemptDir(s.p.work, x.dir), ownDir: x.ownDir, recordsPath: x.records, staleResults: x.staleResults}
	s.current.rights = s.p.cfg.owners.rightsInDirOf(t.job)
	s.current.followToStablePath()
	s.current.hasShellFile, s.current.hasPartsDir = t.Spec.GetRun() != "", writesParts(t.Spec)
	s.current.metricFiles = metricFilesOfAdopted(s.p, t, x)
	if s.sock != nil {
		s.answers.BeginProcess(describeProgram(&s.current))
		s.limitURLs.reopen(t, x.proxyState, s.asker(t))
	}
	return &s.current
}

// resumeMapTask is awaitAdopted for a map with Map.data, whose rows cannot be read before its job is prepared.
func (s *Slot) resumeMapTask(t *Task, x *Adopted, proc process, r *Result) {
	if err := s.p.cfg.Agent.AwaitPrepared(s.p.outputsCtx, t); err != nil {
		r.Abandoned = true
		return
	}
	if err := s.prepareForJob(t); err != nil {
		s.p.log.Warn("job of an adopted task cannot be prepared", "job", t.JobID, "error", err)
		s.dropAdopted(t, x, proc, r)
		return
	}
	s.outputs = newTaskOutputs(s, t)
	defer s.outputs.close(r)
	newMapTask(s, t).resume(x, proc, r)
}

// dropAdopted ends an adopted process whose result is of no use, so that its task is queued again.
func (s *Slot) dropAdopted(t *Task, x *Adopted, proc process, r *Result) {
	c := s.adoptExecution(t, x)
	proc.kill("its worker was restarted")
	s.awaitExit(c, proc, time.Time{}, r)
	if r.Lost = !r.Abandoned; r.Lost && s.sock != nil {
		s.sock.SetRows(nil)
		s.sock.End(&selfreport.Report{})
	}
	s.endRequests()
}

// requestsRequeue reports whether an ended task of a job with checkpoints wants to continue in another
// attempt. A task that was stopped or timed out cannot ask.
func requestsRequeue(t *Task, dir string, r *Result) bool {
	if t.Spec.GetCheckpoint() == nil || t.MultiNode != nil {
		return false
	}
	switch r.Outcome {
	case volleyv1.Outcome_OUTCOME_FAILED:
		if r.ExitCode == saver.ExitRequeue {
			return true
		}
	case volleyv1.Outcome_OUTCOME_UNSPECIFIED:
	default:
		return false
	}
	_, err := os.Lstat(filepath.Join(dir, requeueName))
	return err == nil
}
