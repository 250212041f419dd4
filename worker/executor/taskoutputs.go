// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/internal/outputfiles"
	"github.com/volley-batch/volley/worker/records"
	"github.com/volley-batch/volley/worker/saver"
)

// nobody is the user and group id that stands in for a task whose own is not known any more.
const nobody = 65534

// taskOutputs saves the outputs of the current task of a slot, or those of its records. The methods that a slot
// calls do nothing on nil, which is for a job without outputs.
type taskOutputs struct {
	slot      *Slot
	task      *Task
	templates *outputpaths.Templates
	saver     outputfiles.Saver
	// ctx ends with the worker, or a grace period after the task was stopped.
	ctx         context.Context
	cancel      context.CancelFunc
	interrupted atomic.Bool
	keptAny     atomic.Bool            // of a record
	files       []*volleyv1.OutputFile // of the task itself
	part        *filelist.NodePart     // with files, if they are united with those of other nodes
	tracker     *records.Tracker       // nil: the outputs are not those of records
	restored    []processDir           // see removeRestoredLater

	mu     sync.Mutex
	dirs   []processDir // the newest last
	reader *dataset.Reader
}

// processDir is the directory of a process, and the offsets of its records; nil: all.
type processDir struct {
	*outputfiles.Dir
	offsets *sharding.Set
}

func newTaskOutputs(s *Slot, t *Task) *taskOutputs {
	if s.prep.outputs == nil || len(t.Spec.GetOutputs().GetFiles()) == 0 || isGuestRank(t) {
		return nil
	}
	return startTaskOutputs(s, t)
}

// startTaskOutputs is newTaskOutputs for any job. close or cancel must follow.
func startTaskOutputs(s *Slot, t *Task) *taskOutputs {
	o := &taskOutputs{slot: s, task: t, templates: s.prep.outputs}
	o.saver = outputfiles.Saver{Put: t.uploads.watchPut(s.p.cfg.Agent.putOutputs), IsLocal: s.p.cfg.LocalBlobs != nil, Stopped: t.Stopped(), Grace: Grace(t.Spec), CheckTo: o.checkTo, Log: s.p.log.With("job", t.JobID, "index", t.Index)}
	o.ctx, o.cancel = context.WithCancel(t.job.withCredentials(outputfiles.WithJob(s.p.outputsCtx, t.Job)))
	go o.cancelAfterStop(Grace(t.Spec))
	return o
}

func (o *taskOutputs) cancelAfterStop(grace time.Duration) {
	select {
	case <-o.saver.Stopped:
		if o.task.StoppedEarly.Load() {
			return // that is its ordinary end
		}
		_ = clock.Sleep(o.ctx, grace) // an error: it has ended already
		o.cancel()
	case <-o.ctx.Done():
	}
}

// checkTo keeps a job from the worker's own credentials, and from making the submitter's folders on a node that
// does not share them.
func (o *taskOutputs) checkTo() error {
	to, dir := o.task.Spec.GetOutputs().GetTo(), o.task.Spec.GetSubmitDir()
	if destination.IsURL(to) {
		return newCredentialLender(o.slot.p.cfg).checkMayWrite(o.ctx, o.task.job)
	}
	if filepath.IsAbs(to) {
		return nil
	}
	if _, err := o.slot.p.cfg.owners.ownerOf(o.task.job).rights.Stat(dir); err != nil {
		return fmt.Errorf("it has no %s", dir)
	}
	return nil
}

// addProcess notes where the outputs of some records will be; nil: of all.
func (o *taskOutputs) addProcess(c *execution, offsets []sharding.Run) {
	if o == nil {
		return
	}
	dir := processDir{Dir: &outputfiles.Dir{Top: c.dir, Shared: true}}
	if c.ownDir {
		dir.Dir = &outputfiles.Dir{Top: c.attemptDir, Start: o.slot.prep.startSubdir}
	}
	if offsets != nil {
		dir.offsets = sharding.NewSet(offsets...)
	}
	dir.User = sync.OnceValue(func() outputfiles.User { return userOfSlot(o.slot, o.task.job, dir.Dir) })
	o.mu.Lock()
	defer o.mu.Unlock()
	o.dirs = append(o.dirs, dir)
}

func userOfSlot(s *Slot, j *Job, dir *outputfiles.Dir) outputfiles.User {
	if s.sock == nil {
		return userOfJob(s.p, j, dir, "")
	}
	return userOfJob(s.p, j, dir, s.sock.Path)
}

// userOfJob is taskUser where the job is known, and with it the groups of its account.
func userOfJob(p *Processes, j *Job, dir *outputfiles.Dir, socket string) outputfiles.User {
	if j == nil || j.accountName == "" || !p.cfg.tasksHaveOtherUser() {
		return taskUser(p, dir, socket)
	}
	r := p.cfg.owners.ownerOf(j).rights
	return outputfiles.User{UID: r.UID, GID: r.GID, Groups: r.Groups}
}

