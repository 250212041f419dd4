// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/eventlog"
	"github.com/volley-batch/volley/coordinator/state"
)

// eventChecker checks that the events of the committed records tell what has happened, and that every
// coordinator has the same under the same ids, whatever it has restored and replayed.
type eventChecker struct {
	s    *sim
	fold state.EventFold
	// log has the events of the truth.
	log     *eventlog.Log
	pending []state.Event
	// read is how far each log of a coordinator has been compared.
	read map[*eventlog.Log]eventlog.Position
}

func newEventChecker(s *sim) *eventChecker {
	return &eventChecker{s: s, log: eventlog.New(eventlog.DefaultCapacity), read: map[*eventlog.Log]eventlog.Position{}}
}

// afterApply takes the events of an entry of the truth.
func (ec *eventChecker) afterApply(replica *state.State) {
	if !ec.enabled() {
		return
	}
	ec.pending = append(ec.pending, replica.Events()...)
	if err := ec.fold.Add(replica.Events()); err != nil {
		ec.s.failf("events: %v", err)
	}
}

// enabled is false with a planted bug, which is there to test another check.
func (ec *eventChecker) enabled() bool { return ec.s.opts.Bug == BugNone && ec.s.err == nil }

// afterRecord ends a record of the truth.
func (ec *eventChecker) afterRecord(replica *state.State, record uint64) {
	ec.log.Append(record, ec.pending)
	ec.pending = ec.pending[:0]
	// The whole state is compared only now and then: a change without an event stays visible, as a
	// difference or as a gap before the task's next event.
	if record%16 != 0 || !ec.enabled() {
		return
	}
	if err := ec.fold.Check(replica); err != nil {
		ec.s.failf("events: %v", err)
	}
}

// compare checks the events that a coordinator has got since the last call.
func (ec *eventChecker) compare(c *coord) {
	log := c.core.Options().Events
	for ec.enabled() && log.Newest().Compare(ec.read[log]) > 0 {
		after := ec.read[log]
		got, err := log.Read(eventlog.Query{After: &after}, nil)
		if err != nil { // it has restored a snapshot
			ec.read[log] = log.Oldest()
			continue
		}
		want, _ := ec.log.Read(eventlog.Query{After: &after, Until: &got.Next}, nil)
		if !slices.EqualFunc(got.Entries, want.Entries, sameEvent) {
			ec.s.failf("%v has the events %+v after %v, committed are %+v", c, got.Entries, after, want.Entries)
		}
		ec.read[log] = got.Next
	}
}

func sameEvent(a, b eventlog.Entry) bool {
	exitA, _ := a.ExitCode()
	exitB, _ := b.ExitCode()
	return a.Position() == b.Position() && a.Job == b.Job && a.Tasks == b.Tasks && a.From() == b.From() && a.To() == b.To() && a.Time == b.Time &&
		a.Reason == b.Reason && a.Worker == b.Worker && a.Attempt == b.Attempt && exitA == exitB && proto.Equal(a.Counts(), b.Counts())
}
