// SPDX-License-Identifier: Apache-2.0

package taskusage

import (
	"math"
	"path/filepath"
	"testing"
)

func TestLongAttemptKeepsMeansAndPeaksInBoundedMemory(t *testing.T) {
	const measurements = 10_000
	r := &Recorder{Path: filepath.Join(t.TempDir(), FileName)}
	long := Key{Job: 1}
	for i := range measurements {
		m := sample{At: int64(i), CPUs: float32(i % 2), GPU: float32(math.NaN())}
		if i == 3 {
			m.Memory = 9
		}
		r.addMeasurement(long, m)
		r.addMeasurement(Key{Job: 2, Index: uint64(i)}, m)
	}
	if err := r.Save(); err != nil {
		t.Fatal(err)
	}
	r = &Recorder{Path: r.Path}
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
