// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"fmt"
	"testing"

	"github.com/volley-batch/volley/coordinator/state"
)

func TestUsageCountersNeverFallAndAreBounded(t *testing.T) {
	t.Parallel()
	var c usageCounters
	ann := state.UsageKey{User: "ann", Group: "vision", Queue: "default", GPUModel: "H200"}
	for _, step := range []struct{ ended, running, want float64 }{{10, 50, 60}, {40, 0, 60}, {40, 30, 70}} {
		sums := []usageSum{{ann, usageSeconds{step.ended}}, {state.UsageKey{User: "\xff"}, usageSeconds{2: 1}}}
		for n := range 2 * maxUsageSeries {
			sums = append(sums, usageSum{state.UsageKey{Queue: fmt.Sprint(n)}, usageSeconds{2: 1}})
		}
		sums = append(sums, usageSum{ann, usageSeconds{step.running}})
		got := series(t, func(counter gaugeFunc) { c.exportCounters(sums, counter) })
		if held := got["volley_usage_gpu_held_seconds_total[ann vision default H200]"]; held != step.want {
			t.Errorf("%+v: got %v", step, held)
		}
		if rest := got["volley_usage_waited_seconds_total[(other) (other) (other) (other)]"]; rest < maxUsageSeries || len(got) > 3*maxUsageSeries {
			t.Errorf("%d series, and the others have waited %v s", len(got), rest)
		}
	}
}
