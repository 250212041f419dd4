// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestPostponedAttemptCostsARecordNoRetry(t *testing.T) {
	t.Parallel()
	task := &Task{job: &Job{}, Count: 1, Spec: &volleyv1.JobSpec{Retry: &volleyv1.Retry{Attempts: 2}}}
	m := &mapTask{task: task, spec: &volleyv1.Map{OnError: volleyv1.OnError_ON_ERROR_SKIP}}
	for i, step := range []struct {
		attempt uint32
		isLast  bool
		result  Result
	}{
		{1, false, Result{Outcome: volleyv1.Outcome_OUTCOME_POSTPONED}},
		{2, false, Result{Outcome: volleyv1.Outcome_OUTCOME_POSTPONED, unstarted: true}},
		{2, false, Result{Outcome: volleyv1.Outcome_OUTCOME_FAILED}},
		{3, true, Result{}},
	} {
		task.Attempt = step.attempt
		if got := m.mayLeaveOut(); got != step.isLast {
			t.Errorf("step %d: skips failed records: %t", i, got)
		}
		task.job.postponedAttempts.noteResult(task, &step.result)
	}
}
