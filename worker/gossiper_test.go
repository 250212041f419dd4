// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/cluster/gossip"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// gossipMember is a coordinator that gossips.
func gossipMember(t *testing.T, key []byte) *gossip.Node {
	t.Helper()
	ring, err := gossip.NewKeyring(key)
	if err != nil {
		t.Fatal(err)
	}
	n, err := gossip.Open(context.Background(), gossip.Config{
		ID: "c1", Label: "lab", Keyring: ring, Bind: netip.MustParseAddrPort("127.0.0.1:0"), Interval: 100 * time.Millisecond,
		Meta: gossip.Meta{Role: gossip.Coordinator, Name: "c1", GRPC: "10.0.0.1:7480"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	return n
}

// eventually waits for what another goroutine brings about.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for limit := time.After(patience); !ok(); {
		select {
		case <-tick.C:
		case <-limit:
			t.Fatalf("not within %v: %s", patience, what)
		}
	}
}

// TestGossip: a worker that has no key opens no port. The coordinator tells it
// keys and whom to ask; then it is a member, says what it does, and knows where
// coordinators are. The next process opens at once.
func TestGossip(t *testing.T) {
	t.Parallel()
	key := gossip.NewKey()
	node := gossipMember(t, key)
	c, g := newCoordinator(t), newGate(t)
	conf := Config{
		DataDir: t.TempDir(), Executor: g, Capacity: &volleyv1.Resources{CpuMilli: 4000, MemoryBytes: 1 << 30, Gpu: 2}, Name: "w1", Version: "v9",
		Labels: []*volleyv1.Label{{Key: "zone", Value: "a"}, {Key: "spot", Value: "true"}},
		Gossip: &Gossip{Cluster: "lab", Bind: netip.MustParseAddrPort("127.0.0.1:0"), Pool: "a100"},
	}
	r := c.start(conf)
	a := r.agent
	s := c.next()
	if s.hello.GetGossipAddr() != "" || a.gossip.Addr() != "" {
		t.Errorf("it gossips at %s without a key", a.gossip.Addr())
	}
	s.send(&volleyv1.ConnectResponse{
		Welcome: &volleyv1.Welcome{LeaseTtlMs: 600_000},
		Gossip:  &volleyv1.GossipSettings{Revision: 1, Keys: [][]byte{key}, Members: []string{node.Addr().String()}},
	})
	seen := func() (m gossip.Member) {
		for _, m := range node.Members() {
			if m.ID == a.NodeID() {
				return m
			}
		}
		return m
	}
	eventually(t, "the worker is a member", func() bool { return seen().State == gossip.Alive && seen().Hint.Slots == 4 })
	want := gossip.Meta{Format: 1, Role: gossip.Worker, Name: "w1", Pool: "a100", Zone: "a", Spot: true, Devices: 2, Version: "v9"}
	if got := seen().Meta; got != want {
		t.Errorf("it says %+v, want %+v", got, want)
	}
	eventually(t, "it knows the coordinator", func() bool { return slices.Equal(a.Coordinators(), []string{"10.0.0.1:7480"}) })
	// A rotation, as the coordinator takes its steps.
	next := gossip.NewKey()
	s.send(&volleyv1.ConnectResponse{Gossip: &volleyv1.GossipSettings{Revision: 2, Keys: [][]byte{key, next}}})
	eventually(t, "it says that it has the new key", func() bool { return !slices.Contains(node.Lacking(next), a.NodeID()) })
	s.send(&volleyv1.ConnectResponse{Gossip: &volleyv1.GossipSettings{Revision: 1, Keys: [][]byte{[]byte("short")}}})
	id := a.NodeID()
	c.relax()
	r.cancel()
	if err := r.wait(); err != nil {
		t.Error(err)
	}
	eventually(t, "it has left", func() bool {
		return slices.ContainsFunc(node.Members(), func(m gossip.Member) bool { return m.ID == id && m.State == gossip.Left })
	})
	again := c.start(conf).agent
	if s := c.next(); s.hello.GetGossipAddr() == "" || s.hello.GetGossipAddr() != again.gossip.Addr() || len(again.gossip.Keys()) != 2 {
		t.Errorf("the next process gossips at %q with %d keys", s.hello.GetGossipAddr(), len(again.gossip.Keys()))
	}
}

// TestDoubts: when gossip says that another coordinator leads, the one of the
// session is asked, and given up only if it does not answer.
func TestDoubts(t *testing.T) {
	t.Parallel()
	key := gossip.NewKey()
	node := gossipMember(t, key)
	c := newCoordinator(t)
	a := c.start(Config{
		Executor: newGate(t), Capacity: cpus(1), Name: "w1",
		Gossip: &Gossip{Cluster: "lab", Bind: netip.MustParseAddrPort("127.0.0.1:0"), Seeds: []string{node.Addr().String()}},
	}).agent
	s := c.next()
	s.send(&volleyv1.ConnectResponse{
		Welcome: &volleyv1.Welcome{LeaseTtlMs: 600_000}, Gossip: &volleyv1.GossipSettings{Revision: 1, Keys: [][]byte{key}},
	})
	eventually(t, "the worker is a member", func() bool { return len(a.Coordinators()) == 1 })
	beat := func(m *volleyv1.ConnectRequest) bool { return m.GetHeartbeat() }
	lead := func(term uint64) {
		t.Helper()
		if err := node.Hint(gossip.Hint{Leads: true, Term: term}); err != nil {
			t.Fatal(err)
		}
		s.await("the question", beat)
	}
	before := time.Now()
	lead(1)
	s.send(&volleyv1.ConnectResponse{Heartbeat: true})
	asked := time.Now()
	// Else the answer itself may have come too late.
	prompt := asked.Sub(before) < checkTimeout/10
	// Not answered: the session ends, and another one begins.
	for term := uint64(2); ; term++ {
		select {
		case <-s.gone:
			if waited := time.Since(asked); waited < checkTimeout && prompt || time.Since(before) < checkTimeout {
				t.Errorf("given up after %v", waited)
			}
			c.next()
			return
		case <-time.After(time.Second):
			if time.Since(asked) > patience {
				t.Fatal("a coordinator that does not answer is not given up")
			}
			if err := node.Hint(gossip.Hint{Leads: true, Term: term}); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestLoadOfTheMachine(t *testing.T) {
	t.Parallel()
	for line, want := range map[string][2]uint64{
		"cpu  100 1 50 800 20 3 2 4 7 0": {160, 980},
		"cpu 1 2 3 4":                    {6, 10},
		"cpu0 1 2 3 4":                   {},
		"cpu 1 2 x 4":                    {},
		"cpu 1 2":                        {},
		"":                               {},
	} {
		if busy, all := parseStat(line); busy != want[0] || all != want[1] {
			t.Errorf("%q: %d of %d, want %v", line, busy, all, want)
		}
	}
	for text, want := range map[string]uint64{
		"MemTotal: 9 kB\nMemAvailable:   12 kB\n":                       12 << 10,
		"MemAvailable: x kB\n":                                          0,
		"MemTotal: 9 kB\n":                                              0,
		"MemAvailable: 99999999999999999999 kB\n":                       0,
		strings.Repeat("MemFree: 1 kB\n", 100) + "MemAvailable: 2 kB\n": 2 << 10,
	} {
		if got := parseMemAvailable(text); got != want {
			t.Errorf("%q: %d, want %d", text, got, want)
		}
	}
}
