// SPDX-License-Identifier: Apache-2.0

package state

import (
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Effect is an output of Apply, to be acted on once the entry that caused it is durable.
type Effect interface{ effect() }

// GrantEffect gives indexes to a worker.
type GrantEffect struct {
	Worker uint32
	Grant  *volleyv1.Grant
}

// RevokeEffect takes indexes away from a worker.
type RevokeEffect struct {
	Worker uint32
	Revoke *volleyv1.Revoke
}

// AckEffect tells a worker that its report is durable.
type AckEffect struct {
	Worker uint32
	Epoch  uint64
	Seq    uint64
}

// HelloEffect tells a worker's session that its Hello was applied.
type HelloEffect struct {
	Worker uint32
	// Hello is the message itself. Two streams of one worker may be open for a moment, and only the
	// one that carried this Hello may receive the effects that follow from it.
	Hello   *volleyv1.Hello
	Session uint64
}

// LostEffect says that a worker was declared lost, and its leases have ended.
type LostEffect struct{ Worker uint32 }

// JobEffect says that a job has changed.
type JobEffect struct {
	Job uint64
	// Terminal: with this change every task has ended.
	Terminal bool
}

// ForgetEffect says that a job was purged. With Delete its output is removed at once; that job may
// have been purged long ago, if a job that is purged only now had reused its results.
type ForgetEffect struct {
	Job    uint64
	Delete bool
}

// RevokedEffect says that certificates are refused from now on: one, by its
// serial, or all of a name that were issued until At.
type RevokedEffect struct {
	Serial string
	Name   IdentityName
	At     int64
}

// AccountsEffect says that a user was bound to a Unix account, or unbound.
type AccountsEffect struct{}

// GossipKeysEffect says that the keys of gossip were replaced.
type GossipKeysEffect struct{ Revision uint64 }

// LimitEffect says that a limit was created, changed or deleted. A job's own limit counts as deleted while the job has ended.
type LimitEffect struct {
	Name string
	// Limit is nil if it was deleted. It must not be written to.
	Limit *volleyv1.Limit
}

// TaskSizeEffect says that the tasks of a job reserve another size, also those that run.
type TaskSizeEffect struct{ Size *volleyv1.TaskSize }

func (TaskSizeEffect) effect() {}

// TimeoutEffect says that a job has another time limit, also for the attempts that run.
type TimeoutEffect struct {
	Job       uint64
	TimeoutMS int64
}

func (TimeoutEffect) effect() {}

// CredentialsEffect says that a job and its parts have other RenewedCredentials.
type CredentialsEffect struct{ Job uint64 }

func (CredentialsEffect) effect() {}

// PostponedEffect says that tasks were postponed.
type PostponedEffect struct{}

func (PostponedEffect) effect() {}

// SharingEffect says that weights, or the settings of a queue, have changed.
type SharingEffect struct{}

func (SharingEffect) effect() {}

// changesSharing reports whether an entry has a SharingEffect.
func changesSharing(e *journalv1.Entry) bool {
	switch e.GetOp().(type) {
	case *journalv1.Entry_SharePut, *journalv1.Entry_QueuePut, *journalv1.Entry_QueueDelete:
		return true
	}
	return false
}

func (LimitEffect) effect() {}

func (AccountsEffect) effect() {}

func (GossipKeysEffect) effect() {}

func (RevokedEffect) effect() {}

func (GrantEffect) effect() {}

func (RevokeEffect) effect() {}

func (AckEffect) effect() {}

func (HelloEffect) effect() {}

func (LostEffect) effect() {}

func (JobEffect) effect() {}

func (ForgetEffect) effect() {}

// applyContext is what all parts of the state share while an entry is applied.
type applyContext struct {
	// now is the time of the entry in Unix milliseconds; between entries, that of the last one.
	now int64
	// previous is the time of the entry before.
	previous int64
	// format is that of the entry, as far as the leader that wrote it knew.
	format uint32
	// effects are those of the entry so far.
	effects []Effect
	events  eventRecorder
	// raised has the occurrences of the entry that are no change of state.
	raised []raisedOccurrence
	// faultinject does nothing except in the simulator, see Plant.
	faultinject faultHooks
}

func (s *applyContext) emit(e Effect) { s.effects = append(s.effects, e) }

// raisedOccurrence is an occurrence with those who have asked for it.
type raisedOccurrence struct {
	*journalv1.Occurrence
	asks []*volleyv1.Notify
}

// raise tells of an occurrence, such as "step.late" or "schedule.failed": those receivers that asks name for its
// kind, and those that want that kind of all jobs.
func (s *applyContext) raise(o *journalv1.Occurrence, asks []*volleyv1.Notify) {
	s.raised = append(s.raised, raisedOccurrence{o, asks})
}

// DrainEffect says that a node of a launch was drained or resumed.
type DrainEffect struct {
	Worker  uint32
	Drained bool
}

func (DrainEffect) effect() {}
