// SPDX-License-Identifier: Apache-2.0

//test:system

package journal_test

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/volley-batch/volley/coordinator/journal"
)

// valve holds up the calls that pass it while it is shut.
type valve struct {
	mu     sync.Mutex
	opened chan struct{} // nil: open
}

// shut returns what opens the valve again. The end of the test does so too.
func (v *valve) shut(t *testing.T) (open func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	opened := make(chan struct{})
	v.opened = opened
	open = sync.OnceFunc(func() { close(opened) })
	t.Cleanup(open)
	return open
}

func (v *valve) pass() {
	v.mu.Lock()
	opened := v.opened
	v.mu.Unlock()
	if opened != nil {
		<-opened
	}
}

// riggedTrio is three nodes in memory. Only a stands for election by itself, so another
// one leads only if a transfer has worked.
type riggedTrio struct {
	*trio
	a, b, c *node
	// cut separates all nodes.
	cut atomic.Bool
	// What passes these: records for c but not its heartbeats, TimeoutNow, and the writes of a.
	recordsForC, timeoutNow, diskOfA valve
}

func newRiggedTrio(t *testing.T) *riggedTrio {
	t.Helper()
	r := &riggedTrio{trio: &trio{t: t}}
	var wires []*raft.InmemTransport
	for _, p := range peers {
		_, wire := raft.NewInmemTransport(raft.ServerAddress(p.Addr))
		for _, other := range wires {
			wire.Connect(other.LocalAddr(), other)
			other.Connect(wire.LocalAddr(), wire)
		}
		wires = append(wires, wire)
	}
	for i, p := range peers {
		cfg := journal.RaftConfig{Peers: peers, Transport: riggedTransport{wires[i], r}}
		if p.ID == "a" {
			cfg.Inject(func(string) error {
				r.diskOfA.pass()
				return nil
			})
		}
		r.nodes = append(r.nodes, newNode(t, p.ID).open(cfg))
	}
	r.a, r.b, r.c = r.nodes[0], r.nodes[1], r.nodes[2]
	r.put(1)
	r.agree()
	return r
}

type riggedTransport struct {
	*raft.InmemTransport
	trio *riggedTrio
}

func (riggedTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (w riggedTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if id == "c" && len(args.Entries) > 0 {
		w.trio.recordsForC.pass()
	}
	if w.trio.cut.Load() {
		return errCut
	}
	return w.InmemTransport.AppendEntries(id, to, args, resp)
}

func (w riggedTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if w.trio.cut.Load() || w.LocalAddr() != "a" {
		return errCut
	}
	return w.InmemTransport.RequestPreVote(id, to, args, resp)
}

func (w riggedTransport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	w.trio.timeoutNow.pass()
	if w.trio.cut.Load() {
		return errCut
	}
	return w.InmemTransport.TimeoutNow(id, to, args, resp)
}

// reelect has a lose the leadership and win the next term.
func (r *riggedTrio) reelect() {
	r.t.Helper()
	term := r.a.j.Stats().Term
	r.cut.Store(true)
	r.a.until("gives up", func() bool { return r.a.j.Stats().LeaderID == "" })
	r.cut.Store(false)
	r.a.until("wins again", func() bool {
		s := r.a.j.Stats()
		return s.LeaderID == "a" && s.Term > term
	})
}

// TestTransferToLaggard: a member that answers heartbeats and gets no records, as during raft's
// backoff after an absence, does not interrupt the leader, in this term or the next.
func TestTransferToLaggard(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRiggedTrio(t)
		open := r.recordsForC.shut(t)
		for range 2 { // the second of raft's own transfers would never end
			r.put(1)
			if err := r.a.j.TransferTo(t.Context(), "c"); !errors.Is(err, journal.ErrNotReady) {
				t.Errorf("transfer to a member that lags: %v", err)
			}
		}
		if n := r.a.stints(); n != 1 || !r.a.leads() {
			t.Errorf("a began to lead %d times; it leads: %t", n, r.a.leads())
		}
		r.reelect()
		open()
		r.put(1)
		if err := r.a.j.TransferTo(t.Context(), "c"); err != nil {
			t.Fatal(err)
		}
		r.c.until("leads", func() bool { return r.c.leading })
		r.put(1)
		r.agree()
	})
}

// TestTransferWithoutAnswer: the leader goes on while its successor does not answer, in this term
// and the next.
func TestTransferWithoutAnswer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRiggedTrio(t)
		r.timeoutNow.shut(t)
		defer r.cut.Store(true) // so that the call ends with the test
		if err := r.a.j.TransferLeadership(t.Context()); err == nil || !strings.Contains(err.Error(), "timeout") {
			t.Errorf("transfer without an answer: %v", err)
		}
		r.a.until("leads again", func() bool { return r.a.leading && r.a.stint == 2 })
		r.put(1)
		r.reelect()
		r.put(1)
		r.agree()
	})
}

// TestTransferChoosesSuccessor: the leadership goes to the member that has all records, and only
// when the leader has stored the last one. Any other would lose the election.
func TestTransferChoosesSuccessor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRiggedTrio(t)
		r.recordsForC.shut(t)
		open := r.diskOfA.shut(t)
		if err := r.a.j.Propose([]byte("last")); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		term := r.b.j.Stats().Term
		time.AfterFunc(beat/10, open)
		if err := r.a.j.TransferLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		r.b.until("leads", func() bool { return r.b.leading })
		r.b.mu.Lock()
		defer r.b.mu.Unlock()
		if all := r.b.all(); all != r.want+"last " || r.b.term != term+1 {
			t.Errorf("b leads with %q in term %d, after term %d", all, r.b.term, term)
		}
	})
}
