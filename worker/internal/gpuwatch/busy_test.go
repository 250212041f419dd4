// SPDX-License-Identifier: Apache-2.0

package gpuwatch

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/gpu"
)

func TestTaskBesideOthersIsNamed(t *testing.T) {
	t.Parallel()
	job := NewJob(1, &volleyv1.JobSpec{Resources: &volleyv1.Resources{Gpu: 1}}, Node{})
	for othersCompute, want := range map[bool]string{true: busyRemark, false: ""} {
		task := Task{Job: job, OthersCompute: othersCompute, Activity: gpu.Activity{Held: 1, Used: 1, HasComputed: true}}
		if got := job.warningOf(task, 0, 0).GetText(); got != want {
			t.Errorf("while it runs: %q, want %q", got, want)
		}
		if got := job.EndTask(task); got != want {
			t.Errorf("at its end: %q, want %q", got, want)
		}
	}
}