// taskUser returns the user of the process in dir. The sandbox, which may be in the supervisor, shows that of a slot
// by giving it the task's directory and socket.
func taskUser(p *Processes, dir *outputfiles.Dir, socket string) outputfiles.User {
	cfg := p.cfg
	if !cfg.tasksHaveOtherUser() {
		return outputfiles.User{}
	}
	if u := cfg.Sandbox.User; !cfg.slotsHaveOwnUsers() {
		return outputfiles.User{UID: u.First, GID: u.GID, Groups: u.Groups}
	}
	owned, id := socket, uint32(nobody)
	if !dir.Shared {
		owned = dir.Top
	}
	var st syscall.Stat_t
	if err := syscall.Lstat(owned, &st); err == nil && st.Uid != 0 {
		id = st.Uid
	}
	return outputfiles.User{UID: id, GID: id, OfSlot: true}
}

// keepsOutputs reports whether the files of a task that has ended with r are part of a result.
func keepsOutputs(t *Task, r *Result) bool {
	if t.StoppedEarly.Load() || endsByStop(t) {
		return !r.Lost && !r.Abandoned
	}
	return r.succeeded()
}

// saveOfTask saves the outputs of a task whose process has ended with r, or changes r to say why not. It precedes the
// last checkpoint, which removes its directory.
func (o *taskOutputs) saveOfTask(c *execution, r *Result) {
	if o == nil || o.templates.OfRecords || !keepsOutputs(c.task, r) || requestsRequeue(c.task, c.dir, r) {
		return
	}
	if c.hasFailedGuest && !c.task.StoppedEarly.Load() && !endsByStop(c.task) {
		return
	}
	o.addProcess(c, nil)
	o.saver.SkipMissing = c.task.StoppedEarly.Load()
	if o.saver.SkipMissing {
		o.saver.Grace = 0 // the stop is its ordinary end
	}
	paths, err := o.pathsOfTask(c)
	if err == nil {
		err = o.saveFiles(c, paths)
	}
	if err == nil && hasLeftOutFiles(o, c, r.StartedAt) {
		r.addRemark(finding.RankOutputsMissing.New("", "the outputs lack files that other ranks than the main one wrote"))
	}
	switch {
	case err != nil && (c.task.StoppedEarly.Load() || endsByStop(c.task)):
		r.addRemark(finding.OutputLeftOut.New("", err.Error()))
	case errors.Is(err, outputfiles.ErrInterrupted):
		o.setInterrupted(r)
	case err != nil:
		r.Outcome, r.Reason = volleyv1.Outcome_OUTCOME_FAILED, joinReasons(err.Error(), r.Reason)
	}
}

func (o *taskOutputs) saveFiles(c *execution, paths outputpaths.Paths) (err error) {
	dir := o.dirs[len(o.dirs)-1].Dir
	g := c.task.MultiNode
	if !sharesFiles(c.task) || g.Nodes == 1 {
		o.files, err = o.saver.Save(o.ctx, dir, paths)
		return err
	}
	o.part, err = outputfiles.SaveNodePart(o.ctx, &o.saver, dir, paths, g.NodeOf(c.index) == g.MainNode)
	if err == nil {
		o.files = o.part.Files
	}
	return err
}

// prependList returns a result with the list of the task's outputs before it.
func (o *taskOutputs) prependList(result []byte) []byte {
	if o.part != nil {
		return o.part.Prepend(result)
	}
	return filelist.Prepend(o.files, result)
}

func (o *taskOutputs) pathsOfTask(c *execution) (outputpaths.Paths, error) {
	if c.records.Count == 0 { // it was adopted
		if err := o.slot.computeParameters(c); err != nil {
			return outputpaths.Paths{}, err
		}
	}
	return expandOutputs(o.templates, c)
}

// forCheckpoints returns the outputs that go with the checkpoints of c; nil: none. A name that cannot be expanded
// is left out here, and fails its task or record in the end.
func (o *taskOutputs) forCheckpoints(c *execution) *saver.Outputs {
	if o == nil {
		return outputsOfAdopted(*c)
	}
	out := &saver.Outputs{Subdir: o.slot.prep.startSubdir, Except: []string{filepath.Base(c.recordsPath)}}
	if o.tracker == nil {
		paths, _ := o.pathsOfTask(c)
		out.Names = paths.Names
		return out
	}
	out.Except = append(out.Except, records.FileName) // its rows would be taken for those of other records
	o.mu.Lock()
	defer o.mu.Unlock()
	for offset := range o.tracker.Len() {
		paths, _ := o.pathsOfRecord(offset)
		out.Names = append(out.Names, paths.Names...)
	}
	return out
}

// outputsOfAdopted is forCheckpoints from the spec alone, since an adopted task saves before its job is prepared.
func outputsOfAdopted(c execution) *saver.Outputs {
	spec := c.task.Spec
	templates, _ := outputpaths.Parse(spec)
	if templates == nil || spec.GetSpace().GetMap() != nil {
		return nil
	}
	sweep := sharding.SweepOf(spec)
	if sweep != nil && strings.Contains(strings.Join(spec.GetOutputs().GetFiles(), ""), "{") { // a sweep may take seconds to enumerate
		if space, err := sharding.NewSpace(sweep); err == nil {
			_ = decodeSweepPoint(space, &c, &c.parameters) // the task has started with it
		}
	}
	paths, _ := expandOutputs(templates, &c)
	return &saver.Outputs{Subdir: sharding.StartSubdir(spec), Names: paths.Names}
}

