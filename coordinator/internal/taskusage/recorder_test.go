// SPDX-License-Identifier: Apache-2.0

package taskusage

import (
	"math"
	"testing"
)

func TestLongAttemptKeepsMeansAndPeaksInBoundedMemory(t *testing.T) {
	const measurements = 10_000
	var r Recorder
	long := Key{Job: 1}
	for i := range measurements {
		m := sample{at: int64(i), cpus: float32(i % 2), gpu: float32(math.NaN())}
		if i == 3 {
			m.memory = 9
		}
		r.addMeasurement(long, m)
		r.addMeasurement(Key{Job: 2, Index: uint64(i)}, m)
	}
	got := r.Samples(long)
	if len(got) < maxSamples/2 || len(got) > maxSamples || got[len(got)-1].GetAt() != measurements-1 {
		t.Fatalf("%d samples: %v", len(got), got)
	}
	if first := got[0]; first.GetCpus() != 0.5 || first.GetMemoryBytes() != 9 || !math.IsNaN(float64(first.GetGpuUtilization())) {
		t.Errorf("the first sample is %v", first)
	}
	if n := len(r.newer) + len(r.older); n > 2*maxAttempts || r.Samples(Key{Job: 2}) != nil {
		t.Errorf("%d attempts are kept", n)
	}
}
