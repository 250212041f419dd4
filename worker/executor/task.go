// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/job/pausescope"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/fetch"
	"github.com/volley-batch/volley/worker/internal/answers"
	"github.com/volley-batch/volley/worker/internal/metricfiles"
	"github.com/volley-batch/volley/worker/internal/progressclock"
	"github.com/volley-batch/volley/worker/internal/taskmetrics"
	"github.com/volley-batch/volley/worker/internal/taskreads"
	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/peer"
	"github.com/volley-batch/volley/worker/proctree"
	"github.com/volley-batch/volley/worker/saver"
	"github.com/volley-batch/volley/worker/tasksample"
	"github.com/volley-batch/volley/worker/tasksocket"
)

// ErrStoppedBeforeStart is the error of a task that was stopped while it waited to start.
var ErrStoppedBeforeStart = errors.New("stopped before it was started")

// Task is one attempt at one index, or at Count consecutive indexes that share a process. A slot of the
// agent reuses its Task: the agent sets the exported fields under its lock before the task runs.
type Task struct {
	Job     uint64
	JobID   string
	Spec    *volleyv1.JobSpec
	Size    uint64
	Index   uint64
	Count   uint64
	Attempt uint32
	Lease   uint64
	Pool    string // of the lease; empty: the built-in one

	Supervised bool // it runs under the supervisor and can outlive this process
	Prepared   *Prepared
	Image      *Image     // nil: its job has none
	MultiNode  *MultiNode // nil: it is not a rank
	Devices    devices.Assignment
	// KnownCheckpoint is the number of the checkpoint from which the task must resume; 0: none.
	KnownCheckpoint uint64
	// DoneRecords are the offsets of the records of a map that earlier attempts or jobs have done, ascending.
	// For a fused task they count from Index.
	DoneRecords []sharding.Run
	// AddedRecord is its record, a JSON object, if a row has added that to the map; or its point in an adaptive sweep.
	AddedRecord string
	// Records takes what ReportRecords is given; nil: nothing does.
	Records RecordSink
	// Overlap has further tasks for its warm program; nil: there are none.
	Overlap Overlap
	// Permit is held while a task of a job with limits runs. PermitDenied says why there will be none.
	Permit       *limit.Reservation
	PermitDenied error
	// PermitMissed is set by AwaitPermit: the permit expired before the task could start.
	PermitMissed bool
	// Objects keeps the local files of its records; nil: they are not objects in S3. The agent closes it.
	Objects *fetch.Claim
	// Displaced are warm programs that have its resources, and are ending. It starts when they are gone.
	Displaced []*WarmProgram
	// Starts is notified by MarkStarted; it may be nil.
	Starts *StartSignal
	// Metrics follows what the task reports while it runs.
	Metrics taskmetrics.Tracker
	// observer is set while a task runs whose reads are observed.
	observer atomic.Pointer[taskreads.Observer]
	// StoppedEarly is set before Stop if the job's stop rule ends the task.
	StoppedEarly atomic.Bool

	job     *Job
	started atomic.Bool
	pid     atomic.Int64                // of the first process; 0: unknown, or there is none
	saver   atomic.Pointer[saver.Saver] // nil: the task has no checkpoints
	// socket is that of its slot, once the task has it.
	socket   atomic.Pointer[tasksocket.Socket]
	timeLeft timeLeft
	// permitWaits is that of its slot, likewise.
	permitWaits atomic.Pointer[limit.Waits]
	answers     atomic.Pointer[answers.Keeper] // likewise
	uploads     transfers                      // of its outputs
	// savesLast: its process has ended, and its last checkpoint is being saved.
	savesLast atomic.Bool
	// workSavedAt is the clock.Moment at which a task of a crawl began, or last reported records; 0: it is none.
	workSavedAt atomic.Int64
	stoppedFor  atomic.Pointer[volleyv1.Pause] // see StopForPause
	heldBack    atomic.Uint64                  // how many of its records this attempt leaves for later
	// recordReports counts the calls of ReportRecords.
	recordReports atomic.Int64

	mu      sync.Mutex
	stopped bool
	killed  bool
	reason  string
	stopC   chan struct{}
	// onStop is called once by Stop, and onKill by Kill. Both run under mu and must not block.
	onStop, onKill func(reason string)
	// stopWaitsFor is closed when the answers under way have come, and onStop is due; nil: no call is put off.
	stopWaitsFor    <-chan struct{}
	endedBeforeStop bool // its process has ended by itself meanwhile
	// host runs programs beside the task's process; nil: that is not allowed, or the process is not running.
	host peer.Rank
	// remoteShells counts the programs that the rank runs on other nodes. shellsCut says why a worker
	// ended some of them.
	remoteShells int
	shellsCut    string
	place        processPlace
}

