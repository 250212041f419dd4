// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// commandEcho is an executor whose tasks have their `run` as their result.
type commandEcho struct{}

func (commandEcho) Execute(t *Task, r *Result) { r.Output = []byte(t.Spec.GetRun()) }

func TestAnotherSpecUnderAKnownNumberIsRun(t *testing.T) {
	t.Parallel()
	c := newCoordinator(t)
	c.start(Config{Executor: commandEcho{}, Capacity: cpus(1)})
	s, l := c.welcomed(), newLedger(t)
	for i, run := range []string{`{"before":1}`, `{"after":1}`} {
		lease := uint64(i + 1)
		s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{jobOf(1, 1, &volleyv1.JobSpec{Run: run})}, Grants: []*volleyv1.Grant{grantOf(lease, 1, 0, 1)}})
		s.collect(l, true, "the result", func() bool { return l.finished(lease) == 1 })
		if got := l.results[lease][0].output; got != run {
			t.Errorf("lease %d ran %s, want %s", lease, got, run)
		}
	}
}
