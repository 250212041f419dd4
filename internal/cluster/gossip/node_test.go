// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"errors"
	"flag"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestJoinHintLeave(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.close()
		c.start(5)
		c.until(30*time.Second, "five members", c.everyone(5))

		// A leader: every member finds its address by the hint.
		lead := c.nodes["m3"]
		meta := Meta{Role: Coordinator, Name: "m3", GRPC: "10.0.0.4:7480", Pool: "gpu", Zone: "a", Spot: true, Devices: 8, Version: "v2"}
		if err := lead.Update(meta); err != nil {
			t.Fatal(err)
		}
		hint := Hint{Leads: true, Term: 7, Load: 250, Devices: "H100 2/8 free"}
		if err := lead.Hint(hint); err != nil {
			t.Fatal(err)
		}
		found := func(n *Node) bool {
			m, ok := n.Leader()
			meta.Format = metaVersion
			return ok && m.ID == "m3" && m.Meta == meta && m.Hint == hint
		}
		c.until(10*time.Second, "the leader is known", c.all(found))
		// One that joins later finds it with its first exchange.
		c.open(c.config("late", "m1"))
		select {
		case <-c.nodes["late"].Joined():
		case <-time.After(10 * time.Second):
			t.Fatal("not joined")
		}
		synctest.Wait()
		if !found(c.nodes["late"]) {
			t.Error("who joined does not know the leader")
		}
		// A new leader in a later term, while the old one still says that it leads.
		if err := c.nodes["m1"].Update(Meta{Role: Coordinator}); err != nil {
			t.Fatal(err)
		}
		if err := c.nodes["m1"].Hint(Hint{Leads: true, Term: 8}); err != nil {
			t.Fatal(err)
		}
		c.until(10*time.Second, "the new leader is known", c.all(func(n *Node) bool {
			m, _ := n.Leader()
			return m.ID == "m1"
		}))

		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		left := c.nodes["m2"]
		if err := left.Leave(ctx); err != nil {
			t.Fatal(err)
		}
		if err := left.Hint(Hint{Load: 1}); !errors.Is(err, ErrClosed) {
			t.Errorf("hint after leaving: %v", err)
		}
		c.kill("m2")
		c.until(10*time.Second, "left", c.all(func(n *Node) bool { return member(n, "m2").State == Left }))
		synctest.Wait() // the table comes before its events
		if kinds := c.log["m0"].of("m2"); !slices.Equal(kinds, []EventKind{Joined, Parted}) {
			t.Errorf("events of who left: %v", kinds)
		}
		if kinds := c.log["m0"].of("m3"); !slices.Equal(kinds, []EventKind{Joined, Updated}) {
			t.Errorf("events of the leader: %v", kinds)
		}
		if kinds := c.log["m0"].of("m0"); len(kinds) != 0 {
			t.Errorf("events about itself: %v", kinds)
		}
	})
}

// Gossip chooses its receivers at random, and now and then misses one for a while. So the median counts.
func TestLeaderIsSoonKnown(t *testing.T) {
	t.Parallel()
	var times []time.Duration
	for range 7 {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 1)
			defer c.close()
			c.start(5)
			c.until(30*time.Second, "five members", c.everyone(5))
			if err := errors.Join(c.nodes["m3"].Update(Meta{Role: Coordinator}), c.nodes["m3"].Hint(Hint{Leads: true, Term: 7})); err != nil {
				t.Fatal(err)
			}
			times = append(times, c.until(time.Minute, "the leader is known", c.all(func(n *Node) bool {
				_, isKnown := n.Leader()
				return isKnown
			})))
		})
	}
	slices.Sort(times)
	if times[len(times)/2] > 2*time.Second {
		t.Errorf("changes of leadership were known after %v", times)
	}
}

func TestDeathIsSuspectedFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		defer c.close()
		c.start(7)
		c.until(30*time.Second, "seven members", c.everyone(7))
		c.kill("m6")
		began := time.Now()
		took := c.until(10*time.Second, "somebody suspects", func() bool { return has(c.log["m0"].of("m6"), Suspected) })
		if took > 6*time.Second {
			t.Errorf("suspected after %s", took)
		}
		c.until(60*time.Second, "dead everywhere", c.all(func(n *Node) bool { return member(n, "m6").State == Dead }))
		t.Logf("suspected after %s, dead everywhere after %s", took, time.Since(began))
		synctest.Wait() // the table comes before its events
		if kinds := c.log["m0"].of("m6"); !slices.Equal(kinds, []EventKind{Joined, Suspected, Died}) {
			t.Errorf("events: %v", kinds)
		}
	})
}

// TestSuspectRefutes holds a member up for a moment: it is suspected, says that
// it lives, and nobody thinks it dead.
func TestSuspectRefutes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		defer c.close()
		c.start(5)
		c.until(30*time.Second, "five members", c.everyone(5))
		c.net.Cut(c.addrs("m4")...)
		c.until(10*time.Second, "suspected", func() bool { return has(c.log["m0"].of("m4"), Suspected) })
		c.net.Heal()
		c.until(20*time.Second, "refuted everywhere", c.everyone(5))
		synctest.Wait() // the table comes before its events
		for id, log := range c.log {
			if kinds := log.of("m4"); has(kinds, Died) {
				t.Errorf("%s: events %v", id, kinds)
			}
		}
		if kinds := c.log["m0"].of("m4"); !has(kinds, Refuted) {
			t.Errorf("events %v: not refuted", kinds)
		}
	})
}

//test:system
//test:norace
func TestLossIsNoDeath(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4)
		defer c.close()
		c.net.SetLoss(0.1)
		c.net.SetDelay(time.Millisecond, 40*time.Millisecond)
		c.start(20)
		c.until(60*time.Second, "twenty members", c.everyone(20))
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		for id, log := range c.log {
			for other := range c.nodes {
				if kinds := log.of(other); has(kinds, Died) || has(kinds, Parted) {
					t.Errorf("%s of %s: %v", id, other, kinds)
				}
			}
		}
		if sent, lost := c.net.Packets(); lost < sent/20 {
			t.Errorf("%d of %d packets were lost: the network was too good", lost, sent)
		}
	})
}

// TestPartitionHeals parts a cluster for longer than memberlist knows of its
// dead.
func TestPartitionHeals(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5)
		defer c.close()
		c.start(10)
		c.until(30*time.Second, "ten members", c.everyone(10))
		// The seed of all is on one side.
		c.net.Cut(c.addrs("m6", "m7", "m8", "m9")...)
		c.until(2*time.Minute, "both sides miss the other", func() bool {
			return count(c.nodes["m0"], Alive) == 6 && count(c.nodes["m9"], Alive) == 4
		})
		time.Sleep(5 * time.Minute)
		c.net.Heal()
		took := c.until(3*time.Minute, "healed", c.everyone(10))
		t.Logf("healed after %s", took)
	})
}

