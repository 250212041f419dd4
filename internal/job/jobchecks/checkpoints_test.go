// SPDX-License-Identifier: Apache-2.0

package jobchecks

import (
	"context"
	"iter"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// oneTask is a job with this task.
type oneTask struct {
	Tasks
	task *volleyv1.Child
}

func (o oneTask) Children(context.Context, *volleyv1.ListChildrenRequest) iter.Seq2[*volleyv1.Child, error] {
	return func(yield func(*volleyv1.Child, error) bool) { yield(o.task, nil) }
}

func TestUnsavedCheckpointIsNamedUnlessExplained(t *testing.T) {
	t.Parallel()
	success := new(int32(0))
	for name, tt := range map[string]struct {
		attempt    *volleyv1.Attempt
		reusedFrom string
		want       bool
	}{
		"succeeded":           {attempt: &volleyv1.Attempt{ExitCode: success}, want: true},
		"reused":              {attempt: &volleyv1.Attempt{ExitCode: success}, reusedFrom: "1"},
		"still runs":          {attempt: &volleyv1.Attempt{}},
		"failed at once":      {attempt: &volleyv1.Attempt{ExitCode: new(int32(1))}},
		"its worker says why": {attempt: &volleyv1.Attempt{ExitCode: success, FoundKinds: []string{finding.CheckpointNotStored.Name}}},
	} {
		tasks := oneTask{task: &volleyv1.Child{ReusedFrom: tt.reusedFrom, Attempts: []*volleyv1.Attempt{tt.attempt}}}
		got := Run(t.Context(), tasks, &volleyv1.Job{}, &volleyv1.JobSpec{Checkpoint: &volleyv1.Checkpoint{}}, nil)
		if finding.NoCheckpointSaved.IsIn(got) != tt.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
