// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// truth is the log that a majority of the disks holds, and the state that
// results from it alone.
type truth struct {
	s       *sim
	recs    []rec // recs[i] has the index i+1
	replica *state.State
	effects map[uint64][]state.Effect
	// lastLease is the newest that was granted.
	lastLease uint64
	events    *eventChecker
	copies    copyChecker
}

func newTruth(s *sim) *truth {
	return &truth{s: s, replica: state.New(), effects: map[uint64][]state.Effect{}, events: newEventChecker(s)}
}

func (t *truth) last() uint64 { return uint64(len(t.recs)) }

// noteCommitted checks and applies a record that a coordinator has committed.
func (t *truth) noteCommitted(c *coord, i uint64, r rec) {
	s := t.s
	if i <= t.last() {
		if o := t.recs[i-1]; o.term != r.term || !bytes.Equal(o.data, r.data) {
			s.failf("record %d of %v is not what was committed (terms %d and %d)", i, c, r.term, o.term)
		}
		return
	}
	if i != t.last()+1 || c.node.role != leader {
		s.failf("%v delivers record %d, committed are %d", c, i, t.last())
		return
	}
	durable := 0
	for _, o := range s.coords {
		d := &o.node.disk
		// An acknowledgement may reach the leader after that disk was lost. It
		// still counts: the node has no vote until it is admitted again with the
		// others' log.
		if c.node.config.votes(o.id) && (d.holds(i, r.term) || d.joining && o.node.lost.holds(i, r.term)) {
			durable++
		}
	}
	if durable < c.node.majority() {
		s.failf("%v delivers record %d, which is on %d disks", c, i, durable)
		return
	}
	t.recs = append(t.recs, r)
	if r.data == nil {
		return
	}
	var b journalv1.Batch
	if err := proto.Unmarshal(r.data, &b); err != nil {
		s.failf("the journal holds garbage: %v", err)
		return
	}
	plant(s.opts.Bug, t.replica)
	s.oracle.current = map[uint32]bool{}
	var all []state.Effect
	for _, e := range b.GetEntries() {
		s.oracle.beforeApply(e)
		use, inPool := s.sharing.useUnderQuotas(e), s.pools.useBy(e)
		_, effects, err := t.replica.Apply(e)
		if err != nil {
			s.failf("a replay refuses an entry that the leader took: %v: %v", e, err)
			return
		}
		s.sharing.checkQuotas(e, use)
		s.pools.checkGrant(e, inPool)
		t.events.afterApply(t.replica)
		if err := t.copies.afterApply(t.replica, e); err != nil {
			s.failf("%v", err)
		}
		s.oracle.checkpoints.afterApply(t.replica, e, effects)
		for _, e := range effects {
			if g, ok := e.(state.GrantEffect); ok {
				t.lastLease = max(t.lastLease, g.Grant.GetLeaseId())
			}
		}
		all = append(all, effects...)
	}
	t.effects[i] = all
	s.oracle.checkJobs()
	if err := t.replica.CheckInvariants(); err != nil {
		s.failf("invariant: %v", err)
	}
	t.events.afterRecord(t.replica, i)
}
