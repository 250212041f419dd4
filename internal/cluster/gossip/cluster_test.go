// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/cluster/gossip/gossiptest"
)

// cluster is members on a network in memory, inside a synctest bubble.
type cluster struct {
	t     *testing.T
	net   *gossiptest.Network
	keys  [][]byte
	nodes map[string]*Node
	log   map[string]*eventLog
	// What the members have in common; Transport and the rest are set per member.
	base Config
}

// eventLog collects the events of a member.
type eventLog struct {
	mu  sync.Mutex
	all []Event
}

func (l *eventLog) add(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, e)
}

// of returns the kinds of events about an id, hints left out.
func (l *eventLog) of(id string) []EventKind {
	l.mu.Lock()
	defer l.mu.Unlock()
	var kinds []EventKind
	for _, e := range l.all {
		if e.Member.ID == id && e.Kind != Hinted {
			kinds = append(kinds, e.Kind)
		}
	}
	return kinds
}

func newCluster(t *testing.T, seed uint64) *cluster {
	return &cluster{
		t: t, net: gossiptest.New(seed), keys: [][]byte{NewKey()},
		nodes: make(map[string]*Node), log: make(map[string]*eventLog),
		base: Config{Label: "cluster-1", Logger: discard()},
	}
}

// config is that of a new member; seeds are ids.
func (c *cluster) config(id string, seeds ...string) Config {
	c.t.Helper()
	ring, err := NewKeyring(c.keys...)
	if err != nil {
		c.t.Fatal(err)
	}
	cfg := c.base
	cfg.ID, cfg.Keyring = id, ring
	cfg.Meta = Meta{Role: Worker, Name: id, Version: "v1.2.3"}
	cfg.Seeds = nil
	for _, s := range seeds {
		cfg.Seeds = append(cfg.Seeds, c.nodes[s].Addr().String())
	}
	return cfg
}

func (c *cluster) open(cfg Config) *Node {
	c.t.Helper()
	if cfg.Transport == nil {
		cfg.Transport = c.net.Transport()
	}
	log := &eventLog{}
	cfg.Events = log.add
	n, err := Open(context.Background(), cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	c.nodes[cfg.ID], c.log[cfg.ID] = n, log
	return n
}

// start opens m0 … mN-1, all of which know m0.
func (c *cluster) start(n int) {
	c.t.Helper()
	for i := range n {
		if i == 0 {
			c.open(c.config("m0"))
			continue
		}
		c.open(c.config(fmt.Sprintf("m%d", i), "m0"))
	}
}

// close ends all members. In a bubble nothing may be left: memberlist's probes
// end with their interval, eight times the usual one where many failed.
func (c *cluster) close() {
	for _, n := range c.nodes {
		if err := n.Close(); err != nil {
			c.t.Error(err)
		}
	}
	time.Sleep(time.Minute)
}

func (c *cluster) addrs(ids ...string) []netip.Addr {
	var all []netip.Addr
	for _, id := range ids {
		all = append(all, c.nodes[id].Addr().Addr())
	}
	return all
}

// count returns how many members of a state a node sees.
func count(n *Node, s State) int {
	return len(n.table.filter(func(m *Member) bool { return m.State == s }))
}

func member(n *Node, id string) Member {
	for _, m := range n.table.filter(func(m *Member) bool { return m.ID == id }) {
		return *m
	}
	return Member{}
}

// until lets virtual time pass until cond holds, and returns how much did.
func (c *cluster) until(limit time.Duration, what string, cond func() bool) time.Duration {
	c.t.Helper()
	began := time.Now()
	for !cond() {
		if time.Since(began) > limit {
			views := make(map[string]int)
			for _, n := range c.nodes {
				views[fmt.Sprintf("%d alive, %d suspect, %d dead, %d left", count(n, Alive), count(n, Suspect), count(n, Dead), count(n, Left))]++
			}
			c.t.Fatalf("%s: not within %s; what members see: %v", what, limit, views)
		}
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
	}
	return time.Since(began)
}

// everyone says whether all members see n members alive.
func (c *cluster) everyone(n int) func() bool {
	return func() bool {
		for _, node := range c.nodes {
			if count(node, Alive) != n {
				return false
			}
		}
		return true
	}
}

func (c *cluster) kill(id string) {
	c.t.Helper()
	if err := c.nodes[id].Close(); err != nil {
		c.t.Error(err)
	}
	delete(c.nodes, id)
}

// all says whether cond holds at every member.
func (c *cluster) all(cond func(*Node) bool) func() bool {
	return func() bool {
		for _, n := range c.nodes {
			if !cond(n) {
				return false
			}
		}
		return true
	}
}

func has(kinds []EventKind, k EventKind) bool { return slices.Contains(kinds, k) }

func (c *cluster) ids(i int) string { return fmt.Sprintf("m%d", i) }