// Reset prepares the task for reuse. The agent calls it under the same lock as Stop.
func (t *Task) Reset() {
	t.started.Store(false)
	if t.pid.Load() != 0 || t.saver.Load() != nil { // loads cost a tenth of stores
		t.pid.Store(0)
		t.saver.Store(nil)
		t.savesLast.Store(false)
	}
	if t.workSavedAt.Load() != 0 {
		t.workSavedAt.Store(0)
		t.stoppedFor.Store(nil)
	}
	t.socket.Store(nil)
	t.answers.Store(nil)
	t.recordReports.Store(0)
	t.StoppedEarly.Store(false)
	t.PermitDenied, t.PermitMissed, t.Displaced = nil, false, nil
	t.mu.Lock()
	t.stopped, t.killed, t.reason, t.onStop, t.onKill, t.stopC = false, false, "", nil, nil, nil
	t.remoteShells, t.shellsCut = 0, ""
	t.stopWaitsFor = nil
	t.endedBeforeStop = false
	t.place = processPlace{}
	t.mu.Unlock()
}

// SetJob sets the fields that describe the job.
func (t *Task) SetJob(j *Job) {
	t.job, t.Job, t.JobID, t.Spec, t.Size = j, j.Number, j.ID, j.Spec, j.Size
}

// MarkStarted records that the process is running. Without it, only the task's result is reported.
func (t *Task) MarkStarted() {
	t.started.Store(true)
	if s := t.Starts; s != nil && !s.Pending.Load() && s.Pending.CompareAndSwap(false, true) {
		s.Wake()
	}
}

// ReportRecords reports what has become of records of the task, before or with its end, however it ends. It
// sets the report's index and keeps the report, which may have any size. Any goroutine may call it until Run
// returns. It blocks only while the spool or the coordinator is far behind, and not once the task is stopped.
func (t *Task) ReportRecords(r *volleyv1.RecordReport) {
	t.recordReports.Add(1)
	if r.Index = t.Index; t.Count > 1 {
		r.Tasks = t.Count
	}
	if len(r.GetDone()) > 0 && t.workSavedAt.Load() != 0 {
		t.noteWorkSaved()
	}
	if t.Records != nil {
		t.Records.ReportRecords(r)
	}
}

// AfterSpooled has f called, in another goroutine, once all that was given to ReportRecords would survive the
// death of the worker. If the spool cannot be written, f is not called. It may be called until Run returns.
func (t *Task) AfterSpooled(f func()) {
	if t.Records == nil {
		f()
		return
	}
	t.Records.AfterSpooled(f)
}

// HasStarted reports whether MarkStarted was called.
func (t *Task) HasStarted() bool { return t.started.Load() }

// Sample describes the task to the sampler of resource usage.
func (t *Task) Sample() tasksample.Task {
	sample := tasksample.Task{Key: deviceKey(t, t.Index), PID: int(t.pid.Load()), Saving: t.saver.Load().Status()}
	if socket := t.socket.Load(); socket != nil {
		sample.Reports = socketReports{socket, t.Spec.GetMetric().GetName()}
	}
	return sample
}

// PID is that of the first process of the task, or 0 if it is not known.
func (t *Task) PID() int { return int(t.pid.Load()) }

// HasAskedForPermit reports whether the warm program of the task has since its start.
func (t *Task) HasAskedForPermit() bool { return t.permitWaits.Load().HasAsked() }

func (t *Task) setProcessPlace(place processPlace) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.place = place
}

