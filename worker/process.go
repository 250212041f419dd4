// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/inputcheck"
	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/sandbox"
	"github.com/volley-batch/volley/worker/saver"
	"github.com/volley-batch/volley/worker/script"
	"github.com/volley-batch/volley/worker/selfreport"
	"github.com/volley-batch/volley/worker/supervisor"
	"github.com/volley-batch/volley/worker/workdir"
)

// execution is one run of a process: for a task, or for some of the indexes of a fused task
// that is taken apart.
type execution struct {
	task         *Task
	index, count uint64
	records      sharding.Run // of a map
	dir          string
	ownDir       bool   // dir was made for this task
	recordsPath  string // file of its records; empty: none
	stragglers   bool
	staleResults selfreport.Stamp // of a results.json that was there before
	parameters   sharding.Point
	// changedInput is an input that was not as submitted when the process started.
	changedInput string
	socket       string // path of the task's socket; empty: none
	// needsPID: the agent has to know the pid. Under a supervisor that costs a message.
	needsPID bool
}

// sharedScript is where the job's text is put in a directory that tasks share.
func (c *execution) sharedScript() string {
	return filepath.Join(c.dir, fmt.Sprintf("%s-%s-%d.%d", script.FileName, c.task.JobID, c.index, c.task.Lease))
}

func (c *execution) outputRef() output.Ref {
	return output.Ref{Job: c.task.Job, Index: c.index, Attempt: c.task.Attempt}
}

// processSlot runs the tasks of one slot as processes. It belongs to the goroutine of the slot,
// which is pinned to its thread.
type processSlot struct {
	p          *processes
	number     int
	launcher   launcher            // of the current task: one of the next two
	local      *localLauncher      // nil until a task needs it
	supervised *supervisedLauncher // nil until a task needs it
	onPID      func(pid int)       // takes the pid of the current process; made once, to spare each task an allocation
	adopted    *adoptedTask
	out        *output.Slot
	workdir    *workdir.Slot
	sock       *taskSocket // nil: none
	sockErr    error
	closeProxy func() // nil: the task has none

	// Of the job that ran last; tasks of one job come in a row.
	prep    *preparedJob
	saver   *saver.Saver // nil: the task has no checkpoints
	errPath string       // what it writes its standard error to, where a hook needs it
	env     *runner.EnvBuilder
	point   sharding.Point
	reader  *sharding.Reader
	buf     []byte
	args    []string
	spec    runner.Spec
	current execution
}

// selectLauncher selects who starts the processes of the next task.
func (s *processSlot) selectLauncher(supervised bool) {
	p := s.p
	if supervised {
		if s.supervised == nil {
			s.supervised = &supervisedLauncher{sup: p.sup, slot: s.number}
		}
		s.launcher = s.supervised
		return
	}
	if s.local == nil {
		s.local = &localLauncher{runner: p.runner, slot: p.runner.NewSlot(), sandbox: p.confine.newSlotSandbox(s.number, p.log), besides: &p.wg}
	}
	s.launcher = s.local
}

// isSupervised says whether the slot's current or last task runs under the supervisor.
func (s *processSlot) isSupervised() bool { return s.launcher == launcher(s.supervised) }

func (s *processSlot) setSlot(n int) {
	s.number = n
	s.onPID = func(pid int) { s.p.agent.beginDevices(s.current.task, s.current.index, pid) }
	s.out = s.p.out.Slot(n)
	s.workdir = workdir.NewSlot(s.p.work, n, &s.p.watcher, s.p.agent.backlog)
}

// idle is called when no task follows.
func (s *processSlot) idle() {
	s.workdir.Idle()
	if s.local != nil {
		s.local.sandbox.clean()
	}
}

func (s *processSlot) close() {
	s.closeReader()
	s.workdir.Close()
	if s.local != nil {
		s.local.close(s.p.log)
	}
	if s.supervised != nil {
		s.supervised.close()
	}
	if s.sock != nil {
		s.sock.close(s.isSupervised() && s.p.sup.IsDetached())
	}
}

func (s *processSlot) closeReader() {
	if s.reader != nil {
		// Only read from.
		_ = s.reader.Close()
		s.reader = nil
	}
}

