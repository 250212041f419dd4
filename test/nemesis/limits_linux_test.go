// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"flag"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/buildtest"
)

var (
	workers = flag.Int("workers", 16, "workers of a long life under limits")
	amount  = flag.Int("amount", 100_000, "requests, and uses of permits that were asked for, that its server bears in any minute")
	stepped = flag.Bool("stepped", true, "in a long life under limits, each process has a wall clock that steps by up to an hour (amd64 only)")
)

// TestLimitsKept: tasks use a server by requests, with permits that they ask for, by their
// starts and by connections that they hold, each under a limit of the cluster, while leaders are killed and cut off and the
// agents of workers are away. The server never sees more than the limits say.
//
//	make nemesis-limits NEMESIS='-duration 20m -amount 60000'
//
// In the short life every process has the clock of the machine.
//
//test:norace
func TestLimitsKept(t *testing.T) {
	t.Parallel()
	o := options(t)
	o.Mode, o.Settle = LimitsKept, 3*time.Minute
	var flags []string
	if o.Duration == 0 {
		plan := ShortLimitsPlan()
		// It is over with the plan, after 14 s on a quiet machine.
		o.Plan, o.Duration, o.Workers, o.Hammers = &plan, 3*time.Minute, 3, 4
		o.Limits = Limits{
			Door: Rate{Amount: 2000, Window: 10 * time.Second},
			Ask:  Rate{Amount: 2000, Window: 10 * time.Second},
			// All of them at once, and none again as long as the test lasts: how long a busy
			// machine takes to start a program makes no difference.
			Gate: Rate{Amount: 200, Window: time.Minute, Burst: 200}, Held: 6,
		}
	} else {
		o.Workers, o.Hammers = *workers, 64
		rate := Rate{Amount: *amount, Window: time.Minute}
		o.Limits = Limits{Door: rate, Ask: rate, Gate: Rate{Amount: 1200, Window: time.Minute}, Held: 8, Regained: true}
		if *stepped {
			files, err := buildtest.SteppedClock(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			overlay, err := buildtest.Overlay(t.TempDir(), files)
			if err != nil {
				t.Fatal(err)
			}
			flags = []string{overlay}
		}
	}
	o.Volley, o.Task = programs(t, flags...)
	r, err := RunLimits(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	for _, u := range r.Limits {
		t.Log(u)
		// A task that does not run for a quarter of a second cannot know it, which happens
		// on a busy machine. In the short life one would be too many of a million.
		if o.Limits.Regained && u.Late*1_000_000 > u.Uses {
			t.Errorf("limit %s: more than one of a million uses were too late", u.Limit)
		}
	}
	t.Logf("faults %v", r.Faults)
	tell(t, r)
	if r.Serving.Count == 0 {
		t.Error("no fault of a leader: that is no life")
	}
}
