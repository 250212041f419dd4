// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// MaxReceivers bounds the outboxes, each of which looks at every event.
const MaxReceivers = 300

// OutboxTable has the receivers of notifications, and fills their outboxes from what each entry has done.
type OutboxTable struct {
	sorted []*Outbox // by name

	step    *applyContext
	jobs    *jobTable
	workers *workerTable
}

// All lists the outboxes by name. The list is valid until the next entry.
func (t *OutboxTable) All() []*Outbox { return t.sorted }

// Get returns the outbox of a receiver, or nil.
func (t *OutboxTable) Get(name string) *Outbox {
	if i, found := t.find(name); found {
		return t.sorted[i]
	}
	return nil
}

func (t *OutboxTable) find(name string) (int, bool) {
	return slices.BinarySearchFunc(t.sorted, name, func(b *Outbox, name string) int { return cmp.Compare(b.Name(), name) })
}

// JobCondition is the Occurrence.condition of something that is told once for each run of a job.
func JobCondition(occurrenceType string, j *Job) string { return occurrenceType + " " + j.IDString() }

func (t *OutboxTable) apply(op *journalv1.OutboxChange) error {
	if op.GetPut() != nil {
		return t.put(op.GetPut())
	}
	i, found := t.find(op.GetReceiver())
	if !found {
		return fmt.Errorf("receiver %q: %w", op.GetReceiver(), ErrNotFound)
	}
	switch b := t.sorted[i]; change := op.GetChange().(type) {
	case *journalv1.OutboxChange_Delete:
		t.sorted = slices.Delete(t.sorted, i, i+1)
		t.step.emit(OutboxEffect{Receiver: b.Name(), Reconfigured: true})
	case *journalv1.OutboxChange_Raise:
		id := change.Raise.GetJob()
		if j := t.jobs.byID[id]; change.Raise == nil || id != 0 && (j == nil || j.terminal) {
			return fmt.Errorf("occurrence of job %d: %w: it has ended", id, ErrConflict)
		}
		b.enqueue(t.stamp(change.Raise), t.step)
	case *journalv1.OutboxChange_Clear:
		delete(b.told, change.Clear)
	case *journalv1.OutboxChange_TryError:
		b.LastError = change.TryError
	case *journalv1.OutboxChange_Seal:
		return b.seal(change.Seal, t.step.now)
	case *journalv1.OutboxChange_SetAside:
		return b.setAside(change.SetAside)
	case *journalv1.OutboxChange_Settle:
		return b.settle(change.Settle, t.step.now)
	default:
		return fmt.Errorf("%w (change of an outbox: %T)", ErrUnknownEntry, change)
	}
	return nil
}

func (t *OutboxTable) put(r *volleyv1.Receiver) error {
	i, found := t.find(r.GetName())
	switch {
	case r.GetName() == "":
		return fmt.Errorf("receiver: %w: it has no name", ErrInvalid)
	case found:
		t.sorted[i].Receiver, t.sorted[i].LastError = r, ""
	case len(t.sorted) >= MaxReceivers:
		return fmt.Errorf("receiver %q: %w: there are %d, which is the most; remove some with `volley notify rm`", r.GetName(), ErrConflict, len(t.sorted))
	default:
		t.sorted = slices.Insert(t.sorted, i, &Outbox{Outbox: &journalv1.Outbox{Receiver: r}, told: map[string]bool{}})
	}
	t.step.emit(OutboxEffect{Receiver: r.GetName(), Reconfigured: true})
	return nil
}

// stamp returns a copy of an occurrence with the time, and with its job as it is now.
func (t *OutboxTable) stamp(o *journalv1.Occurrence) *journalv1.Occurrence {
	o = proto.CloneOf(o)
	o.Time = t.step.now
	if j := t.jobs.byID[o.GetJob()]; j != nil {
		unchanged := Event{Job: j.ID, Time: t.step.now, from: uint8(j.State()), to: uint8(j.State()), exit: noExit}
		o.Event = unchanged.Proto(j.IDString(), SummaryOf(j), "")
	}
	return o
}

// finishEntry fills the outboxes after an entry that was applied.
func (t *OutboxTable) finishEntry() {
	if len(t.sorted) == 0 {
		return
	}
	for _, effect := range t.step.effects {
		if lost, ok := effect.(LostEffect); ok {
			t.step.raise(&journalv1.Occurrence{Type: "node.lost", Name: t.workers.get(lost.Worker).Name()}, nil)
		}
	}
	for _, raised := range t.step.raised {
		o := t.stamp(raised.Occurrence)
		for _, b := range t.sorted {
			isWanted := b.Wants(o.GetType()) || b.FindAsk(raised.asks, o.GetType(), false) != nil
			if o.GetType() == stepFailure {
				isWanted = wantsEarlyFailure(b, t.jobs.byID[o.GetJob()].Spec.GetNotify(), raised.asks)
			}
			if isWanted {
				b.enqueue(o, t.step)
			}
		}
	}
	for i := range t.step.events.events {
		e := &t.step.events.events[i]
		if j := t.jobs.byID[e.Job]; j != nil && !j.IsPointJob() {
			t.distributeEvent(e, j)
		}
	}
}