// TestMassRestart restarts everybody at once, some at other addresses, so that
// what is known of the predecessors goes around while they come back.
//
//test:system
//test:norace
func TestMassRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 6)
		defer c.close()
		n := manyMembers(30)
		c.start(n)
		c.until(time.Minute, "all members", c.everyone(n))
		time.Sleep(time.Minute)
		keep := c.nodes["m1"]
		delete(c.nodes, "m1")
		var first []string
		for i := range n {
			if i != 1 {
				first = append(first, c.ids(i))
			}
		}
		for i, id := range first {
			old := c.nodes[id]
			if err := old.Close(); err != nil {
				t.Fatal(err)
			}
			cfg := c.config(id)
			cfg.Seeds = []string{keep.Addr().String()}
			// Every second one comes back where it was.
			if i%2 == 0 {
				cfg.Transport = c.net.TransportAt(old.Addr())
			}
			c.open(cfg)
		}
		c.nodes["m1"] = keep
		// Not their predecessors, whom nobody has missed yet.
		took := c.until(2*time.Minute, "all are back", c.all(func(node *Node) bool {
			return len(node.table.filter(func(m *Member) bool {
				return m.State == Alive && m.Epoch == c.nodes[m.ID].cfg.Epoch && !m.Rival.IsValid()
			})) == n
		}))
		t.Logf("all back, and their predecessors dead, after %s", took)
		// No late word about a predecessor may count.
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		for id, node := range c.nodes {
			if got := count(node, Alive); got != n {
				t.Errorf("%s sees %d members alive of %d", id, got, n)
			}
			for _, m := range node.Members() {
				if m.Epoch != c.nodes[m.ID].cfg.Epoch || m.Rival.IsValid() {
					t.Errorf("%s: %s has epoch %d, rival %s", id, m.ID, m.Epoch, m.Rival)
				}
			}
		}
		for _, id := range first {
			if kinds := c.log["m1"].of(id); has(kinds, Died) {
				t.Errorf("%s restarted and was called dead: %v", id, kinds)
			}
		}
	})
}

// TestSameEpoch restarts a node that does not count its starts.
func TestSameEpoch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 7)
		defer c.close()
		c.start(4)
		cfg := c.config("fixed", "m0")
		cfg.Epoch = 5
		c.open(cfg)
		c.until(30*time.Second, "five members", c.everyone(5))
		for i := range 20 {
			if err := c.nodes["fixed"].Hint(Hint{Leads: i%2 == 0, Load: uint32(i + 1)}); err != nil {
				t.Fatal(err)
			}
		}
		c.until(10*time.Second, "hinted", func() bool { return member(c.nodes["m1"], "fixed").Hint.Load == 20 })
		at := c.nodes["fixed"].Addr()
		c.kill("fixed")
		c.until(time.Minute, "dead", c.all(func(n *Node) bool { return member(n, "fixed").State == Dead }))
		cfg = c.config("fixed", "m0")
		cfg.Epoch, cfg.Transport = 5, c.net.TransportAt(at)
		if err := c.open(cfg).Hint(Hint{Load: 99}); err != nil {
			t.Fatal(err)
		}
		c.until(time.Minute, "back with its new hint", c.all(func(n *Node) bool {
			m := member(n, "fixed")
			return m.State == Alive && m.Hint.Load == 99
		}))
	})
}

// 150 members take some fifteen seconds of a processor:
//
//	go test ./internal/cluster/gossip -run TestRotation -v -rotated 150
var rotated = flag.Int("rotated", 50, "members of TestRotation")

// TestRotation changes the key of many members one after the other, as a rollout
// does, each step when nobody lacks what it takes for granted, without a member
// being missed.
func TestRotation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 8)
		defer c.close()
		n := manyMembers(*rotated)
		c.start(n)
		c.until(time.Minute, "all members", c.everyone(n))
		old, next := c.keys[0], NewKey()
		step := func(what string, f func(*Keyring) error) {
			for _, node := range c.nodes {
				if err := f(node.cfg.Keyring); err != nil {
					t.Fatalf("%s: %v", what, err)
				}
				time.Sleep(10 * time.Millisecond)
			}
		}
		if got := len(c.nodes["m0"].Lacking(next)); got != n {
			t.Errorf("%d members lack a key that nobody has", got)
		}
		step("install", func(k *Keyring) error { return k.Install(next) })
		c.until(time.Minute, "everybody has the key", c.all(func(n *Node) bool { return len(n.Lacking(next)) == 0 }))
		if got := len(c.nodes["m0"].NotUsing(next)); got != n {
			t.Errorf("%d members do not use a key that nobody uses", got)
		}
		step("use", func(k *Keyring) error { return k.Use(next) })
		c.until(time.Minute, "everybody uses the key", c.all(func(n *Node) bool { return len(n.NotUsing(next)) == 0 }))
		step("remove", func(k *Keyring) error { return k.Remove(old) })
		time.Sleep(30 * time.Second)
		synctest.Wait()
		for id, log := range c.log {
			for other := range c.nodes {
				if kinds := log.of(other); has(kinds, Died) || has(kinds, Suspected) {
					t.Errorf("%s of %s: %v", id, other, kinds)
				}
			}
		}
		if got := len(c.nodes["m0"].Lacking(old)); got != n {
			t.Errorf("%d of %d members have dropped the old key", got, n)
		}
		// Who has the old key alone is out.
		late := c.open(c.config("late", "m0"))
		time.Sleep(20 * time.Second)
		synctest.Wait()
		if got := count(late, Alive); got != 1 {
			t.Errorf("a node with the old key sees %d members", got)
		}
		if member(c.nodes["m0"], "late").ID != "" {
			t.Error("a node with the old key is a member")
		}
	})
}

