// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/records"
)

// TestTaskEndsAsItsFirstFailure: the first process that an agent sees may be a good part of an adopted search.
func TestTaskEndsAsItsFirstFailure(t *testing.T) {
	t.Parallel()
	m := &mapTask{task: &Task{Count: 1}}
	m.noteEnded(nil, &Result{})
	m.noteEnded(nil, &Result{Outcome: volleyv1.Outcome_OUTCOME_FAILED, ExitCode: 3})
	m.noteEnded(nil, &Result{Outcome: volleyv1.Outcome_OUTCOME_FAILED, ExitCode: 4})
	var r Result
	if m.setResult(records.AsFirstProcess, &r); r.succeeded() || r.ExitCode != 3 {
		t.Errorf("%+v", r)
	}
}
