// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// TestHintPace says that a node that has a new hint all the time sends few of
// them, and the last one.
func TestHintPace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 11)
		defer c.close()
		c.start(5)
		c.until(30*time.Second, "five members", c.everyone(5))
		time.Sleep(10 * time.Second)
		before := c.nodes["m1"].own.seq
		for i := range 10_000 {
			if err := c.nodes["m1"].Hint(Hint{Load: uint32(i + 1)}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		// News that go around miss one or the other, until members compare what they know.
		c.until(time.Minute, "the last hint is known", c.all(func(n *Node) bool { return member(n, "m1").Hint.Load == 10_000 }))
		if sent := c.nodes["m1"].own.seq - before; sent < 5 || sent > 15 {
			t.Errorf("%d hints were sent in ten seconds", sent)
		}
		hinted := 0
		for _, e := range c.log["m0"].all {
			if e.Member.ID == "m1" && e.Kind == Hinted {
				hinted++
			}
		}
		if hinted < 5 || hinted > 15 {
			t.Errorf("%d events about them", hinted)
		}
		// The same again is no news.
		before = c.nodes["m1"].own.seq
		for range 100 {
			if err := c.nodes["m1"].Hint(Hint{Load: 10_000}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if sent := c.nodes["m1"].own.seq - before; sent != 0 {
			t.Errorf("%d hints were sent without news", sent)
		}
	})
}

func TestCoordinators(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 12)
		defer c.close()
		for _, id := range []string{"a", "b", "c", "w"} {
			cfg := c.config(id)
			if id != "a" {
				cfg = c.config(id, "a")
			}
			if id != "w" {
				cfg.Meta.Role = Coordinator
			}
			c.open(cfg)
		}
		c.until(30*time.Second, "four members", c.everyone(4))
		order := func() []string {
			var ids []string
			for _, m := range c.nodes["w"].Coordinators() {
				ids = append(ids, m.ID)
			}
			return ids
		}
		if diff := cmp.Diff([]string{"a", "b", "c"}, order()); diff != "" {
			t.Errorf("without a leader: %s", diff)
		}
		if err := c.nodes["c"].Hint(Hint{Leads: true, Term: 1}); err != nil {
			t.Fatal(err)
		}
		// A worker that says that it leads is not believed.
		if err := c.nodes["w"].Hint(Hint{Leads: true, Term: 9}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if diff := cmp.Diff([]string{"c", "a", "b"}, order()); diff != "" {
			t.Errorf("with a leader: %s", diff)
		}
		c.kill("c")
		c.until(time.Minute, "the leader is dead", c.all(func(n *Node) bool { return member(n, "c").State == Dead }))
		if diff := cmp.Diff([]string{"a", "b", "c"}, order()); diff != "" {
			t.Errorf("after its death: %s", diff)
		}
		if m, ok := c.nodes["w"].Leader(); ok {
			t.Errorf("%s leads", m.ID)
		}
	})
}

// TestLaterVersion shows a member whose meta and hint are of a later program.
func TestLaterVersion(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 13)
		defer c.close()
		c.start(3)
		c.until(30*time.Second, "three members", c.everyone(3))
		later := c.nodes["m2"]
		meta := []byte{9, 0xff, 0xff}
		later.meta.Store(&meta)
		later.opMu.Lock()
		_ = later.memberlist.UpdateNode(time.Nanosecond)
		later.opMu.Unlock()
		later.mu.Lock()
		later.own.seq++
		later.own.hint = []byte{9, 1, 2, 3}
		rec := later.own
		later.mu.Unlock()
		later.broadcasts.QueueBroadcast(&broadcast{name: "r/" + later.name, msg: rec.append([]byte{wireVersion, kindRecord})})
		later.broadcasts.QueueBroadcast(&broadcast{name: "later", msg: []byte{9, 9, 9, 9}})
		seen := func(n *Node) bool {
			m := member(n, "m2")
			return n == later || m.State == Alive && m.Meta == Meta{Format: 9} && m.Hint == Hint{}
		}
		c.until(10*time.Second, "it is shown", c.all(seen))
		// And passed on as it is to who joins.
		c.open(c.config("late", "m0"))
		c.until(10*time.Second, "it is passed on", func() bool {
			p, _ := c.nodes["late"].table.lookup(later.name)
			return string(p.rec.hint) == "\x09\x01\x02\x03" && seen(c.nodes["late"])
		})
	})
}

// TestMarks: others hear at once which files a worker begins to get, also those that gossip
// would tell later.
func TestMarks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 14)
		defer c.close()
		c.start(20)
		c.until(30*time.Second, "twenty members", c.everyone(20))
		time.Sleep(10 * time.Second)
		know := func(marks string) (n int) {
			for _, o := range c.nodes {
				if member(o, "m1").Hint.Marks == marks {
					n++
				}
			}
			return n
		}
		h := Hint{Load: 5, Marks: "abcd"}
		if err := c.nodes["m1"].Hint(h); err != nil {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond) // gossip has not gone around even once
		synctest.Wait()
		if n := know("abcd"); n < 18 {
			t.Errorf("%d of 20 know it at once", n)
		}
		// Who begins with something new all the time tells it as often as others do.
		before := c.nodes["m1"].own.seq
		for i := range 1000 {
			h.Marks = string([]byte{1, 2, byte(i >> 8), byte(i)})
			if err := c.nodes["m1"].Hint(h); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Millisecond)
		}
		c.until(5*time.Second, "the last are known", func() bool { return know(h.Marks) == 20 })
		if sent := c.nodes["m1"].own.seq - before; sent > 25 {
			t.Errorf("%d hints were sent in ten seconds", sent)
		}
	})
}
