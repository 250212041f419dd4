// SPDX-License-Identifier: Apache-2.0

package taskusage

import "math"

const maxSamples = 128

// sample is a UsageSample.
type sample struct {
	At                           int64
	CPUs, Memory, GPU, GPUMemory float32
}

// merge returns one sample for s, which stands for weight measurements, and a later measurement.
func (s sample) merge(weight float32, later sample) sample {
	mean := func(a, b float32) float32 { return (weight*orElse(a, b) + orElse(b, a)) / (weight + 1) }
	peak := func(a, b float32) float32 { return max(orElse(a, b), orElse(b, a)) }
	return sample{later.At, mean(s.CPUs, later.CPUs), peak(s.Memory, later.Memory), mean(s.GPU, later.GPU), peak(s.GPUMemory, later.GPUMemory)}
}

func orElse(v, ifNaN float32) float32 {
	if math.IsNaN(float64(v)) {
		return ifNaN
	}
	return v
}

// series covers a whole attempt. Each sample but the last stands for 2^halvings measurements.
type series struct {
	samples                []sample
	measurements, halvings int
}

func (s *series) addMeasurement(m sample) {
	inLast := s.measurements % (1 << s.halvings)
	s.measurements++
	if inLast > 0 {
		last := &s.samples[len(s.samples)-1]
		*last = last.merge(float32(inLast), m)
		return
	}
	if len(s.samples) == maxSamples {
		for i := range maxSamples / 2 {
			s.samples[i] = s.samples[2*i].merge(1, s.samples[2*i+1])
		}
		s.samples, s.halvings = s.samples[:maxSamples/2], s.halvings+1
	}
	s.samples = append(s.samples, m)
}