// pathsOfRecord is called under mu.
func (o *taskOutputs) pathsOfRecord(offset uint64) (outputpaths.Paths, error) {
	o.slot.namingMu.Lock()
	defer o.slot.namingMu.Unlock()
	record := o.tracker.Record(offset)
	point, err := o.reader.WrittenPoint(record)
	if err != nil {
		return outputpaths.Paths{}, err
	}
	return o.templates.Expand(outputpaths.Values{Point: point, Job: o.task.JobID, Index: record})
}

// removeRestoredLater has close remove what c got from a checkpoint and left as it was. Else each interrupted attempt
// would leave another copy on the node.
func (o *taskOutputs) removeRestoredLater(c *execution, sv *saver.Saver) {
	if o != nil {
		dir := &outputfiles.Dir{Top: c.attemptDir, Start: o.slot.prep.startSubdir}
		dir.MarkSaved(sv.UntouchedOutputs()...)
		o.restored = append(o.restored, processDir{Dir: dir})
	}
}

// noteMove follows the renaming of an attempt's directory, after awaitRecords.
func (o *taskOutputs) noteMove(from, to string) {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, dir := range slices.Concat(o.dirs, o.restored) {
		if dir.Top == from {
			dir.Top = to
		}
	}
}

// setInterrupted takes back the success of a task whose outputs are not all stored.
func (o *taskOutputs) setInterrupted(r *Result) {
	r.Outcome, r.Reason, r.parts = volleyv1.Outcome_OUTCOME_KILLED, outputfiles.ErrInterrupted.Error(), nil
	if !o.task.IsStopped() { // the worker leaves
		r.Abandoned, r.Lost = o.task.Supervised, !o.task.Supervised
	}
}

// followRecords has the outputs of each record saved before it counts as done.
func (o *taskOutputs) followRecords(tracker *records.Tracker) {
	if o != nil && o.templates.OfRecords {
		o.tracker, o.reader = tracker, o.slot.namingReader()
		tracker.SetSaveOutputs(o.saveOfRecord)
	}
}

// saveOfRecord is a records.SaveOutputs.
func (o *taskOutputs) saveOfRecord(offset uint64) func() ([]*volleyv1.OutputFile, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	var dir *outputfiles.Dir
	for _, d := range slices.Backward(o.dirs) {
		if d.offsets == nil || d.offsets.Contains(offset) {
			dir = d.Dir
			break
		}
	}
	paths, err := o.pathsOfRecord(offset)
	if dir == nil {
		err = errors.New("its outputs were lost in a restart of the worker")
	}
	return func() ([]*volleyv1.OutputFile, error) {
		if err != nil {
			return nil, err
		}
		files, err := o.saver.Save(o.ctx, dir, paths)
		if errors.Is(err, outputfiles.ErrInterrupted) {
			o.interrupted.Store(true)
			return nil, records.ErrUnanswered
		}
		if len(files) > 0 {
			o.keptAny.Store(true)
		}
		return files, err
	}
}

// awaitRecords blocks while outputs of records are being read.
func (o *taskOutputs) awaitRecords() {
	if o != nil && o.tracker != nil {
		o.tracker.AwaitOutputs()
	}
}

// checkRecords changes r if a record that the program has done is unanswered.
func (o *taskOutputs) checkRecords(r *Result) {
	o.awaitRecords()
	if o != nil && o.interrupted.Load() && !r.Lost && !r.Abandoned {
		o.setInterrupted(r)
	}
}

// removeLater has a file of the last process removed with the outputs, since it may be one of them.
func (o *taskOutputs) removeLater(name string) {
	if n := len(o.dirs); n > 0 {
		o.dirs[n-1].MarkSaved(name)
	}
}

// close removes the saved files of a task that has ended with r.
func (o *taskOutputs) close(r *Result) {
	if o == nil {
		return
	}
	o.cancel()
	o.slot.outputs = nil
	r.addRemark(o.saver.Warning())
	if r.succeeded() && r.Reason == "" && len(o.dirs) > 0 && len(o.files) == 0 && !o.keptAny.Load() && o.task.MultiNode == nil {
		patterns := strings.Join(o.task.Spec.GetOutputs().GetFiles(), ", ")
		r.addRemark(finding.OutputsMatchNothing.New(patterns, "no output was kept: no file matches "+patterns))
	}
	if r.Abandoned || o.task.MultiNode != nil { // other ranks may still read them
		return
	}
	for _, dir := range slices.Concat(o.dirs, o.restored) {
		dir.RemoveSaved(o.slot.prep.hasInput, o.slot.warm == nil)
	}
}
