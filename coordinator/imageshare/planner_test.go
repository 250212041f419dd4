// SPDX-License-Identifier: Apache-2.0

package imageshare

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// cluster is nodes that follow their orders for one image.
type cluster struct {
	t       *testing.T
	planner *Planner
	now     time.Time
	network func(worker uint32) string
	// active has the running transfers: their source, or 0 for a pull.
	active map[uint32]uint32
	// pulls counts the orders to pull.
	pulls int
}

// newCluster has nodes 1 to n connect, and then want the image.
func newCluster(t *testing.T, n uint32, network func(uint32) string) *cluster {
	c := &cluster{t: t, planner: New(), now: time.Unix(1000, 0), network: network, active: map[uint32]uint32{}}
	for w := uint32(1); w <= n; w++ {
		c.follow(c.planner.Report(c.node(w), &volleyv1.NodeImages{}, c.now))
		c.report(w, waiting, 0)
	}
	return c
}

func (c *cluster) node(w uint32) Node {
	n := Node{Worker: w, Hello: &volleyv1.Hello{Name: fmt.Sprint(w), PeerAddr: "addr"}}
	if c.network != nil {
		n.Network = c.network(w)
	}
	return n
}

func (c *cluster) report(w uint32, state volleyv1.NodeImageState, done int64) {
	if state != pulling && state != copying {
		delete(c.active, w)
	}
	img := &volleyv1.NodeImage{Id: "id", State: state, DoneBytes: done, WantedAt: int64(w)}
	c.follow(c.planner.Report(c.node(w), &volleyv1.NodeImages{Images: []*volleyv1.NodeImage{img}}, c.now))
}

func (c *cluster) follow(orders []Order) {
	for _, o := range orders {
		if _, busy := c.active[o.Worker]; busy {
			c.t.Fatalf("node %d has two orders", o.Worker)
		}
		from, _ := strconv.Atoi(o.Source.GetWorker())
		c.report(o.Worker, waiting, 0) // a report that crosses the order
		if c.active[o.Worker] = uint32(from); from == 0 {
			c.pulls++
			c.report(o.Worker, pulling, 0)
		} else {
			c.report(o.Worker, copying, 0)
		}
	}
}

func (c *cluster) leave(w uint32) {
	delete(c.active, w)
	c.follow(c.planner.Leave(w, c.now))
}

func (c *cluster) pass(d time.Duration) {
	c.now = c.now.Add(d)
	c.follow(c.planner.Tick(c.now))
}

// run ends all running transfers, every half minute, until none is left. It returns the rounds.
func (c *cluster) run(afterPull, afterCopy volleyv1.NodeImageState) (rounds int) {
	for ; c.planner.Busy(); rounds++ {
		if rounds > 100 {
			c.t.Fatalf("no end: %v", c.active)
		}
		round, served := maps.Clone(c.active), map[uint32]int{}
		for _, w := range slices.Sorted(maps.Keys(round)) {
			state := afterPull
			if from := round[w]; from != 0 {
				if state, served[from] = afterCopy, served[from]+1; served[from] > fanOut {
					c.t.Fatalf("node %d serves %d copies", from, served[from])
				}
			}
			c.report(w, state, 0)
		}
		c.pass(stallAfter / 2)
	}
	return rounds
}

func (c *cluster) want(what string, active map[uint32]uint32) {
	c.t.Helper()
	if !maps.Equal(c.active, active) {
		c.t.Fatalf("%s: transfers %v, want %v", what, c.active, active)
	}
}

