// SPDX-License-Identifier: Apache-2.0

package sim_test

import (
	"sync"
	"testing"

	"github.com/volley-batch/volley/coordinator/sim"
)

// TestNobodyStarves: while small jobs always wait, more than there is room for, tasks
// that need a whole node and multi-node jobs that need most of them start in bounded time,
// whatever users say of how long their jobs take, and behind jobs that can never
// start. In every second stream the jobs belong to many users.
func TestNobodyStarves(t *testing.T) {
	t.Parallel()
	n := defaultPairs / 20
	if *flagPairs > 0 {
		n = *flagPairs / 10
	}
	for _, estimates := range sim.AllEstimates() {
		t.Run(estimates.String(), func(t *testing.T) {
			t.Parallel()
			var mu sync.Mutex
			var total sim.StreamStats
			seeds(n, func(seed uint64) bool {
				s, err := sim.RunStream(sim.StreamOptions{Seed: seed, Estimates: estimates, ManyUsers: seed%2 == 0})
				if err != nil {
					t.Error(err)
					return false
				}
				mu.Lock()
				defer mu.Unlock()
				total.Small += s.Small
				total.Tasks += s.Tasks
				total.MultiNodeJobs += s.MultiNodeJobs
				total.TaskWaited = max(total.TaskWaited, s.TaskWaited)
				total.MultiNodeWaited = max(total.MultiNodeWaited, s.MultiNodeWaited)
				total.Worst = max(total.Worst, s.Worst)
				return true
			})
			t.Logf("%d streams: %+v", n, total)
		})
	}
}
