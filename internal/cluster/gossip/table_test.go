// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

// bareNode is a node without memberlist: what the delegate does with messages.
func bareNode(ring *Keyring) *Node {
	n := &Node{
		cfg: Config{ID: "self", Epoch: 1, Keyring: ring, Interval: time.Second, Logger: discard()}, name: memberName("self", 1),
		log: newLogBridge(discard()), events: newEventQueue(nil), reprobing: make(map[string]bool),
		own: record{id: "self", epoch: 1},
	}
	n.table = newMemberTable(n.name, n.events)
	n.broadcasts = &memberlist.TransmitLimitedQueue{NumNodes: func() int { return 1 }, RetransmitMult: 4}
	return n
}

var (
	epoch0 = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	addrA  = netip.MustParseAddrPort("10.0.0.1:7482")
	addrB  = netip.MustParseAddrPort("10.0.0.2:7482")
)

// script drives a table and collects the events about x.
func TestTable(t *testing.T) {
	t.Parallel()
	type step func(tb *memberTable, now time.Time)
	up := func(epoch uint64) step {
		return func(tb *memberTable, now time.Time) { tb.markAlive("x", epoch, addrA, Meta{Role: Worker}, now) }
	}
	down := func(epoch uint64) step {
		return func(tb *memberTable, now time.Time) { tb.markGone(memberName("x", epoch), now) }
	}
	says := func(epoch, seq uint64, leaving bool) step {
		return func(tb *memberTable, now time.Time) {
			tb.applyRecord(record{id: "x", epoch: epoch, seq: seq, leaving: leaving, hint: []byte{hintVersion, 2, 1, byte(seq)}}, now)
		}
	}
	doubt := func(epoch, seq uint64) step {
		return func(tb *memberTable, now time.Time) {
			tb.applySuspicion(suspicion{id: "x", epoch: epoch, seq: seq, by: "y"}, now, time.Second)
		}
	}
	answers := func(epoch uint64) step {
		return func(tb *memberTable, now time.Time) { tb.markAnswered(memberName("x", epoch), now) }
	}
	expire := func(tb *memberTable, now time.Time) { tb.expire(now, 5*time.Second) }
	tests := []struct {
		name   string
		steps  []step // ten seconds apart
		events []EventKind
		state  State
		epoch  uint64
	}{
		{"dies", []step{up(1), down(1)}, []EventKind{Joined, Died}, Dead, 1},
		{"leaves", []step{up(1), says(1, 1, true), down(1)}, []EventKind{Joined, Hinted, Parted}, Left, 1},
		{"left, known late", []step{up(1), down(1), says(1, 1, true)}, []EventKind{Joined, Died, Parted}, Left, 1},
		{"says before it is known", []step{says(1, 4, false), up(1)}, []EventKind{Joined}, Alive, 1},
		{"old news", []step{up(1), says(1, 4, false), says(1, 3, true), down(1)}, []EventKind{Joined, Hinted, Died}, Dead, 1},
		{"restarts", []step{up(1), up(2), down(1)}, []EventKind{Joined, Joined}, Alive, 2},
		{"restarts after death", []step{up(1), down(1), up(2)}, []EventKind{Joined, Died, Joined}, Alive, 2},
		{"late news of a predecessor", []step{up(2), up(1), down(1)}, []EventKind{Joined}, Alive, 2},
		{"clock set back", []step{up(9), down(9), up(2)}, []EventKind{Joined, Died, Joined}, Alive, 2},
		{"suspected", []step{up(1), doubt(1, 0)}, []EventKind{Joined, Suspected}, Suspect, 1},
		{"refutes", []step{up(1), doubt(1, 0), says(1, 1, false)}, []EventKind{Joined, Suspected, Refuted, Hinted}, Alive, 1},
		{"refuted already", []step{up(1), says(1, 3, false), doubt(1, 2)}, []EventKind{Joined, Hinted}, Alive, 1},
		{"answers", []step{up(1), doubt(1, 0), answers(1)}, []EventKind{Joined, Suspected, Refuted}, Alive, 1},
		{"suspicion expires", []step{up(1), doubt(1, 0), expire}, []EventKind{Joined, Suspected, Refuted}, Alive, 1},
		{"suspect dies", []step{up(1), doubt(1, 0), down(1), doubt(1, 0)}, []EventKind{Joined, Suspected, Died}, Dead, 1},
		{"suspicion of the dead", []step{up(1), down(1), doubt(1, 0)}, []EventKind{Joined, Died}, Dead, 1},
		{"suspicion of nobody", []step{doubt(1, 0), down(1)}, nil, 0, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			ev := newEventQueue(func(Event) {})
			tb := newMemberTable("self#1", ev)
			now := epoch0
			for _, s := range tt.steps {
				s(tb, now)
				now = now.Add(10 * time.Second)
			}
			var kinds []EventKind
			for _, e := range ev.queue {
				kinds = append(kinds, e.Kind)
			}
			if !slices.Equal(kinds, tt.events) {
				t.Errorf("events %v, want %v", kinds, tt.events)
			}
			var got Member
			if m := tb.views["x"]; m != nil {
				got = *m
			}
			if got.State != tt.state || got.Epoch != tt.epoch {
				t.Errorf("%s in epoch %d, want %s in %d", got.State, got.Epoch, tt.state, tt.epoch)
			}
			present := int64(0)
			for _, p := range tb.byName {
				if p.state.present() {
					present++
				}
			}
			if tb.present.Load() != present {
				t.Errorf("%d counted, %d there", tb.present.Load(), present)
			}
		})
	}
}

