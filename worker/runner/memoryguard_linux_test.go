// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestSampledMemoryLimit(t *testing.T) {
	t.Parallel()
	r := newRunner(t, Options{NoCgroups: true})
	// Each dd holds its block until sleep reads it, which is never.
	const hold = "dd if=/dev/zero bs=20M count=1 | sleep 1000"
	killed := Result{Outcome: outOfMem, ExitCode: 137, Signal: syscall.SIGKILL, Reason: ReasonOutOfMemory}
	for script, want := range map[string]Result{
		hold + " & " + hold: killed,
		// Memory that is only reserved does not count, as the stacks of threads are.
		"dd if=/dev/null of=/dev/null bs=400M 2>/dev/null": {},
	} {
		spec := &Spec{Path: "/bin/sh", Args: []string{"sh", "-c", script}, Env: os.Environ(), Limits: Limits{MemoryBytes: 32 << 20, SampleMemory: true}}
		if diff := cmp.Diff(want, r.Run(spec, nil), measured); diff != "" {
			t.Errorf("%s: result (-want +got):\n%s", script, diff)
		}
	}
}

func TestMemoryGuardNeedsTwoSamples(t *testing.T) {
	t.Parallel()
	g, now := memoryGuard{limit: 1 << 30}, time.Now()
	for i, step := range []struct {
		used  int64
		pause time.Duration
		kill  bool
	}{{0, time.Second / 2, false}, {2 << 30, 0, false}, {1 << 30, minGuardPause, false}, {2 << 30, 0, false}, {2 << 30, 0, true}} {
		if kill := g.record(step.used, now, now); kill != step.kill || g.next.Sub(now) != step.pause {
			t.Errorf("sample %d: kill %v, the next after %v; want %+v", i, kill, g.next.Sub(now), step)
		}
	}
}
