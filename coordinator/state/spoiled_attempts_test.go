// SPDX-License-Identifier: Apache-2.0

package state

import (
	"strings"
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// newScoredArray returns a state whose job 1 has three tasks in lease 1, of which the first two have succeeded. Task 0 is the best.
func newScoredArray(t *testing.T, rules *volleyv1.WarningRules) *State {
	spec := &volleyv1.JobSpec{Name: "j", WarningRules: rules, Metric: &volleyv1.Metric{Name: "loss", Goal: volleyv1.Goal_GOAL_MIN}, Retry: &volleyv1.Retry{Attempts: 3}}
	s := New()
	for _, e := range []*journalv1.Entry{
		{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{NodeId: "n", Name: "n", Epoch: 1, JobFormat: FormatFindings, Capacity: &volleyv1.Resources{CpuMilli: 2000}}}}},
		{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 3, Array: true, Spec: spec}}},
		{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n", Job: 1, Attempt: 1, Parallel: 1, Runs: []uint64{0, 3}}}},
		entryOfLeaseReport(&volleyv1.LeaseReport{Finished: []uint64{0, 2}, Metric: []float64{0.1, 0.5}}),
	} {
		s = applyAndReread(t, s, e, nil, "")
	}
	return s
}

func TestSpoiledAttemptsFail(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		rules        *volleyv1.WarningRules
		attempt      uint32
		failed, best uint64
	}{
		"an error":        {rules: &volleyv1.WarningRules{Error: []string{"mixed"}}, attempt: 1, failed: 2, best: 1},
		"allowed":         {rules: &volleyv1.WarningRules{Warn: []string{"mixed"}}, attempt: 1, best: 0},
		"another attempt": {rules: &volleyv1.WarningRules{Error: []string{"mixed"}}, attempt: 2, best: 0},
	} {
		s := newScoredArray(t, tt.rules)
		if s.Format() != FormatFindings {
			t.Fatalf("%s: the state before is of format %d", name, s.Format())
		}
		e := entryOfLeaseReport(&volleyv1.LeaseReport{Finished: []uint64{2, 1}, Metric: []float64{0.2}})
		for _, index := range []uint64{0, 2, 0, 99} {
			e.GetWorkerReport().Spoiled = append(e.GetWorkerReport().Spoiled, &journalv1.SpoiledAttempt{Job: 1, Index: index, Attempt: tt.attempt, Finding: newFinding("mixed", "m")})
		}
		s = applyAndReread(t, s, e, nil, "")
		j := s.Job(1)
		if !j.Terminal() || j.Counts().GetFailed() != tt.failed || j.Best().Index != tt.best {
			t.Errorf("%s: counts %v, best %v", name, j.Counts(), j.Best())
		}
		if s.Format() != FormatSpoiledAttempts {
			t.Errorf("%s: the state is of format %d", name, s.Format())
		}
		for _, index := range []uint64{0, 2} {
			if reason := s.Task(j, index).GetAttempts()[0].GetReason(); strings.Contains(reason, "[mixed]") != (tt.failed > 0) {
				t.Errorf("%s: task %d has the reason %q", name, index, reason)
			}
		}
	}
}