func TestThousandNodes(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		afterPull, afterCopy volleyv1.NodeImageState
		pulls, maxRounds     int
	}{
		"one pull and a tree":      {ready, ready, 1, 6},
		"nobody can pull":          {failed, ready, 1000, 6},
		"nobody reaches the other": {ready, waiting, 1000, 20},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 1000, nil)
			if rounds := c.run(tt.afterPull, tt.afterCopy); rounds > tt.maxRounds || c.pulls != tt.pulls {
				t.Errorf("%d pulls in %d rounds, want %d in at most %d", c.pulls, rounds, tt.pulls, tt.maxRounds)
			}
			for w := range uint32(1000) {
				c.leave(w + 1)
			}
			if p := c.planner; len(p.nodes)+len(p.swarms)+len(p.busy) > 0 {
				t.Errorf("left over: %+v", p)
			}
		})
	}
}

func TestPullerIsReplaced(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 5, nil)
	c.want("at first", map[uint32]uint32{1: 0})
	c.leave(1)
	c.want("killed", map[uint32]uint32{2: 0})
	c.report(2, failed, 0)
	c.want("failed", map[uint32]uint32{3: 0})
	for done := range int64(4) {
		c.report(3, pulling, done)
		c.pass(stallAfter - time.Second)
	}
	c.want("slow", map[uint32]uint32{3: 0})
	c.pass(time.Second)
	c.want("stalled", map[uint32]uint32{3: 0, 4: 0})
	if got := slices.Sorted(maps.Keys(c.planner.Advancing())); !slices.Equal(got, []uint32{4, 5}) {
		t.Errorf("advancing: %v", got)
	}
	c.report(3, ready, 0)
	c.want("ready after all", map[uint32]uint32{4: 0, 5: 3})
}

func TestKilledSourceCostsOnePull(t *testing.T) {
	t.Parallel()
	for _, noticed := range []bool{true, false} {
		c := newCluster(t, 6, nil)
		c.report(1, ready, 0)
		c.want("copies", map[uint32]uint32{2: 1, 3: 1, 4: 1})
		if noticed {
			c.leave(1)
		}
		for w := range uint32(3) {
			c.report(w+2, waiting, 0)
		}
		c.want("broken", map[uint32]uint32{4: 0})
		c.leave(1)
		if c.run(ready, ready); c.pulls != 2 {
			t.Errorf("%d pulls", c.pulls)
		}
	}
}

func TestBrokenCopyTakesAnotherSource(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.report(1, ready, 0)
	c.report(2, ready, 0)
	c.report(3, waiting, 0)
	c.want("once", map[uint32]uint32{3: 2})
	c.report(3, waiting, 0)
	c.want("twice", map[uint32]uint32{3: 0})
}

func TestNewLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.planner = New()
	c.report(2, waiting, 0)
	c.report(3, waiting, 0)
	c.pass(reconnectGrace - time.Second)
	c.report(1, pulling, 5)
	c.pass(reconnectGrace)
	c.want("the puller is back", map[uint32]uint32{1: 0})

	c.planner, c.active = New(), map[uint32]uint32{}
	c.report(2, waiting, 0)
	c.report(3, waiting, 0)
	c.pass(reconnectGrace)
	c.want("the puller is gone", map[uint32]uint32{2: 0})
}

func TestEachNetworkPulls(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 4, func(w uint32) string { return fmt.Sprint(w % 2) })
	c.want("at first", map[uint32]uint32{1: 0, 2: 0})
	c.report(2, ready, 0)
	c.want("one has it", map[uint32]uint32{1: 0, 4: 2})
}

func TestWait(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.report(1, pulling, 7)
	job := map[uint32]string{2: "id", 3: "id", 9: "id"}
	if w := c.planner.Wait(job); w.GetNodes() != 2 || w.GetNodeName() != "1" || w.GetImage().GetDoneBytes() != 7 {
		t.Errorf("while another job's node pulls: %v", w)
	}
	c.report(1, ready, 0)
	c.report(2, ready, 0)
	if w := c.planner.Wait(job); w.GetNodes() != 1 || w.GetNodeName() != "3" || w.GetImage().GetState() != copying {
		t.Errorf("while one copies: %v", w)
	}
	if w := c.planner.Wait(map[uint32]string{2: "id", 3: "other"}); w != nil {
		t.Errorf("of another image: %v", w)
	}
}