// What 500 members say to each other when they start is three million messages
// to decode, half a minute of a processor: by default there are fewer.
//
//	go test ./internal/cluster/gossip -run TestManyMembers -v -members 500
var members = flag.Int("members", 150, "members of TestManyMembers")

//test:system
func TestManyMembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 9)
		defer c.close()
		n := manyMembers(*members)
		c.net.SetLoss(0.01)
		c.net.SetDelay(time.Millisecond, 5*time.Millisecond)
		c.start(n)
		took := c.until(2*time.Minute, "all members", c.everyone(n))
		t.Logf("%d members knew each other after %s", n, took)

		if err := c.nodes["m7"].Update(Meta{Role: Coordinator, GRPC: "10.0.0.8:7480"}); err != nil {
			t.Fatal(err)
		}
		if err := c.nodes["m7"].Hint(Hint{Leads: true, Term: 1}); err != nil {
			t.Fatal(err)
		}
		took = c.until(10*time.Second, "the leader is known", c.all(func(n *Node) bool {
			m, ok := n.Leader()
			return ok && m.Meta.GRPC == "10.0.0.8:7480"
		}))
		t.Logf("the leader was known after %s", took)

		victim := c.ids(n / 2)
		c.kill(victim)
		took = c.until(20*time.Second, "suspected everywhere", c.all(func(n *Node) bool { return member(n, victim).State != Alive }))
		t.Logf("a death was suspected everywhere after %s", took)
		took += c.until(time.Minute, "dead everywhere", c.all(func(n *Node) bool { return member(n, victim).State == Dead }))
		t.Logf("and certain everywhere after %s", took)
	})
}

func TestOpenRefuses(t *testing.T) {
	t.Parallel()
	good := func() Config {
		ring, err := NewKeyring(NewKey())
		if err != nil {
			t.Fatal(err)
		}
		return Config{ID: "a", Label: "c", Keyring: ring, Meta: Meta{Role: Worker}}
	}
	tests := []struct {
		name string
		edit func(*Config)
		want string
	}{
		{"id", func(c *Config) { c.ID = "a#1" }, `member id "a#1"`},
		{"no label", func(c *Config) { c.Label = "" }, "label of 0 bytes"},
		{"long label", func(c *Config) { c.Label = strings.Repeat("x", 256) }, "label of 256 bytes"},
		{"no key", func(c *Config) { c.Keyring = nil }, "no keyring"},
		{"interval", func(c *Config) { c.Interval = time.Microsecond }, "interval 1µs"},
		{"advertised", func(c *Config) { c.Advertise = netip.MustParseAddrPort("0.0.0.0:7482") }, "advertised address 0.0.0.0:7482"},
		{"role", func(c *Config) { c.Meta.Role = "king" }, `role "king"`},
		{"meta", func(c *Config) { c.Meta.Version = strings.Repeat("v", 520) }, "version takes 520"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			cfg := good()
			tt.edit(&cfg)
			n, err := Open(context.Background(), cfg)
			if err == nil {
				n.Close()
				t.Fatal("opened")
			}
			if !strings.Contains(err.Error(), tt.want) {
				t.Errorf("error %q: want %q", err, tt.want)
			}
		})
	}
}
