// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// A local run has not left its files in the folder, so only earlier runs on Slurm stand for one that would.
func TestImpliedWorkdirKeepsResultsOfOlderClients(t *testing.T) {
	t.Parallel()
	now := &volleyv1.JobSpec{Workdir: "/p", Sbatch: &volleyv1.Sbatch{ImpliedWorkdir: true}, Placement: &volleyv1.Placement{Pool: "hpc"}}
	for pool, want := range map[string]string{"on.slurm-0eb6a5": "/p", "hpc": "/p", "on.ssh-0eb6a5": "", "": ""} {
		if got := WorkdirAfterMove(&volleyv1.JobSpec{Placement: &volleyv1.Placement{Pool: pool}}, now); got != want {
			t.Errorf("pool %q: %q, want %q", pool, got, want)
		}
	}
}
