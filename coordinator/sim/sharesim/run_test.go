// SPDX-License-Identifier: Apache-2.0

package sharesim

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

func tasks(n int, each time.Duration) []time.Duration { return slices.Repeat([]time.Duration{each}, n) }

func mustRun(t *testing.T, o Options) Result {
	t.Helper()
	r, err := Run(o)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// TestFigures compares the figures with those of a run that is worked out by hand. One user has all
// CPUs for six hours; the small job of another comes after one, and waits for the end.
func TestFigures(t *testing.T) {
	t.Parallel()
	events := map[EventKind]int{}
	got := mustRun(t, Options{
		Users: 2, Days: 1, FirstCome: true, CheckpointEvery: time.Hour,
		Jobs: []*Job{
			{Kind: WholeNode, CPUs: 32, Tasks: tasks(32, 3*time.Hour)},
			{Kind: Training, CPUs: 1, GPUs: 4, Tasks: tasks(2, 12*time.Hour)},
			{Kind: Small, User: 1, At: time.Hour, CPUs: 1, Tasks: tasks(1, time.Hour)},
		},
		Observe: func(e Event) { events[e.Kind]++ },
	})
	const second = 1.0 / 6 // the second user's part: one hour of six
	want := Result{
		WaitMedian: 5 * time.Hour, WaitP95: 5 * time.Hour, SmallP95: 5 * time.Hour,
		SmallFirstP95: 5 * time.Hour, WholeNodeMax: 3 * time.Hour,
		WithZerosMedian: 150 * time.Minute, WithZerosP95: 285 * time.Minute,
		Jain:     (1 + second) * (1 + second) / (2 * (1 + second*second)),
		CPUsUsed: (6 + 1.0/512) / 24, GPUsUsed: 8.0 / 32 / 2, Started: 35,
	}
	if d := cmp.Diff(want, got, cmpopts.EquateApprox(0, 1e-9)); d != "" {
		t.Errorf("(-want +got)\n%s", d)
	}
	if events[JobSubmitted] != 3 || events[TaskStarted] != 35 || events[TaskEnded] != 35 {
		t.Errorf("events by kind: %v", events)
	}
}

func TestBadOptions(t *testing.T) {
	t.Parallel()
	for _, o := range []Options{{Days: 1}, {Users: 1}} {
		if _, err := Run(o); err == nil {
			t.Errorf("%d users and %d days were accepted", o.Users, o.Days)
		}
	}
}
