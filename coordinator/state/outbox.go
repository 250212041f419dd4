// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/notifykind"
	"github.com/volley-batch/volley/internal/text/indexlist"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxPending bounds the occurrences of an outbox; further ones are only counted. Those of tasks get half of the
// room, so that they cannot keep out the end of their job.
const maxPending = 10_000

// maxSetAside bounds Outbox.set_aside. A receiver that refuses so many messages refuses all, and the next may wait.
const maxSetAside = 100

// OutboxEffect says that an empty outbox has got something to send, or that its receiver was put or deleted.
type OutboxEffect struct {
	Receiver string
	// Reconfigured: it was put or deleted.
	Reconfigured bool
}

func (OutboxEffect) effect() {}

// Outbox is a receiver with what it has yet to be told. The messages in it are replaced, never written to.
type Outbox struct {
	*journalv1.Outbox
	// told takes the place of Conditions.
	told map[string]bool
}

// EventsIn is how many events the occurrences stand for.
func EventsIn(list ...*journalv1.Occurrence) (n uint64) {
	for _, o := range list {
		n += max(o.GetEvent().GetCount(), 1)
	}
	return n
}

// Name is that of its receiver.
func (b *Outbox) Name() string { return b.Receiver.GetName() }

// IsEmpty reports whether there is nothing to send, apart from messages that were set aside.
func (b *Outbox) IsEmpty() bool { return len(b.Pending) == 0 && b.Sealed == nil }

// Told has the lasting conditions that the receiver has been told of. It must not be written to.
func (b *Outbox) Told() map[string]bool { return b.told }

// Status returns the part of the receiver's status that is journaled.
func (b *Outbox) Status() *volleyv1.ReceiverStatus {
	waiting := b.Sealed.GetCount() + EventsIn(b.Pending...)
	for _, refused := range b.SetAside {
		waiting += refused.GetCount()
	}
	for _, f := range b.Folded {
		waiting += f.GetCount()
	}
	return &volleyv1.ReceiverStatus{Receiver: b.Receiver, Waiting: waiting, Sent: b.Sent, Failed: b.Failed, LastSentAt: b.LastSentAt, LastError: b.LastError}
}

// Wants reports whether the receiver is told of a type of occurrence without being asked.
func (b *Outbox) Wants(occurrenceType string) bool {
	return notifykind.Cover(b.Receiver.GetOn(), occurrenceType) || occurrenceType == "queue.blocked" && b.Receiver.GetAws().GetBlocked()
}

// FindAsk returns the first of the asks that has the receiver told of a type of occurrence, or nil.
func (b *Outbox) FindAsk(asks []*volleyv1.Notify, occurrenceType string, ofTask bool) *volleyv1.Notify {
	for _, ask := range asks {
		if ask.GetTo() == b.Name() && (ask.GetTasks() || !ofTask) && notifykind.Cover(notifykind.OrDefault(ask.GetOn()), occurrenceType) {
			return ask
		}
	}
	return nil
}

// wantsAsOnAws reports whether the receiver gets a change of state in the manner of EventBridge.
func (b *Outbox) wantsAsOnAws(e *Event, j *Job) bool {
	if rule := b.Receiver.GetAws(); rule != nil {
		return slices.Contains(rule.GetStates(), int32(e.To())) && (rule.GetTasks() || e.Tasks.Count == 0 || !j.Array)
	}
	return b.Receiver.GetChannel().GetFormat() == "aws" && len(b.Receiver.GetOn()) == 0
}

// enqueue appends an occurrence, unless the receiver knows of its condition.
func (b *Outbox) enqueue(o *journalv1.Occurrence, step *applyContext) {
	if b.told[o.GetCondition()] {
		return
	}
	if o.GetCondition() != "" {
		b.told[o.GetCondition()] = true
	}
	if b.IsEmpty() {
		step.emit(OutboxEffect{Receiver: b.Name()})
	}
	if len(b.Pending) < maxPending/2 || len(b.Pending) < maxPending && o.GetEvent().GetCount() == 0 {
		b.Pending = append(b.Pending, o)
		return
	}
	i, found := slices.BinarySearchFunc(b.Folded, o.GetType(), func(f *journalv1.OccurrenceCount, t string) int { return cmp.Compare(f.GetType(), t) })
	if !found {
		b.Folded = slices.Insert(b.Folded, i, nil)
	}
	b.Folded[i] = &journalv1.OccurrenceCount{Type: o.GetType(), Count: b.Folded[i].GetCount() + EventsIn(o)}
}

