// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestOldWorkersGetNoFormats: they would leave a format as text, and set none of Slurm's variables.
func TestOldWorkersGetNoFormats(t *testing.T) {
	t.Parallel()
	for _, spec := range []*volleyv1.JobSpec{{HasFormats: true}, {SlurmEnv: true}} {
		c := newCluster(t, Options{})
		capacity := &volleyv1.Resources{CpuMilli: 1000}
		c.must(hello(&volleyv1.Hello{NodeId: "old", Name: "old", Epoch: 1, Capacity: capacity}))
		job := c.job(1, spec)
		c.want(false)
		if r := Explain(c.st, c.st.Job(job), nil); r.GetRemedy() != "upgrade volley on the workers" {
			t.Errorf("why: %v", r)
		}
		c.must(hello(&volleyv1.Hello{NodeId: "old", Name: "old", Epoch: 2, KnowsFormat8: true, Capacity: capacity}))
		c.want(false, "old: job 1 attempt 1 lease 1 parallel 1 [0 1]")
	}
}