// AppendProcess appends the task's process, if one runs and is not being stopped. The agent calls it under its lock.
func (t *Task) AppendProcess(list []WatchedProcess) []WatchedProcess {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := progressclock.Key{Lease: t.Lease, Index: t.Index, Count: t.Count, PID: int(t.pid.Load())}
	if t.place.awaitsGuests {
		key.PID = -1 // another process may get its number
	}
	if !t.place.isRunning || t.stopped || key.PID == 0 {
		return list
	}
	timeout := time.Duration(t.Spec.GetSilenceTimeoutMs()) * time.Millisecond
	return append(list, WatchedProcess{processPlace: t.place, key: key, ref: t.outputRef(), timeout: timeout, task: t})
}

// CheckpointFinding is saver.Saver.CurrentFinding. It does not block.
func (t *Task) CheckpointFinding() *volleyv1.Finding { return t.saver.Load().CurrentFinding() }

// CurrentWait returns for what the task waits now, or nil. The agent calls it under its lock.
func (t *Task) CurrentWait(pauses *limit.Pauses) *volleyv1.Wait {
	trouble := t.uploads.trouble()
	if t.job != nil {
		trouble = cmp.Or(trouble, t.job.partUploads.trouble())
	}
	if trouble != "" {
		return &volleyv1.Wait{Kind: volleyv1.WaitKind_WAIT_KIND_OUTPUT_STORE, Detail: trouble}
	}
	if saving := t.saver.Load().Status(); saving != nil && saving.Trouble != 0 && (!t.HasStarted() || t.savesLast.Load()) {
		return &volleyv1.Wait{Kind: volleyv1.WaitKind_WAIT_KIND_CHECKPOINT_STORE, Detail: cmp.Or(saving.Cause, render.StoreTrouble(saving.Trouble))}
	}
	if !t.HasStarted() && t.job != nil {
		return t.job.InputWait()
	}
	if p := t.permitWaits.Load().AwaitedPause(pauses); p != nil {
		return &volleyv1.Wait{Kind: volleyv1.WaitKind_WAIT_KIND_PAUSE, Limit: p.GetLimit(), Key: pausescope.KeyOf(p), Until: p.GetUntil(), Rate: p.GetRate(), Spent: p.GetSpent()}
	}
	return nil
}

// UsesProxy reports whether its requests pass through this process.
func (t *Task) UsesProxy() bool {
	return len(t.Spec.GetProxy()) > 0 || (t.Prepared != nil && len(t.Prepared.upstreams) > 0)
}

// HasSeveralUpstreams reports whether its job makes requests under several limits.
func (t *Task) HasSeveralUpstreams() bool {
	proxied := map[string]bool{}
	for _, h := range t.Spec.GetProxy() {
		proxied[h.GetLimit()] = true
	}
	return t.Prepared != nil && len(t.Prepared.upstreams)+len(proxied) > 1
}

const (
	// maxRepeatedWork is the most work that StopForPause throws away.
	maxRepeatedWork = 30 * time.Second
	// maxStoppedAttempt is the last attempt that it stops. Later ones wait, or a record that always runs into a pause would never end.
	maxStoppedAttempt = 8
	// maxExtraStops bounds the attempts that are added to that: it may have taken one to find each record that is held back.
	maxExtraStops = 1000
)

func (t *Task) noteWorkSaved() {
	if t.job.crawlLimit != "" && t.Spec.GetCheckpoint() == nil {
		t.workSavedAt.Store(int64(clock.Now()))
	}
}

// StopForPause kills a task of a map that waits for a paused site, so that it is postponed, unless that would lose
// much work or repeat a POST. It reports whether the task is ending for that. The agent calls it under its lock.
func (t *Task) StopForPause(pauses *limit.Pauses) bool {
	savedAt, waits := clock.Moment(t.workSavedAt.Load()), t.permitWaits.Load()
	if savedAt == 0 || t.IsStopped() {
		return t.stoppedFor.Load() != nil
	}
	pause := waits.AwaitedPause(pauses)
	lastAttempt := maxStoppedAttempt + min(t.heldBack.Load(), maxExtraStops)
	if !pauses.Postpones(pause) || uint64(t.Attempt) > lastAttempt || clock.Since(savedAt) > maxRepeatedWork || waits.WroteSince(savedAt) {
		return false
	}
	const reason = "a site has asked for a pause"
	t.job.blockedPages.NoteOpenPages(waits, pauses, pause)
	t.stoppedFor.Store(pause)
	t.Stop(reason)
	t.Kill(reason) // with a grace period, the program might report the broken request as the record's error
	return true
}

