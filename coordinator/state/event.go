// SPDX-License-Identifier: Apache-2.0

package state

import (
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Short names of the states, for the code that records events.
const (
	stateSubmitted = volleyv1.JobState_JOB_STATE_SUBMITTED
	statePending   = volleyv1.JobState_JOB_STATE_PENDING
	stateRunnable  = volleyv1.JobState_JOB_STATE_RUNNABLE
	stateStarting  = volleyv1.JobState_JOB_STATE_STARTING
	stateRunning   = volleyv1.JobState_JOB_STATE_RUNNING
	stateSucceeded = volleyv1.JobState_JOB_STATE_SUCCEEDED
	stateFailed    = volleyv1.JobState_JOB_STATE_FAILED
)

// Event is a change of the state of a job, or the same change of consecutive tasks. A job that is
// neither an array nor a multi-node job has only its own events. Many are kept, so it is small, and
// leaves out what never changes in a job. See volleyv1.Event for the meaning of the fields.
type Event struct {
	Job uint64
	// Tasks is empty in the job's own event.
	Tasks sharding.Run
	// Time is that of the entry, in Unix milliseconds.
	Time   int64
	Reason string
	// extra is set in the own events of jobs with tasks, and in the notes of purges.
	extra *eventExtra
	// Worker is 0 if the change concerns none.
	Worker   uint32
	Attempt  uint16
	exit     uint16
	from, to uint8

	Cancelled, Terminated bool
}

type eventExtra struct {
	counts *volleyv1.Counts
	purged *JobSummary
}

// From is the state before the change.
func (e *Event) From() volleyv1.JobState { return volleyv1.JobState(e.from) }

// To is the state after the change; UNSPECIFIED in the note of a purge.
func (e *Event) To() volleyv1.JobState { return volleyv1.JobState(e.to) }

// ExitCode is that of the attempt that ends with the change.
func (e *Event) ExitCode() (code int32, ok bool) { return int32(e.exit), e.exit != noExit }

// Counts of the tasks, in the own event of an array or a multi-node job. They must not be written to.
func (e *Event) Counts() *volleyv1.Counts {
	if e.extra == nil {
		return nil
	}
	return e.extra.counts
}

// Purged is set if this is no change of state, but the note that the job was purged. Its earlier
// events can be shown with it.
func (e *Event) Purged() *JobSummary {
	if e.extra == nil {
		return nil
	}
	return e.extra.purged
}

// Proto renders the event without its id. node is the name of its worker.
func (e *Event) Proto(jobID string, j JobSummary, node string) *volleyv1.Event {
	p := &volleyv1.Event{
		Time: e.Time, JobId: jobID, JobName: j.Name, Queue: j.Queue, User: j.User, Array: j.Array, MultiNode: j.MultiNode,
		Count: e.Tasks.Count, State: e.To(), PreviousState: e.From(), Attempt: uint32(e.Attempt), Node: node,
		StatusReason: e.Reason, Cancelled: e.Cancelled, Terminated: e.Terminated, Counts: e.Counts(),
	}
	if e.Tasks.Count > 0 {
		sharding.SetEventTasks(p, j.Indexes(), e.Tasks)
	}
	if code, ok := e.ExitCode(); ok {
		p.ExitCode = &code
	}
	return p
}

// Saved returns the event as it is written to a file, without its position.
func (e *Event) Saved() *journalv1.SavedEvent {
	m := &journalv1.SavedEvent{
		Job: e.Job, FirstTask: e.Tasks.First, Tasks: e.Tasks.Count, Time: e.Time, Reason: e.Reason, Worker: e.Worker, Attempt: uint32(e.Attempt),
		Exit: uint32(e.exit), From: e.From(), To: e.To(), Cancelled: e.Cancelled, Terminated: e.Terminated, Counts: e.Counts(),
	}
	if j := e.Purged(); j != nil {
		m.Purged = &journalv1.PurgedJob{User: j.User, Group: j.Group, Name: j.Name, Queue: j.Queue, Array: j.Array, MultiNode: j.MultiNode, Shared: j.Shared, ArrayIndexes: j.Indexes()}
	}
	return m
}

// EventOfSaved is the reverse of Event.Saved.
func EventOfSaved(m *journalv1.SavedEvent) Event {
	e := Event{
		Job: m.GetJob(), Tasks: sharding.Run{First: m.GetFirstTask(), Count: m.GetTasks()}, Time: m.GetTime(), Reason: m.GetReason(), Worker: m.GetWorker(),
		Attempt: uint16(m.GetAttempt()), exit: uint16(m.GetExit()), from: uint8(m.GetFrom()), to: uint8(m.GetTo()), Cancelled: m.GetCancelled(), Terminated: m.GetTerminated(),
	}
	if j := m.GetPurged(); j != nil {
		e.extra = &eventExtra{purged: &JobSummary{
			Owner: Owner{User: j.GetUser(), Group: j.GetGroup()}, Name: j.GetName(), Queue: j.GetQueue(), Array: j.GetArray(), MultiNode: j.GetMultiNode(), Shared: j.GetShared(),
			indexes: pointToIndexes(j.GetArrayIndexes()),
		}}
	} else if m.GetCounts() != nil {
		e.extra = &eventExtra{counts: m.GetCounts()}
	}
	return e
}

// JobSummary is what events show of a job, and what decides who may see them.
type JobSummary struct {
	Owner
	Name, Queue              string
	Array, MultiNode, Shared bool
	// indexes is nil without own indexes. It is a pointer because the type was released as a comparable one.
	indexes *[]*volleyv1.IndexRange
}

// Indexes is Job.Indexes.
func (j JobSummary) Indexes() []*volleyv1.IndexRange {
	if j.indexes == nil {
		return nil
	}
	return *j.indexes
}

func pointToIndexes(ranges []*volleyv1.IndexRange) *[]*volleyv1.IndexRange {
	if len(ranges) == 0 {
		return nil
	}
	return new(ranges)
}

// SummaryOf returns the summary of a job.
func SummaryOf(j *Job) JobSummary {
	return JobSummary{
		Owner: j.Owner(), Name: j.Name(), Queue: j.Spec.GetQueue(), Array: j.Array, MultiNode: j.multiNode != nil, Shared: j.Spec.GetShared(),
		indexes: pointToIndexes(j.Indexes()),
	}
}