func notStarted(r *Result, err error) {
	*r = Result{Outcome: volleyv1.Outcome_OUTCOME_NOT_STARTED, StartedAt: time.Now(), Reason: err.Error()}
	if _, refused := errors.AsType[*limit.RefusedError](err); refused {
		r.Outcome = volleyv1.Outcome_OUTCOME_REFUSED
	}
}

// run runs the task. A fused process that fails where no attempt is left is
// taken apart: halves are run again, without a word to the coordinator, until
// the records that fail by themselves are found. Each of them costs at most
// 2*log2(Count) more processes; the others succeed.
func (s *processSlot) run(t *Task, r *Result) {
	s.workdir.Busy()
	if err := s.prepareForJob(t); err != nil {
		notStarted(r, err)
		return
	}
	s.p.fused.add(t)
	s.runProcess(t, t.Index, t.Count, r)
	if t.prep.bisectOnFailure {
		s.bisectFailure(t, r)
	}
}

// prepareForJob makes the slot ready for tasks of t's job, if the last task was of another one.
func (s *processSlot) prepareForJob(t *Task) error {
	if t.prep.err != nil {
		return t.prep.err
	}
	s.selectLauncher(t.supervised)
	if s.prep == t.prep {
		return nil
	}
	s.closeReader()
	s.prep = nil
	s.workdir.SwitchJob(t.prep.project)
	s.env = runner.NewEnvBuilder(t.prep.baseEnv)
	s.point = sharding.Point{}
	if t.prep.manifest != nil {
		reader, err := t.prep.manifest.Open(t.prep.dir)
		if err != nil {
			return err
		}
		s.reader = reader
	}
	s.prep = t.prep
	return nil
}

// runProcess runs one process for count successive indexes: working directory, checkpoint,
// environment, process, results.
func (s *processSlot) runProcess(t *Task, index, count uint64, r *Result) {
	s.current = execution{task: t, index: index, count: count}
	c := &s.current
	err := s.computeParameters(c)
	if err == nil {
		err = s.enterDir(c)
	}
	if err == nil && t.multiNode != nil {
		err = s.prepareRank(c)
	}
	if err == nil {
		err = s.restore(c)
	}
	if err == nil {
		err = s.buildCommand(c)
	}
	if err != nil {
		notStarted(r, err)
		s.endSaving(c, r)
	} else {
		c.changedInput = s.prep.inputCheck.ChangedRecently()
		s.execute(c, r)
		saved := s.endSaving(c, r)
		if r.abandoned {
			s.workdir.Abandon()
			return // the next agent does the rest
		}
		s.collectResult(c, r, saved)
	}
	s.closeLimitURLs()
	s.leaveDir(c)
}

// computeParameters computes the point, or the records, of the task.
func (s *processSlot) computeParameters(c *execution) error {
	p := s.prep
	c.records = sharding.Run{First: c.index, Count: c.count}
	switch {
	case p.space != nil:
		if err := p.space.Decode(c.index, &s.point); err != nil {
			return err
		}
		c.parameters = s.point
	case p.shards != nil:
		first := p.shards.At(c.index)
		c.records = first
		if c.count > 1 {
			last := p.shards.At(c.index + c.count - 1)
			c.records.Count = last.End() - first.First
		}
		if c.records.Count == 0 {
			return fmt.Errorf("index %d: the data set has %d shards", c.index, p.shards.Len())
		}
		if c.records.Count == 1 {
			rec, err := s.reader.Record(c.records.First)
			if err != nil {
				return err
			}
			c.parameters = rec.Point
		}
	}
	return nil
}

// execute starts the process and waits for its end, with or without a supervisor.
func (s *processSlot) execute(c *execution, r *Result) {
	t := c.task
	c.needsPID = !t.devices.IsEmpty() || !t.job.isShort.Load() || s.saver != nil
	if s.sock != nil {
		c.socket = s.sock.path
	}
	if err := s.prepareLaunch(c); err != nil {
		notStarted(r, err)
		return
	}
	if s.sock != nil {
		s.sock.begin(t.supervised)
		s.sock.shells(t)
	}
	var proc process
	err := t.waitForPermit()
	if err == nil {
		proc, err = s.launcher.start()
	}
	if err != nil {
		s.closeOutput(c, r, false)
		if r.lost = errors.Is(err, supervisor.ErrLeaving); !r.lost {
			notStarted(r, err)
		}
		return
	}
	t.MarkStarted()
	s.onPID(proc.pid())
	s.awaitExit(c, proc, time.Now(), r)
}

