// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"fmt"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/selfreport"
	"github.com/volley-batch/volley/worker/stage"
	"github.com/volley-batch/volley/worker/supervisor"
)

// adoptedTask is a task that an earlier agent has started under the supervisor.
type adoptedTask struct {
	supervisor.Task
	taskRecord
}

func (k *adoptedTask) sameTask(o *adoptedTask) bool {
	return k.job == o.job && k.lease == o.lease && k.taskIndex == o.taskIndex && k.attempt == o.attempt
}

func outputSegments(list []*adoptedTask) (ids []uint32) {
	for _, x := range list {
		ids = append(ids, x.place.Segment)
	}
	return ids
}

// adopt takes over what an earlier agent has left running, and reports what
// ended since. It is called before the first session, so that the first Hello
// holds all of it.
func (a *Agent) adopt(list []*adoptedTask) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	jobs, err := a.procs.specs.load(func(job uint64) bool {
		return slices.ContainsFunc(list, func(x *adoptedTask) bool { return x.job == job })
	})
	if err != nil {
		return err
	}
	for _, m := range jobs {
		a.addJob(m)
	}
	notAdopted := func(lease uint64) bool {
		return !slices.ContainsFunc(list, func(x *adoptedTask) bool { return x.lease == lease })
	}
	if err := a.procs.multiNodeJobs.RemoveLeases(notAdopted); err != nil {
		return fmt.Errorf("worker: %w", err)
	}
	running, ended := 0, 0
	for i, x := range list {
		j := a.jobs[x.job]
		switch {
		case j == nil:
			a.procs.discardAdopted(x)
			continue
		case x.Exit != nil && (a.core.Holds(x.lease, x.taskIndex) || i+1 < len(list) && list[i+1].sameTask(x)):
			// It is reported already and only the Ack was lost, or it is one part of a fused
			// task and another follows.
			a.procs.discardAdopted(x)
			continue
		}
		s := &slot{id: len(a.slots), agent: a, wake: make(chan struct{}, 1), adopted: x}
		l := a.core.Adopt(x.lease, &s.held, x.taskIndex, x.taskCount, x.attempt).Data
		l.setJob(j)
		a.adoptMultiNode(l)
		use := a.adoptDevices(l, x)
		last := i+1 == len(list) || list[i+1].Slot != x.Slot
		// Its last checkpoint may not be saved yet. That takes time, so it gets a slot, as if it
		// had ended just now.
		unsaved := j.spec.GetCheckpoint() != nil && x.ownDir && x.Result == nil && last
		if x.Exit != nil && !unsaved {
			var next *output.Position
			if i+1 < len(list) && list[i+1].place.Segment == x.place.Segment {
				next = &list[i+1].place
			}
			a.reportEnded(s, l, x, use, next)
			ended++
			continue
		}
		a.resumeTask(s, l, j, x, use)
		running++
	}
	for l := range a.allLeases {
		a.endMultiNode(l)
	}
	if len(list) > 0 {
		a.log.Info("took over the tasks of an earlier process", "running", running, "ended", ended)
	}
	return nil
}

// resumeTask gives a running task a slot that waits for its end.
func (a *Agent) resumeTask(s *slot, l *lease, j *job, x *adoptedTask, use devices.Assignment) {
	t := &s.task
	t.agent, t.job, t.Job, t.JobID, t.Spec, t.Size = a, j, j.number, j.id, j.spec, j.size
	t.Index, t.Count, t.Attempt, t.Lease = x.taskIndex, x.taskCount, x.attempt, x.lease
	t.multiNode, t.supervised = l.multiNode, true
	t.MarkStarted()
	a.procs.adoptShells(t)
	s.reserved = l.needOf(x.taskIndex)
	a.free.take(s.reserved)
	t.devices = use
	a.devs.Reserve(use)
	a.resumeDevices(t, x.index, x.PID)
	a.busy++
	s.lease = l
	a.adoptPermit(s, x)
	a.slots = append(a.slots, s)
	a.goSlot(s)
}

// reportEnded reports a task that ended while no agent was there, or was not
// reported before the last one died.
func (a *Agent) reportEnded(s *slot, l *lease, x *adoptedTask, use devices.Assignment, next *output.Position) {
	if x.ownDir {
		defer stage.StripAbandoned(x.dir)
	}
	p := a.procs
	t := &s.task
	t.job, t.Job, t.JobID, t.Spec, t.Size = l.job, l.job.number, l.job.id, l.job.spec, l.job.size
	t.Index, t.Count, t.Attempt, t.Lease = x.taskIndex, x.taskCount, x.attempt, x.lease
	t.devices, t.supervised = use, true
	p.adoptShells(t)
	a.supervisorAcks = append(a.supervisorAcks, supervisor.ExitAck{Slot: x.Slot, Seq: x.Seq})
	p.fused.add(t)
	var start *[2]int64
	if next != nil {
		start = &next.Start
	}
	var r Result
	if _, err := p.out.Recover(x.outputRef(), x.place, start); err != nil {
		p.log.Error("output not recorded", "job", t.JobID, "index", x.index, "attempt", x.attempt, "error", err)
		r.Reason = "output lost: " + err.Error()
	}
	takeResult(&r, &x.Exit.Result)
	if x.Result == nil {
		// What its devices did after the last agent is not known.
		p.lookForOOM(t, x.outputRef(), &r)
		if s, ok := a.devs.InheritedAccount(deviceKey(t, x.index), t.Attempt); ok {
			u := s.Usage()
			r.gpu = devices.ReportedUse(&u)
		}
		r.gpu.Millis = use.DeviceMillis(r.Duration)
	}
	t.blameShells(&r)
	// A part of a task that was being taken apart says nothing of the whole; nor
	// does a failure that was to be taken apart.
	if r.lost = x.Exit.Lost || !x.isWholeTask() || x.count > 1 && mayBeOneRecord(&r) || x.Result == nil && x.ownDir && asksAgain(t, x.dir, &r); !r.lost {
		a.collectEnded(t, x, &r)
	}
	a.recordResult(l, s, &r)
}

// collectEnded is collectResult for a task that has no slot.
func (a *Agent) collectEnded(t *Task, x *adoptedTask, r *Result) {
	if x.Result != nil {
		applyTaskResult(x.Result, r)
		return
	}
	if r.Outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED {
		return
	}
	var m selfreport.Report
	if x.socket != "" {
		m.MergeLineFile(x.socket + linesSuffix)
	}
	if x.ownDir || t.Size == 1 {
		m.MergeFile(x.dir, x.staleResults)
	}
	finishReport(&m, t, r)
}