func TestFreshAnswerOutweighsSuspicion(t *testing.T) {
	t.Parallel()
	tb := newMemberTable("self#1", newEventQueue(nil))
	tb.markAlive("x", 1, addrA, Meta{}, epoch0)
	tb.markAnswered("x#1", epoch0)
	if tb.applySuspicion(suspicion{id: "x", epoch: 1, by: "y"}, epoch0.Add(100*time.Millisecond), time.Second) {
		t.Error("who has just answered is suspected")
	}
	if !tb.applySuspicion(suspicion{id: "x", epoch: 1, by: "y"}, epoch0.Add(2*time.Second), time.Second) {
		t.Error("who answered long ago is not")
	}
}

func TestRivals(t *testing.T) {
	t.Parallel()
	tb := newMemberTable("self#1", newEventQueue(nil))
	tb.markAlive("x", 1, addrA, Meta{}, epoch0)
	tb.markAlive("x", 2, addrB, Meta{}, epoch0)
	if m := tb.members()[0]; m.Addr != addrB || m.Rival != addrA {
		t.Errorf("at %s with rival %s", m.Addr, m.Rival)
	}
	// The newer one dies: the older one was there all the time.
	tb.markGone("x#2", epoch0)
	if m := tb.members()[0]; m.Addr != addrA || m.Rival.IsValid() || m.State != Alive {
		t.Errorf("%s at %s with rival %s", m.State, m.Addr, m.Rival)
	}
}

func TestForgetsTheGone(t *testing.T) {
	t.Parallel()
	tb := newMemberTable("self#1", newEventQueue(nil))
	tb.markAlive("lives", 1, addrA, Meta{}, epoch0)
	for i := range maxGone + 100 {
		id := fmt.Sprintf("x%d", i)
		tb.markAlive(id, 1, addrA, Meta{}, epoch0)
		tb.markGone(memberName(id, 1), epoch0.Add(time.Duration(i)*time.Millisecond))
		tb.markAlive("crashes", uint64(i), addrA, Meta{}, epoch0)
		tb.markGone(memberName("crashes", uint64(i)), epoch0.Add(time.Duration(i)*time.Millisecond))
	}
	if m, got := tb.views["crashes"], len(tb.byID["crashes"]); got != maxGoneEach || m.Epoch != maxGone+99 || m.State != Dead {
		t.Errorf("%d processes of one member are kept, the last %+v", got, m)
	}
	tb.expire(epoch0.Add(time.Minute), time.Second)
	if got := len(tb.byName); got != maxGone+1 {
		t.Errorf("%d processes are kept", got)
	}
	tb.expire(epoch0.Add(keepGone+time.Hour), time.Second)
	if len(tb.byName) != 1 || len(tb.byID) != 1 || len(tb.views) != 1 {
		t.Errorf("kept: %d names, %d ids, %d views", len(tb.byName), len(tb.byID), len(tb.views))
	}
}

// TestEventsMerge says that a receiver that is stuck costs a bounded queue and
// gets the last event of everybody.
func TestEventsMerge(t *testing.T) {
	t.Parallel()
	ev := newEventQueue(func(Event) {})
	for i := range 3 * maxEvents {
		ev.add(Updated, Member{ID: "a", Epoch: uint64(i)})
		if i%1000 == 0 {
			ev.add(Died, Member{ID: "b", Epoch: uint64(i)})
		}
	}
	if got := len(ev.queue); got > maxEvents+2 {
		t.Errorf("%d events wait", got)
	}
	last := make(map[string]uint64)
	for _, e := range ev.queue {
		last[e.Member.ID] = e.Member.Epoch
	}
	if last["a"] != 3*maxEvents-1 || last["b"] != 3000 {
		t.Errorf("last events: %v", last)
	}
}
