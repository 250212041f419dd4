// SPDX-License-Identifier: Apache-2.0

package journal_test

import (
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/journal"
)

// With -failover N, TestFailover takes N leaders away at the default settings and
// reports how long it takes until another one has committed a record. Without, it
// takes one of each kind.
var failovers = flag.Int("failover", 1, "leaders to take away in TestFailover")

// TestFailover: a leader that dies, or is cut off, is replaced; within 3 s (p99)
// where more than one of each is taken away.
//
//test:system
func TestFailover(t *testing.T) {
	t.Parallel()
	c := newTrio(t, 3, journal.RaftConfig{Heartbeat: 500 * time.Millisecond})
	times := map[string][]time.Duration{}
	for i := range *failovers {
		for _, kind := range []string{"killed", "cut off"} {
			c.put(3)
			c.agree()
			bad := c.leader()
			begin := time.Now()
			if kind == "killed" {
				// Its connections end, and nothing is said: a leader that closes its
				// journal does no more than that.
				bad.line.sever(true)
				bad.kill()
			} else {
				bad.line.sever(true)
			}
			c.put(1, bad)
			times[kind] = append(times[kind], time.Since(begin))
			if kind == "killed" {
				bad.start(false)
				c.admit(bad, false)
			} else {
				bad.line.sever(false)
			}
			t.Logf("round %d, %s: %v", i, kind, times[kind][i])
		}
	}
	for kind, all := range times {
		slices.Sort(all)
		worst := all[(len(all)-1)*99/100]
		t.Logf("%s: median %v, p99 %v of %d", kind, all[len(all)/2], worst, len(all))
		// One sample of a busy machine says nothing: the bound is for who measures.
		if *failovers > 1 && worst > 3*time.Second {
			t.Errorf("%s: p99 %v of %d, want 3s at most", kind, worst, len(all))
		}
	}
}