// Stop asks the task to stop within the job's grace period, once it has the answers that are under way. It does not
// block, and only the first call counts.
func (t *Task) Stop(reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return
	}
	t.stopped, t.reason = true, reason
	if t.stopC != nil {
		close(t.stopC)
	}
	if t.onStop == nil {
		return
	}
	hasLostSlot := t.Permit != nil && isClosed(t.Permit.Lost())
	if !hasLostSlot {
		t.stopWaitsFor = t.answers.Load().Hold()
	}
	if t.stopWaitsFor == nil {
		t.onStop(reason)
		return
	}
	go t.stopAfterAnswers(t.stopWaitsFor)
}

func (t *Task) stopAfterAnswers(settled <-chan struct{}) {
	<-settled
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopWaitsFor == settled {
		t.stopWaitsFor = nil
		t.onStop(t.reason)
	}
}

// Kill ends a stopped task without the rest of its grace period. It does not block.
func (t *Task) Kill(reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.killed = true
	t.answers.Load().GiveUp()
	if t.stopWaitsFor != nil {
		t.stopWaitsFor = nil
		t.onStop(t.reason)
	}
	if t.onKill != nil {
		t.onKill(reason)
	}
}

// Stopped returns a channel that is closed by Stop.
func (t *Task) Stopped() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopC == nil {
		t.stopC = make(chan struct{})
		if t.stopped {
			close(t.stopC)
		}
	}
	return t.stopC
}

// IsStopped reports whether Stop was called.
func (t *Task) IsStopped() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stopped
}

// IsInterrupted reports whether the task was stopped by anything but its job's stop rule.
func (t *Task) IsInterrupted() bool { return t.IsStopped() && !t.StoppedEarly.Load() }

// HasEndedBeforeStop reports whether the task has ended by itself while Stop waited for its answers.
func (t *Task) HasEndedBeforeStop() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.endedBeforeStop
}

// stopReason returns what Stop was given.
func (t *Task) stopReason() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.reason
}

func (t *Task) indexes() sharding.Run { return sharding.Run{First: t.Index, Count: t.Count} }

func (t *Task) outputRef() output.Ref {
	return output.Ref{Job: t.Job, Index: t.Index, Attempt: t.Attempt}
}

// ReadsSoFar returns a function that tells what the job of a running task has read. That function blocks on the disk,
// and may be called after t has become another task.
func (t *Task) ReadsSoFar() func() *volleyv1.Reads {
	observer, spec := t.observer.Load(), t.Spec
	if observer == nil {
		return func() *volleyv1.Reads { return unobservedReads(spec) }
	}
	return observer.Record
}

// trackMetrics follows the metrics of a process that has started. socket and files may be nil.
func (t *Task) trackMetrics(logs *output.Store, socket *tasksocket.Socket, files *metricfiles.Reader, resumed bool) {
	t.Metrics.Begin(taskmetrics.Attempt{Task: t, Spec: t.Spec, Lease: t.Lease, Ref: t.outputRef(), Logs: logs, Socket: socket, Files: files, Resumed: resumed})
}

// setOnStop sets onStop and onKill, and calls them at once if Stop or Kill came first.
func (t *Task) setOnStop(stop, kill func(reason string)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.onStop, t.onKill = stop, kill
	t.endedBeforeStop = t.endedBeforeStop || t.stopWaitsFor != nil
	t.stopWaitsFor = nil
	if t.stopped && stop != nil {
		t.endedBeforeStop = false
		stop(t.reason)
	}
	if t.killed && kill != nil {
		kill(t.reason)
	}
}