// prepareLaunch has the launcher prepare the process. It blocks while an earlier run of the same
// attempt writes to the output: that run has lost its lease, and has been told to stop.
func (s *processSlot) prepareLaunch(c *execution) error {
	for {
		err := s.launcher.prepare(c, &s.spec, s.out)
		if !errors.Is(err, output.ErrRunning) {
			return err
		}
		select {
		case <-c.task.Stopped():
			return errStoppedBefore
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// awaitExit waits for the end of a process that started at began, and puts how it ended into r.
// Meanwhile the task can be stopped, and programs can be run beside it.
func (s *processSlot) awaitExit(c *execution, proc process, began time.Time, r *Result) {
	t := c.task
	t.setOnStop(s.saveBeforeStop(proc.stop), proc.kill)
	defer s.saveBeforeTimeout(began)()
	s.hosts(t, proc)
	exit, err := proc.wait(s.onPID)
	t.setHost(nil)
	t.setOnStop(nil, nil)
	if err != nil {
		s.p.agent.abandonDevices(t, c.index)
		if r.abandoned = errors.Is(err, errLeftToSupervisor); !r.abandoned {
			s.closeOutput(c, r, true)
			r.lost, r.StartedAt = true, time.Now()
		}
		return
	}
	r.seq, r.lost, c.stragglers = exit.seq, exit.lost, exit.Stragglers
	s.closeOutput(c, r, false) // a process that has escaped holds only a pipe that nobody reads
	takeResult(r, &exit.Result)
	s.p.lookForOOM(t, c.outputRef(), r)
	s.p.agent.endDevices(t, c.index, r)
	t.blameShells(r)
}

// closeOutput ends the output of an execution and records where it lies. stillWritten: a
// supervisor that is out of reach may append more.
func (s *processSlot) closeOutput(c *execution, r *Result, stillWritten bool) {
	if _, err := s.out.End(stillWritten); err != nil {
		s.p.log.Error("output not recorded", "job", c.task.JobID, "index", c.index, "attempt", c.task.Attempt, "error", err)
		r.Reason = "output lost: " + err.Error()
	}
}

// Exit codes of shells and of env, which start programs for tasks.
const (
	exitSyntax    = 2
	exitNoProgram = 126 // it is there and cannot be run
	exitNotFound  = 127
)

// commandWords are the words of the last task's command line.
func (s *processSlot) commandWords() []string {
	if s.prep.shell != nil && len(s.args) > 0 {
		line := len(s.args) - 1
		if s.prep.script.HasName() {
			line-- // $0 comes behind it
		}
		return strings.Fields(s.args[line])
	}
	return s.args
}

// collectResult reads what the task reported about itself: lines on its socket and results.json.
func (s *processSlot) collectResult(c *execution, r *Result, checkpointRemark string) {
	s.dropHosts(c)
	var merged selfreport.Report
	if s.sock != nil {
		s.sock.end(&merged)
	}
	if r.Outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED {
		if text := s.closedProgramRemark(c, r.Reason); text != "" {
			r.Reason += ": " + text
		}
	}
	if r.Outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED || r.Outcome == volleyv1.Outcome_OUTCOME_REFUSED || r.lost {
		return
	}
	if r.ExitCode == exitNoProgram || r.ExitCode == exitNotFound || r.ExitCode == exitSyntax {
		merged.Remark(runner.WindowsScript(c.dir, s.commandWords()))
	}
	if r.Outcome == volleyv1.Outcome_OUTCOME_FAILED {
		merged.Remark(s.unreadableFileRemark(c))
	}
	if r.Outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED {
		if path := cmp.Or(s.prep.inputCheck.Changed(), c.changedInput); path != "" {
			r.Reason = strings.TrimPrefix(r.Reason+"; "+inputcheck.Remark(path), "; ") // first: it is never cut
		}
	}
	removable := s.readResultsFile(c, r, &merged)
	merged.Remark(s.p.disk.remark(r.Outcome != volleyv1.Outcome_OUTCOME_UNSPECIFIED))
	merged.Remark(checkpointRemark)
	finishReport(&merged, c.task, r)
	s.keepTaskResult(r)
	if removable && !merged.IsTruncated() {
		_ = os.Remove(filepath.Join(c.dir, selfreport.FileName))
	}
}

// keepTaskResult keeps what the task reported about itself for the next agent, if the task can
// outlive this one.
func (s *processSlot) keepTaskResult(r *Result) {
	if !s.isSupervised() {
		return
	}
	if err := s.supervised.saveResult(r); err != nil {
		s.p.log.Warn("results of a task are not with the supervisor; they are lost if this process is killed now", "error", err)
	}
}

// sharedResults is the remark on a results.json that was written where tasks share a directory.
const sharedResults = `results.json is not read in a workdir that tasks share: write a line {"result": {…}} to the socket VOLLEY_SOCKET`

// readResultsFile merges results.json of the working directory into m, and says whether the file
// may be removed once its content is recorded. In a directory that tasks share it is read only if
// the job has one task.
func (s *processSlot) readResultsFile(c *execution, r *Result, m *selfreport.Report) (removable bool) {
	var none selfreport.Stamp
	switch {
	case c.ownDir && c.staleResults == none && s.workdir.Recycle(c.dir, c.stragglers):
		c.ownDir = false // it has left nothing, as most tasks do
		return false
	case !c.ownDir && c.task.Size > 1:
		if now := selfreport.StampIn(c.dir); now != none && now != c.staleResults && r.Outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED && c.task.Spec.GetMetric() == nil {
			m.Remark(sharedResults) // with a metric the job's summary says it
		}
		return false
	}
	// A million points must not leave a million directories that hold nothing else.
	return m.MergeFile(c.dir, c.staleResults) && c.ownDir && s.leftOnlyResults(c)
}

// finishReport puts what a task has reported into its result.
func finishReport(m *selfreport.Report, t *Task, r *Result) {
	sum := m.Finish(t.Spec.GetMetric().GetName())
	r.Output, r.Metric, r.HasMetric = sum.Output, sum.Metric, sum.HasMetric
	if r.Reason != "" && sum.Remarks != "" {
		r.Reason += "; "
	}
	r.Reason += sum.Remarks
}

// awaitLostTask blocks until nothing of a lost task runs any more. It returns false if that is not
// known before the worker leaves.
func (s *processSlot) awaitLostTask(r *Result) bool {
	if r.seq != 0 || !s.isSupervised() {
		return true // its supervisor has told its exit
	}
	// Without a client the worker leaves before the slot had a supervisor.
	return s.supervised.client != nil && s.p.sup.AwaitLeftoversKilled(s.supervised.client)
}

// enterDir makes the task's working directory, with its inputs and records.
func (s *processSlot) enterDir(c *execution) error {
	t := c.task
	if c.dir = t.Spec.GetWorkdir(); c.dir == "" {
		var err error
		if c.dir, err = s.workdir.Make(t.JobID, t.Size, c.index, t.Attempt); err != nil {
			return err
		}
		c.ownDir = true
		if err := s.workdir.PutProject(c.dir, s.prep.project); err != nil {
			return err
		}
	}
	if !c.ownDir || s.prep.project.Has(selfreport.FileName) { // of a run by hand, say
		c.staleResults = selfreport.StampIn(c.dir)
	}
	if !s.prep.writeRecords {
		return nil
	}
	name := s.prep.recordsName
	if s.prep.project.Has(name) { // the task may read all of them, too
		name = ".volley-" + name
	}
	c.recordsPath = filepath.Join(c.dir, name)
	if !c.ownDir {
		// Tasks share the directory: the file has a name of its own.
		ext := filepath.Ext(s.prep.recordsName)
		c.recordsPath = filepath.Join(c.dir, fmt.Sprintf(".volley-records-%s-%d.%d%s", c.task.JobID, c.index, c.task.Lease, ext))
	}
	// Never through a link: where tasks share the directory, one may have put
	// it there, to have the worker write what it may not itself.
	_ = os.Remove(c.recordsPath)
	f, err := os.OpenFile(c.recordsPath, os.O_CREATE|os.O_WRONLY|os.O_EXCL, 0o644)
	if err != nil {
		return fmt.Errorf("records: %w", err)
	}
	err = sharding.WriteRecords(f, s.reader, c.records)
	if err == nil && c.ownDir {
		err = chownLikeDir(f, c.dir)
	}
	return errors.Join(err, f.Close())
}

// leftOnlyResults says whether the task has left nothing but results.json.
func (s *processSlot) leftOnlyResults(c *execution) bool {
	if changes, ok := s.workdir.Changes(c.dir); ok {
		return !slices.ContainsFunc(changes, func(path string) bool {
			return path != selfreport.FileName && filepath.Join(c.dir, path) != c.recordsPath
		})
	}
	only, err := holdsOnly(c.dir, selfreport.FileName, s.prep.inputs)
	return err == nil && only
}

// leaveDir removes what the worker has put into the directory, and the
// directory itself when the task has left nothing there.
func (s *processSlot) leaveDir(c *execution) {
	if c.recordsPath != "" {
		// The task may have removed it.
		_ = os.Remove(c.recordsPath)
	}
	if !c.ownDir {
		if s.prep != nil && s.prep.script.File() != nil {
			_ = os.Remove(c.sharedScript())
		}
		return
	}
	if err := s.workdir.Release(c.dir, s.prep.project, c.stragglers); err != nil {
		s.p.log.Warn("the files of a job are copied again for its next task", "job", c.task.JobID, "index", c.index, "error", err)
	}
}

// buildCommand fills s.spec: command line and environment.
func (s *processSlot) buildCommand(c *execution) error {
	p := s.prep
	s.setTaskEnv(c)
	s.args = s.args[:0]
	scriptFile := "" // a file with the text
	if p.shell != nil {
		line, err := s.expand(p.shell, c)
		if err != nil {
			return fmt.Errorf("run: %w", err)
		}
		scriptFile = s.scriptPath(c)
		s.args = p.script.AppendArgs(s.args, line, scriptFile, c.dir)
	} else {
		for i, w := range p.words {
			word, err := s.expand(w, c)
			if err != nil {
				return fmt.Errorf("command[%d]: %w", i, err)
			}
			s.args = append(s.args, word)
		}
	}
	for _, e := range p.env {
		v, err := s.expand(e.value, c)
		if err != nil {
			return fmt.Errorf("env %s: %w", e.name, err)
		}
		s.env.Set(e.name, v)
	}
	if err := c.task.job.secrets.set(s.env, c.task); err != nil {
		return err
	}
	if p.script.IsPython() && filepath.Dir(scriptFile) != c.dir {
		s.prependPythonPath(c.dir)
	}
	if s.saver != nil {
		s.env.Set(checkpointVariable, s.saver.Dir())
		if dir := s.saver.RanksDir(); dir != "" {
			s.env.Set(ranksVariable, dir)
		} else {
			s.env.Set(requeueVariable, filepath.Join(c.dir, requeueName))
		}
	}
	s.p.devices.SetEnv(c.task.devices, s.env)
	if c.task.multiNode != nil {
		s.addRemoteShellToPath()
	}
	if err := s.openLimitURLs(c.task); err != nil {
		return err
	}
	program := p.program
	if program == "" {
		path := p.path
		for _, item := range s.env.Env() {
			if v, ok := strings.CutPrefix(item, "PATH="); ok {
				path = v
			}
		}
		var err error
		if program, err = s.p.lookup.LookPath(s.args[0], c.dir, path); err != nil {
			return err
		}
		if strings.ContainsRune(s.args[0], '/') {
			program = s.args[0] // as a shell there would start it: it is what the program and errors see
		}
	}
	limits := p.limits
	limits.Hidden = runner.HideNodes(s.p.devices.HiddenNodes(c.task.devices))
	s.spec = runner.Spec{
		Path:    program,
		Args:    s.args,
		Env:     s.env.Env(),
		Dir:     c.dir,
		Limits:  limits,
		Timeout: p.timeout,

		MaxOutput: p.maxOutput,
		Host:      c.task.allowsBeside(),
		Grace:     p.grace,
		Shown:     s.hiddenFiles(c),
	}
	return nil
}

// externalFiles yields the files and directories of the machine that the task uses in place.
func (s *processSlot) externalFiles(c *execution) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, path := range s.prep.external {
			if !yield(path) {
				return
			}
		}
		if s.reader == nil {
			return
		}
		for i := c.records.First; i < c.records.End(); i++ {
			if path := s.reader.File(i); path == "" || !yield(path) {
				return
			}
		}
	}
}

// hiddenFiles are those of externalFiles that the sandbox hides unless they are in runner.Spec.Shown.
func (s *processSlot) hiddenFiles(c *execution) (list []string) {
	if s.p.confine == nil {
		return nil
	}
	for path := range s.externalFiles(c) {
		if path = sandbox.PathToShow(path, s.p.home.dir); path != "" {
			list = append(list, path)
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// unreadableFileRemark is a remark on a task that has failed, and whose user cannot read a file that it
// uses; empty: there is none.
func (s *processSlot) unreadableFileRemark(c *execution) string {
	if s.p.confine == nil {
		return ""
	}
	info, err := os.Stat(c.dir)
	if err != nil || !c.ownDir {
		return "" // the task's user is not known
	}
	for path := range s.externalFiles(c) {
		if why := s.p.confine.opts.Unreadable(path, info); why != "" {
			return why
		}
	}
	return ""
}

// closedProgramRemark names the directory that keeps the task's user from its program, as /root does from
// a Python in a virtual environment that leads there; empty: there is none.
func (s *processSlot) closedProgramRemark(c *execution, reason string) string {
	denied := strings.Contains(reason, "permission denied") || strings.Contains(reason, "no such file")
	if s.p.confine == nil || !c.ownDir || !denied {
		return ""
	}
	info, err := os.Stat(c.dir)
	if err != nil {
		return ""
	}
	path := s.spec.Path
	if !filepath.IsAbs(path) {
		path = filepath.Join(s.spec.Dir, path)
	}
	real, err := filepath.EvalSymlinks(path)
	if err != nil {
		return ""
	}
	return s.p.confine.opts.Unreadable(real, info)
}

// prependPythonPath has Python look for modules in dir, before where the job says.
func (s *processSlot) prependPythonPath(dir string) {
	const name = "PYTHONPATH"
	for _, item := range s.env.Env() {
		if v, ok := strings.CutPrefix(item, name+"="); ok && v != "" {
			dir += string(filepath.ListSeparator) + v
		}
	}
	s.env.Set(name, dir)
}

func (s *processSlot) expand(t *sharding.Template, c *execution) (string, error) {
	var err error
	s.buf, err = t.AppendPoint(s.buf[:0], c.parameters, func(dst []byte, name string) ([]byte, bool) {
		switch name {
		case nameIndex:
			return strconv.AppendUint(dst, c.index, 10), true
		case nameAttempt:
			return strconv.AppendUint(dst, uint64(c.task.Attempt), 10), true
		case nameJob:
			return append(dst, c.task.JobID...), true
		case nameSize:
			return strconv.AppendUint(dst, c.task.Size, 10), true
		case nameRecords:
			return append(dst, c.recordsPath...), true
		case nameFirst:
			return strconv.AppendUint(dst, c.records.First, 10), true
		case nameCount:
			return strconv.AppendUint(dst, c.records.Count, 10), true
		}
		return dst, false
	})
	return string(s.buf), err
}

// maxVariable bounds one variable: Linux refuses 128 KiB and more in one
// string, and the task would not start. Larger values are left out; the
// file of records has them.
const maxVariable = 96 << 10

// setTaskEnv sets the variables that differ from task to task.
func (s *processSlot) setTaskEnv(c *execution) {
	t := c.task
	s.env.Reset()
	index := strconv.FormatUint(c.index, 10)
	attempt := strconv.FormatUint(uint64(t.Attempt), 10)
	s.env.Add("VOLLEY_INDEX=" + index)
	s.env.Add("VOLLEY_ATTEMPT=" + attempt)
	s.env.Add("VOLLEY_LEASE=" + strconv.FormatUint(t.Lease, 10))
	s.env.Add("VOLLEY_WORKDIR=" + c.dir)
	s.env.Add("AWS_BATCH_JOB_ATTEMPT=" + attempt)
	if t.job.array {
		s.env.Add("AWS_BATCH_JOB_ID=" + t.JobID + ":" + index)
		s.env.Add("AWS_BATCH_JOB_ARRAY_INDEX=" + index)
	} else if t.multiNode == nil {
		s.env.Add("AWS_BATCH_JOB_ID=" + t.JobID)
	}
	if s.sock != nil {
		s.env.Add(s.sock.variable)
	}
	s.limitEnvironment(t)
	if t.multiNode != nil {
		s.rankOf(c).AddVariables(func(name, value string) { s.env.Add(name + "=" + value) })
	}
	if c.recordsPath != "" {
		s.env.Add("VOLLEY_RECORDS=" + c.recordsPath)
	}
	if c.parameters.Len() == 0 {
		s.env.Add("VOLLEY_PARAMS={}")
		return
	}
	s.buf = append(s.buf[:0], "VOLLEY_PARAMS="...)
	s.buf = c.parameters.AppendJSON(s.buf)
	if len(s.buf) <= maxVariable {
		s.env.Add(string(s.buf))
	}
	for name, value := range c.parameters.All() {
		prefix, ok := s.prep.envPrefix[name]
		if !ok {
			prefix = paramVariable(name)
		}
		s.buf = append(s.buf[:0], prefix...)
		s.buf = value.AppendText(s.buf)
		if len(s.buf) <= maxVariable {
			s.env.Add(string(s.buf))
		}
	}
}

// scriptPath returns the file from which the interpreter reads the job's text; empty: it is an
// argument.
func (s *processSlot) scriptPath(c *execution) string {
	switch {
	case s.prep.script.File() == nil:
		return ""
	case c.ownDir:
		return filepath.Join(c.dir, script.FileName)
	default:
		return s.prep.script.CopyTo(c.sharedScript())
	}
}

// bisectFailure runs a fused task that has failed again in parts, to find the records that fail
// by themselves.
func (s *processSlot) bisectFailure(t *Task, r *Result) {
	if t.Count == 1 || !mayBeOneRecord(r) || t.halted() {
		return
	}
	var parts []isolated
	parts = s.runHalves(t, t.Index, t.Count, parts)
	r.isolated = parts
	for i := range parts {
		p := &parts[i].result
		r.seq = max(r.seq, p.seq)
		r.lost, r.abandoned = r.lost || p.lost, r.abandoned || p.abandoned
	}
}

// runHalves runs the halves of a failed run.
func (s *processSlot) runHalves(t *Task, first, count uint64, parts []isolated) []isolated {
	half := count / 2
	for _, run := range [2]sharding.Run{{First: first, Count: half}, {First: first + half, Count: count - half}} {
		var r Result
		s.runProcess(t, run.First, run.Count, &r)
		if r.lost || r.abandoned {
			return append(parts, isolated{run.First, run.Count, r})
		}
		if run.Count > 1 && mayBeOneRecord(&r) && !t.halted() {
			parts = s.runHalves(t, run.First, run.Count, parts)
			continue
		}
		parts = append(parts, isolated{run.First, run.Count, r})
	}
	return parts
}

// awaitAdopted waits for the end of an adopted task.
func (s *processSlot) awaitAdopted(t *Task, r *Result) {
	x := s.adopted
	s.adopted = nil
	proc, err := s.supervised.adopt(x.Seq)
	if err != nil {
		// If this agent is detaching already, the task runs on.
		r.abandoned = s.p.sup.IsDetached()
		r.lost = !r.abandoned
		return
	}
	s.p.fused.add(t)
	s.current = execution{task: t, index: x.index, count: x.count, dir: x.dir, ownDir: x.ownDir, recordsPath: x.records, staleResults: x.staleResults}
	c := &s.current
	if s.sock != nil {
		s.sock.shells(t)
		s.reopenLimitURLs(t)
	}
	if !x.isWholeTask() {
		// The results of the parts before it are not known.
		proc.kill("its worker was restarted while it took records apart")
	}
	s.awaitExit(c, proc, s.resumeSaver(c), r)
	saved := s.endSaving(c, r)
	if r.lost = r.lost || !x.isWholeTask(); r.lost || r.abandoned {
		return
	}
	// The inputs are here, since the task has run: this waits for no coordinator.
	if err := s.p.agent.awaitPrepared(s.p.ctx, t); err != nil {
		r.abandoned = true
		return
	}
	if err := s.prepareForJob(t); err != nil {
		s.p.log.Warn("job of an adopted task cannot be prepared", "job", t.JobID, "error", err)
		s.prep = &preparedJob{}
	}
	s.collectResult(c, r, saved)
	s.closeLimitURLs()
	s.leaveDir(c)
	if !t.prep.bisectOnFailure || t.prep.err != nil {
		return
	}
	s.bisectFailure(t, r)
}
