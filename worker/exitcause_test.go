// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestExitCause(t *testing.T) {
	t.Parallel()
	const idle, never = "it had no task for 30s", 1000
	for name, tt := range map[string]struct {
		at      func(second uint64) activity
		seconds float64
		want    exitCause
	}{
		"idle":          {func(s uint64) activity { return activity{connected: true, busy: s < 100} }, 130, exitCause{reason: idle}},
		"short tasks":   {func(s uint64) activity { return activity{connected: true, acknowledged: min(s, 100)} }, 130, exitCause{reason: idle}},
		"drained":       {func(s uint64) activity { return activity{connected: true, drained: true, busy: s < 100} }, 100, exitCause{reason: "its node is drained"}},
		"lost":          {func(s uint64) activity { return activity{connected: s < 10} }, 70, exitCause{err: ErrCoordinatorLost}},
		"lost and busy": {func(s uint64) activity { return activity{connected: s < 10, busy: true} }, 310, exitCause{err: ErrCoordinatorLost}},
		"short outages": {func(s uint64) activity { return activity{connected: s%50 == 0} }, never, exitCause{}},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), never*time.Second)
			defer cancel()
			start := time.Now()
			cfg := &Config{IdleExit: 30 * time.Second, LostExit: time.Minute, BusyLostExit: 5 * time.Minute}
			got := awaitExitCause(ctx, cfg, func() activity { return tt.at(uint64(time.Since(start).Seconds())) })
			if took := time.Since(start).Round(time.Second).Seconds(); took != tt.seconds || got.reason != tt.want.reason || !errors.Is(got.err, tt.want.err) {
				t.Errorf("%s: %v after %v s, want %v after %v s", name, got, took, tt.want, tt.seconds)
			}
		})
	}
}

func TestDrainedLaunchedWorkerLeavesAfterItsTask(t *testing.T) {
	t.Parallel()
	c, g := newCoordinator(t), newGate(t)
	r := c.start(Config{Executor: g, Capacity: cpus(1), Launch: "l1"})
	s := c.welcomed()
	s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{jobOf(1, 100, nil)}, Grants: []*volleyv1.Grant{grantOf(7, 1, 0, 1)}, Drained: new(true)})
	g.next().succeed()
	l := newLedger(t)
	s.collect(l, true, "the result", func() bool { return l.finished(7) == 1 })
	s.await("bye", (*volleyv1.ConnectRequest).GetBye)
	if err := r.wait(); err != nil || r.agent.ExitReason() != "its node is drained" {
		t.Errorf("ended with %v, %q", err, r.agent.ExitReason())
	}
}