// distributeEvent gives a change of state to the receivers that want it.
func (t *OutboxTable) distributeEvent(e *Event, j *Job) {
	change, ofTask := "."+changeOf(e, j), e.Tasks.Count > 0
	for _, b := range t.sorted {
		switch {
		case b.wantsAsOnAws(e, j):
			b.enqueue(t.occurrenceOf(e, j), t.step)
		case ofTask && j.IsFlow() && e.From() != stateRunning && e.To() == stateSucceeded: // the step was skipped
		case ofTask && j.IsFlow():
			t.enqueueSteps(b, *e, j)
		case !ofTask && j.Spec.GetStepOf() != nil: // one try of a step, whose outcome is an event of its flow
		case ofTask && e.From() == stateSubmitted: // it has not run: its result is reused, or its dependency has failed
		case b.FindAsk(j.Spec.GetNotify(), change, ofTask) != nil, !ofTask && b.Wants(change):
			o := t.occurrenceOf(e, j)
			if o.GetType() == "job.started" { // not again for each attempt
				o.Condition = JobCondition(o.GetType(), j)
			}
			b.enqueue(o, t.step)
		}
		if len(b.told) > 0 && !ofTask && e.To() >= stateSucceeded {
			delete(b.told, JobCondition("job.started", j))
			delete(b.told, JobCondition("job.stuck", j))
		}
	}
}

// enqueueSteps splits an event of the tasks of a flow into its steps, each of which has asks of its own.
func (t *OutboxTable) enqueueSteps(b *Outbox, e Event, flow *Job) {
	occurrenceType, all := "step."+changeOf(&e, flow), e.Tasks
	for i := all.First; i < all.End(); i++ {
		if run := flow.flow.Steps[i]; run.GetKept() || run.GetState() == stepSkipped {
			continue
		}
		if flow.flow.Steps[i].GetKept() {
			continue
		}
		step := flow.Spec.GetFlow().GetSteps()[i]
		if b.FindAsk(step.GetSpec().GetNotify(), occurrenceType, false) != nil || b.FindAsk(flow.Spec.GetNotify(), occurrenceType, true) != nil {
			e.Tasks.First, e.Tasks.Count = i, 1
			o := t.occurrenceOf(&e, flow)
			o.Type, o.Name = occurrenceType, step.GetName()
			b.enqueue(o, t.step)
		}
	}
}

func (t *OutboxTable) occurrenceOf(e *Event, j *Job) *journalv1.Occurrence {
	subject, node := "job.", ""
	if e.Tasks.Count > 0 {
		subject = "task."
	}
	if w := t.workers.get(e.Worker); w != nil {
		node = w.Name()
	}
	return &journalv1.Occurrence{Type: subject + changeOf(e, j), Time: e.Time, Job: j.ID, Event: e.Proto(j.IDString(), SummaryOf(j), node)}
}

// changeOf names a change of state as in the types of notifications.
func changeOf(e *Event, j *Job) string {
	switch {
	case e.To() == stateRunning:
		return "started"
	case e.To() == stateSucceeded:
		return "succeeded"
	case e.To() != stateFailed:
		return "changed"
	case e.Cancelled && e.Tasks.Count == 0 && wasStoppedAtBudget(j): // nobody has asked for it, so somebody must hear of it
		return "failed"
	case e.Cancelled && (e.Tasks.Count > 0 || !wasEndedByMaxFailures(j) && !hasFlowTimedOut(j, e.Time)):
		return "cancelled"
	}
	return "failed"
}

// hasFlowTimedOut reports whether a job that has ended at a time, in Unix milliseconds, was stopped by its flowTimeout.
func hasFlowTimedOut(j *Job, ended int64) bool {
	deadline := j.FlowRun().GetTimesOutAt()
	return j.terminate && deadline != 0 && deadline <= ended
}

func (t *OutboxTable) snapshot() (list []*journalv1.Outbox) {
	for _, b := range t.sorted {
		list = append(list, b.snapshot())
	}
	return list
}

func (t *OutboxTable) restore(m *journalv1.Outbox) error {
	if err := t.put(m.GetReceiver()); err != nil {
		return err
	}
	b := t.Get(m.GetReceiver().GetName())
	for _, condition := range m.GetConditions() {
		b.told[condition] = true
	}
	b.Outbox, m.Conditions = m, nil
	return nil
}
