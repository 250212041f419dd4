// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/spot"
)

func grantScript(spec *volleyv1.JobSpec, tasks uint64) *volleyv1.ConnectResponse {
	spec.Command = []string{"true"}
	return &volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{jobOf(1, tasks, spec)}, Grants: []*volleyv1.Grant{grantOf(7, 2, 0, tasks)}}
}

func TestOwnAllocationRunsOneTask(t *testing.T) {
	t.Parallel()
	c, g, l := newCoordinator(t), newGate(t), newLedger(t)
	r := c.start(Config{Executor: g, Capacity: cpus(2), Launch: "l1"})
	s := c.welcomed()
	s.send(grantScript(&volleyv1.JobSpec{Sbatch: &volleyv1.Sbatch{OwnAllocation: true}}, 3))
	g.next().succeed()
	s.collect(l, true, "one result, and the other tasks back", func() bool { return l.finished(7) == 1 && size(l.returned, 7) == 2 })
	s.await("bye", (*volleyv1.ConnectRequest).GetBye)
	if err := r.wait(); err != nil {
		t.Error(err)
	}
}

func TestScriptFailsAtItsTimeLimit(t *testing.T) {
	t.Parallel()
	c, l, notice, end := newCoordinator(t), newLedger(t), make(dictated), make(lingering)
	close(end)
	c.start(Config{Executor: end, Capacity: cpus(2), Launch: "l1", Notices: &spot.Config{Cloud: "none", Sources: []spot.Source{notice}, End: time.Now().Add(time.Hour)}})
	s := c.welcomed()
	// With this grace the limit is due as soon as a notice makes the worker look.
	s.send(grantScript(&volleyv1.JobSpec{Sbatch: &volleyv1.Sbatch{FailsAtTimeLimit: true}, GraceMs: time.Hour.Milliseconds()}, 1))
	s.collect(l, true, "the start", func() bool { return size(l.started, 7) == 1 })
	notice <- []spot.Notice{{ID: "a", Kind: spot.Preempt, At: time.Now().Add(9 * time.Minute)}}
	s.collect(l, true, "the end", func() bool { return l.finished(7) == 1 || size(l.preempt, 7) == 1 })
	if got := l.results[7][0].outcome; got != volleyv1.Outcome_OUTCOME_TIMED_OUT {
		t.Errorf("outcome %v", got)
	}
}

func TestOnlyFirstTasksHaveAllTime(t *testing.T) {
	t.Parallel()
	var a allocation
	job, other := &volleyv1.JobSpec{}, &volleyv1.JobSpec{}
	got := [...]bool{a.noteStart(job, 1), a.noteStart(job, 2), a.noteStart(other, 3), a.noteStart(job, 3)}
	if got != [...]bool{true, true, false, false} {
		t.Error(got)
	}
}