func (b *Outbox) seal(op *journalv1.OutboxSeal, now int64) error {
	whole, rest := 0, op.GetCount()
	for ; whole < len(b.Pending) && EventsIn(b.Pending[whole]) <= rest; whole++ {
		rest -= EventsIn(b.Pending[whole])
	}
	if b.Sealed != nil || op.GetFirst() != b.Taken || op.GetCount() == 0 || rest > 0 && whole == len(b.Pending) {
		return fmt.Errorf("receiver %q: %w: the %d events from %d on are not its next", b.Name(), ErrConflict, op.GetCount(), op.GetFirst())
	}
	clear(b.Pending[:whole])
	b.Pending, b.Taken = b.Pending[whole:], b.Taken+op.GetCount()
	if rest > 0 {
		b.Pending[0] = proto.CloneOf(b.Pending[0])
		tasks := b.Pending[0].GetEvent()
		sharding.SetEventTasks(tasks, indexlist.OfEvent(tasks), sharding.Run{First: rest, Count: tasks.GetCount() - rest})
	}
	if op.GetMessage() != nil {
		b.Sealed = op
	}
	isOverflow := func(o *journalv1.Occurrence) bool { return len(o.GetFolded()) > 0 }
	if len(b.Folded) > 0 && !slices.ContainsFunc(b.Pending, isOverflow) {
		b.Pending, b.Folded = append(b.Pending, &journalv1.Occurrence{Type: "overflow", Time: now, Folded: b.Folded}), nil
	}
	return nil
}

// takeMessage removes a message that is being sent or was set aside, and notes how its try has ended.
func (b *Outbox) takeMessage(op *journalv1.OutboxSettle) (taken *journalv1.OutboxSeal, _ error) {
	hasID := func(s *journalv1.OutboxSeal) bool { return s != nil && s.GetMessage().GetId() == op.GetId() }
	switch i := slices.IndexFunc(b.SetAside, hasID); {
	case hasID(b.Sealed):
		taken, b.Sealed = b.Sealed, nil
	case i >= 0:
		taken = b.SetAside[i]
		b.SetAside = slices.Delete(b.SetAside, i, i+1)
	default:
		return nil, fmt.Errorf("receiver %q: %w: message %s is not being sent", b.Name(), ErrConflict, op.GetId())
	}
	if op.GetError() != "" || len(b.SetAside) == 0 { // else it still tells why those wait
		b.LastError = op.GetError()
	}
	return taken, nil
}

func (b *Outbox) setAside(op *journalv1.OutboxSettle) error {
	if len(b.SetAside) >= maxSetAside && b.Sealed.GetMessage().GetId() == op.GetId() {
		return fmt.Errorf("receiver %q: %w: it has refused %d messages", b.Name(), ErrConflict, len(b.SetAside))
	}
	refused, err := b.takeMessage(op)
	if err == nil {
		b.SetAside = append(b.SetAside, refused)
	}
	return err
}

func (b *Outbox) settle(op *journalv1.OutboxSettle, now int64) error {
	if _, err := b.takeMessage(op); err != nil {
		return err
	}
	if op.GetError() == "" {
		b.Sent, b.LastSentAt = b.Sent+1, now
	} else {
		b.Failed++
	}
	return nil
}

// Copy returns what later entries do not change, without the conditions.
func (b *Outbox) Copy() *journalv1.Outbox {
	return &journalv1.Outbox{
		Receiver: b.Receiver, Pending: slices.Clone(b.Pending), Taken: b.Taken, Folded: slices.Clone(b.Folded), Sealed: b.Sealed,
		Sent: b.Sent, Failed: b.Failed, LastSentAt: b.LastSentAt, LastError: b.LastError, SetAside: slices.Clone(b.SetAside),
	}
}

func (b *Outbox) snapshot() *journalv1.Outbox {
	m := b.Copy()
	m.Conditions = slices.Sorted(maps.Keys(b.told))
	return m
}
