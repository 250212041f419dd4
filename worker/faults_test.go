// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/output"
)

// awaitFault returns the fault of the next drain. No report may come before it, or its tasks would be granted again.
func awaitFault(x *site) (fault string) {
	x.t.Helper()
	x.s.await("a fault", func(m *volleyv1.ConnectRequest) bool {
		if m.GetReport() != nil {
			x.t.Errorf("a report before the drain: %v", m)
		}
		fault = m.GetFault()
		return m.GetDrain()
	})
	return fault
}

func TestOnlyTheNodesFaultClosesIt(t *testing.T) {
	t.Parallel()
	x := &site{t: t, c: newCoordinator(t), dir: t.TempDir(), led: newLedger(t)}
	x.r = x.c.start(Config{DataDir: x.dir, Capacity: cpus(1), ClosesWhenStartsFail: true})
	x.s = x.c.welcomed()
	work := filepath.Join(x.dir, "work")
	if err := errors.Join(os.RemoveAll(work), os.WriteFile(work, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	lease := x.grant(&volleyv1.JobSpec{Run: "true"}, 1, 3)
	if fault := awaitFault(x); !strings.HasPrefix(fault, "tasks cannot start: ") || !strings.Contains(fault, work) {
		t.Errorf("the fault is %q", fault)
	}
	x.s.collect(x.led, true, "all tasks", func() bool { return x.led.finished(lease) == 1 && size(x.led.returned, lease) == 2 })
	if r := x.led.results[lease][0]; r.outcome != volleyv1.Outcome_OUTCOME_KILLED {
		t.Errorf("the attempt is not free: %+v", r)
	}

	if err := os.Remove(work); err != nil {
		t.Fatal(err)
	}
	x.s.await("ready", (*volleyv1.ConnectRequest).GetReady)
	for _, spec := range []*volleyv1.JobSpec{{Command: []string{"misspelt-command"}}, {Run: "true", Workdir: filepath.Join(x.dir, "none")}} {
		lease = x.grant(spec, 1, 3)
		x.s.collect(x.led, true, "the failures", func() bool { return x.led.finished(lease) == 3 })
		if r := x.led.results[lease][2]; r.outcome != volleyv1.Outcome_OUTCOME_NOT_STARTED {
			t.Errorf("%v: %+v", spec, r)
		}
	}
}

func TestWorkerMakesDeletedDirectoriesAgain(t *testing.T) {
	t.Parallel()
	x := &site{t: t, c: newCoordinator(t), dir: t.TempDir(), led: newLedger(t)}
	short, err := os.MkdirTemp("", "s") //nolint:usetesting // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(short) })
	sockets := filepath.Join(short, "sock")
	x.r = x.c.start(Config{DataDir: x.dir, SocketDir: sockets, Capacity: cpus(1), ClosesWhenStartsFail: true})
	x.s = x.c.welcomed()
	run := func(spec *volleyv1.JobSpec, want volleyv1.Outcome) {
		t.Helper()
		lease := x.grant(spec, 1, 1)
		x.s.collect(x.led, true, "the task", func() bool { return x.led.finished(lease) == 1 })
		if r := x.led.results[lease][0]; r.outcome != want {
			t.Fatalf("%v: %+v", spec, r)
		}
	}
	remove := func(dir string) {
		t.Helper()
		if err := os.Rename(dir, dir+".gone"); err != nil { // at one stroke, since the worker may write there
			t.Fatal(err)
		}
		_ = os.RemoveAll(dir + ".gone")
	}
	good := &volleyv1.JobSpec{Run: `test -S "$VOLLEY_SOCKET" && echo fine`}
	run(good, volleyv1.Outcome_OUTCOME_UNSPECIFIED)
	remove(filepath.Join(x.dir, "output"))
	run(good, volleyv1.Outcome_OUTCOME_UNSPECIFIED)
	if _, err := output.BytesByJob(filepath.Join(x.dir, "output")); err != nil {
		t.Errorf("the logs have no index: %v", err)
	}
	remove(sockets)
	run(&volleyv1.JobSpec{Command: []string{"misspelt-command"}}, volleyv1.Outcome_OUTCOME_KILLED)
	x.s.await("ready", (*volleyv1.ConnectRequest).GetReady)
	run(good, volleyv1.Outcome_OUTCOME_UNSPECIFIED)
}

func TestTasksFailWhereNobodyRepairsTheNode(t *testing.T) {
	t.Parallel()
	x := &site{t: t, c: newCoordinator(t), dir: t.TempDir(), led: newLedger(t)}
	x.r = x.c.start(Config{DataDir: x.dir, Capacity: cpus(1)})
	x.s = x.c.welcomed()
	work := filepath.Join(x.dir, "work")
	if err := errors.Join(os.RemoveAll(work), os.WriteFile(work, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	lease := x.grant(&volleyv1.JobSpec{Run: "true"}, 1, 2)
	x.s.collect(x.led, true, "the failures", func() bool { return x.led.finished(lease) == 2 })
	if r := x.led.results[lease][1]; r.outcome != volleyv1.Outcome_OUTCOME_NOT_STARTED {
		t.Errorf("%+v", r)
	}
}

func TestNoTaskStartsBeforeTheFirstHealthCheck(t *testing.T) {
	t.Parallel()
	x := &site{t: t, c: newCoordinator(t), dir: t.TempDir(), led: newLedger(t)}
	gate := filepath.Join(t.TempDir(), "gate")
	x.r = x.c.start(Config{DataDir: x.dir, Capacity: cpus(1), HealthCheck: "until [ -e " + gate + " ]; do sleep 0.2; done; echo no /data; false"})
	x.s = x.c.welcomed()
	lease := x.grant(&volleyv1.JobSpec{Run: "true"}, 1, 2)
	agent := x.r.agent
	if err := agent.mu.await(t.Context(), func() bool { return agent.core.Unstarted() == 2 }); err != nil {
		t.Fatal(err)
	}
	touchFile(t, gate)
	if fault := awaitFault(x); !strings.HasPrefix(fault, "its health check ") {
		t.Errorf("the fault is %q", fault)
	}
	x.s.collect(x.led, true, "the tasks", func() bool { return size(x.led.returned, lease) == 2 })
}

func TestFailedTaskRunsTheHealthCheck(t *testing.T) {
	t.Parallel()
	for attempt, want := range map[uint32]volleyv1.Outcome{
		1:                      volleyv1.Outcome_OUTCOME_KILLED,
		lastExcusedAttempt:     volleyv1.Outcome_OUTCOME_KILLED,
		lastExcusedAttempt + 1: volleyv1.Outcome_OUTCOME_FAILED,
	} {
		t.Run(fmt.Sprint("attempt ", attempt), func(t *testing.T) {
			t.Parallel()
			x := &site{t: t, c: newCoordinator(t), dir: t.TempDir(), led: newLedger(t)}
			broken := filepath.Join(t.TempDir(), "broken")
			x.r = x.c.start(Config{DataDir: x.dir, Capacity: cpus(1), HealthCheck: "test ! -e " + broken})
			x.s = x.c.welcomed()
			lease := x.grant(&volleyv1.JobSpec{Run: "touch " + broken + "; false"}, attempt, 3)
			x.s.collect(x.led, true, "all tasks", func() bool { return x.led.finished(lease) == 1 && size(x.led.returned, lease) == 2 })
			if r := x.led.results[lease][0]; r.outcome != want {
				t.Errorf("got %+v, want %v", r, want)
			}
		})
	}
}
