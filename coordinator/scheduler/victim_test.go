// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func withGrace(d time.Duration) *volleyv1.JobSpec {
	return &volleyv1.JobSpec{GraceMs: d.Milliseconds()}
}

func (c *preemptCluster) expectStops(want ...string) {
	c.tb.Helper()
	c.now += searchAgainMS
	got := slices.DeleteFunc(c.decide(true), func(line string) bool { return !strings.HasPrefix(line, "stop") })
	if !slices.Equal(got, want) {
		c.tb.Fatalf("got %q, want %q", got, want)
	}
}

// Job 2 is younger than job 1, so it would lose less.
func TestGraceOfVictims(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		firstQueue    string
		first, second time.Duration
		victim        int
	}{
		"hours":                    {"", time.Second, 12 * time.Hour, 1},
		"minutes":                  {"", 0, 2 * time.Minute, 1},
		"no longer than usual":     {"", time.Second, 0, 2},
		"both long":                {"", time.Hour, time.Hour, 2},
		"minutes, of a lower tier": {"urgent", 0, 2 * time.Minute, 2},
		"hours, of a lower tier":   {"urgent", 0, time.Hour, 1},
	} {
		for _, nodes := range []int64{1, 2} {
			t.Run(fmt.Sprint(name, " on ", nodes), func(t *testing.T) {
				t.Parallel()
				c := newPreemptCluster(t)
				for n := range nodes {
					c.node(fmt.Sprint("n", n), 2/nodes)
				}
				c.submit("ann", tt.firstQueue, 1, withGrace(tt.first))
				c.run(time.Minute)
				c.submit("ann", "", 1, withGrace(tt.second))
				c.run(time.Second)
				c.submit("bob", "top", 1, nil)
				c.expectStops(fmt.Sprintf("stop %d:0 for 3", tt.victim))
				c.expectStops()
			})
		}
	}
}

func TestSlowStopUnderWayIsNotWaitedFor(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int64{1, 2} {
		c := newPreemptCluster(t)
		for n := range nodes {
			c.node(fmt.Sprint("n", n), 2/nodes)
		}
		slow := c.submit("ann", "", 1, withGrace(12*time.Hour))
		c.submit("ann", "", 1, nil)
		c.run(time.Minute)
		c.do(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: slow, Terminate: true}}})
		c.submit("bob", "urgent", 1, nil)
		c.expectStops("stop 2:0 for 3")
		c.expectStops()
	}
}

func TestWhySaysHowLongAPreemptionMayTake(t *testing.T) {
	t.Parallel()
	for name, spec := range map[string]*volleyv1.JobSpec{"a task": {}, "a multi-node job": onNodes(&volleyv1.JobSpec{})} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newPreemptCluster(t)
			c.node("a", 1)
			spec.GraceMs = (9 * time.Hour).Milliseconds()
			victim := c.submit("ann", "", 1, spec)
			c.run(time.Second)
			urgent := c.submit("bob", "urgent", 1, nil)
			c.expectWhy(urgent, "can be preempted for it, which may take 9h00m (see `grace`)")
			c.run(2 * time.Hour)
			c.expectWhy(urgent, "is being preempted, which may take another 7h00m (see `grace`)")
			c.expectWhy(victim, "of queue urgent, which may take another 7h00m (see `grace`)")
			c.now += spec.GetGraceMs()
			c.expectWhy(urgent, "which should end soon, since the `grace` is over")
			c.changeLeader()
			c.expectWhy(urgent, "`grace`")
		})
	}
}
