// SPDX-License-Identifier: Apache-2.0

package gpuwatch

import (
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/gpu"
)

func TestTaskBesideOthersIsNamed(t *testing.T) {
	t.Parallel()
	job := NewJob(1, &volleyv1.JobSpec{Resources: &volleyv1.Resources{Gpu: 1}}, Node{})
	for _, othersCompute := range []bool{true, false} {
		task := Task{Job: job, OthersCompute: othersCompute, Activity: gpu.Activity{Held: 1, Used: 1, HasComputed: true}}
		if got := job.warningOf(task, 0, 0).GetFinding(); finding.GPUBusy.Is(got) != othersCompute {
			t.Errorf("while it runs: %v, and others compute: %v", got, othersCompute)
		}
		if got := job.EndTask(task); finding.GPUBusy.Is(got) != othersCompute {
			t.Errorf("at its end: %v, and others compute: %v", got, othersCompute)
		}
	}
}