// AwaitPermit blocks until the time of the task's permit. Call it right before the process starts, and do
// not start it after an error.
func (t *Task) AwaitPermit() error {
	if t.PermitDenied != nil {
		return t.PermitDenied
	}
	p := t.Permit
	if p == nil {
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	t.setOnStop(func(string) { cancel() }, nil)
	err := p.Wait(ctx)
	t.setOnStop(nil, nil)
	if err == nil {
		err = p.Use()
	}
	// ErrClosed: the agent is detaching, and no process has been started for this task.
	t.PermitMissed = errors.Is(err, limit.ErrLate) || errors.Is(err, limit.ErrClosed)
	if ctx.Err() != nil {
		err = ErrStoppedBeforeStart
	}
	if err != nil {
		p.Refund()
	}
	return err
}

// signal sends a signal to those processes of the task that handle it.
func (t *Task) signal(name string) error {
	pid := int(t.pid.Load())
	if pid == 0 {
		return errors.New("the task's process is not known yet")
	}
	if proctree.SignalHandlers(pid, unix.SignalNum(name)) == 0 {
		return fmt.Errorf("no process of the task catches %s", name)
	}
	return nil
}

// allowsBeside reports whether programs may run beside the task: those of other ranks, or a checkpoint hook.
func (t *Task) allowsBeside() bool {
	return t.MultiNode != nil || t.Spec.GetCheckpoint().GetHook() != ""
}

// Host returns what runs programs beside the task's process; nil: nothing does now.
func (t *Task) Host() peer.Rank {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.host
}

func (t *Task) setHost(h peer.Rank) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.host = h
}

// beginRemoteShell counts a program that the rank runs on another node until end is called. persist is
// called under mu when the first begins and the last ends, unless one was cut.
func (t *Task) beginRemoteShell(persist func(running bool)) (end func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.remoteShells++; t.remoteShells == 1 && t.shellsCut == "" {
		persist(true)
	}
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.remoteShells--; t.remoteShells == 0 && t.shellsCut == "" {
			persist(false)
		}
	}
}

// noteShellCut records that a worker ended one of the rank's programs on other nodes.
func (t *Task) noteShellCut(why string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.shellsCut == "" {
		t.shellsCut = why
	}
}

// blameCutShells turns the failure of a rank into a kill by its worker if one of its programs on other
// nodes was cut. Such a program ends with the connection between the two workers, when either is replaced
// or leaves. That is not the job's fault, so it is not charged.
func (t *Task) blameCutShells(r *Result) {
	t.mu.Lock()
	cut, stopped := t.shellsCut, t.stopped
	t.mu.Unlock()
	m := t.Spec.GetMultiNode()
	if cut == "" || stopped || r.Outcome != volleyv1.Outcome_OUTCOME_FAILED {
		return
	}
	if m.GetEnd() == volleyv1.GangEnd_GANG_END_MAIN && uint32(t.Index/uint64(max(1, m.GetRanksPerNode()))) != m.GetMainNode() {
		return // only the main node decides the job's outcome
	}
	r.Outcome = volleyv1.Outcome_OUTCOME_KILLED
	if r.ExitCode != 0 {
		r.addReason(fmt.Sprintf("exit code %d", r.ExitCode))
	}
	r.addReason(cut)
}

// StartSignal tells the agent that tasks have started, with one call of Wake for any number of them.
type StartSignal struct {
	// Pending is set by Task.MarkStarted and cleared by the agent.
	Pending atomic.Bool
	// Wake must not block.
	Wake func()
}

// socketReports gives the sampler what a task has written to its socket.
type socketReports struct {
	socket *tasksocket.Socket
	metric string // the name of the job's metric
}

func (s socketReports) Interim() tasksample.InterimResult {
	r := s.socket.Interim(s.metric)
	return tasksample.InterimResult{Output: string(r.Output), Metric: r.Metric, HasMetric: r.HasMetric}
}

// IndexAt returns the index that programs and users see for a position of the task's job. All else in a worker, such
// as Task.Index, is a position.
func (t *Task) IndexAt(position uint64) uint64 {
	return sharding.IndexAt(sharding.IndexesOf(t.Spec), position)
}

// UnixAccount returns the account that the task runs as; empty: none.
func (t *Task) UnixAccount() string { return t.job.accountName }
