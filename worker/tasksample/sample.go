// SPDX-License-Identifier: Apache-2.0

package tasksample

import (
	"cmp"
	"math"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/gpu"
	"github.com/volley-batch/volley/worker/saver"
)

// sample is a task with its figures.
type sample struct {
	key gpu.Key
	figures
}

func compareKeys(a, b gpu.Key) int {
	return cmp.Or(cmp.Compare(a.Lease, b.Lease), cmp.Compare(a.Index, b.Index))
}

// figures are as in TaskSamples: each number is the measured value plus 1, and 0 if it was not measured.
type figures struct {
	cpuMilli, memoryMiB, gpuMilli, gpuMiB uint64
	// savedAt is in Unix seconds. saveSeconds is how long the upload of unsavedMiB would take.
	savedAt, unsavedMiB, saveSeconds uint64
	storeTrouble                     volleyv1.StoreTrouble
	interim                          InterimResult
}

// InterimResult is a volleyv1.InterimResult that can be compared.
type InterimResult struct {
	Output    string
	Metric    float64
	HasMetric bool
}

func (r InterimResult) proto() *volleyv1.InterimResult {
	p := &volleyv1.InterimResult{Output: r.Output}
	if r.HasMetric {
		p.Metric = &r.Metric
	}
	return p
}

// setSaving sets the figures of a task with checkpoints.
func (f *figures) setSaving(s *saver.Status) {
	if s == nil {
		return
	}
	if !s.SavedAt.IsZero() {
		f.savedAt = uint64(s.SavedAt.Unix()) + 1
	}
	f.unsavedMiB = uint64(s.Unsent+1<<20-1)>>20 + 1
	if s.Rate > 0 {
		f.saveSeconds = uint64(math.Ceil(float64(s.Unsent)/s.Rate)) + 1
	}
	f.storeTrouble = s.Trouble
}

// setGPU sets the figures of a task that shares its devices. For a task with whole devices, the samples of
// the devices serve.
func (f *figures) setGPU(c *gpu.Current) {
	const whole = 1000
	if c.Task.ShareMilli == 0 || c.Task.ShareMilli >= whole {
		return
	}
	if c.Measured && !c.Split {
		f.gpuMilli = uint64(c.UtilizationMilli)/uint64(max(len(c.Task.Devices), 1)) + 1
	}
	if c.Memory > 0 {
		f.gpuMiB = c.Memory>>20 + 1
	}
}

// differsVisibly reports whether a figure has appeared or disappeared, or has changed by at least 2
// percent and by at least its own minimum step.
func (f *figures) differsVisibly(now *figures) bool {
	if f.savedAt != now.savedAt || f.storeTrouble != now.storeTrouble || f.interim != now.interim {
		return true
	}
	for _, c := range [...]struct{ was, is, leastStep uint64 }{
		{f.cpuMilli, now.cpuMilli, 20},
		{f.memoryMiB, now.memoryMiB, 1},
		{f.gpuMilli, now.gpuMilli, 10},
		{f.gpuMiB, now.gpuMiB, 1},
		{f.unsavedMiB, now.unsavedMiB, 1},
		{f.saveSeconds, now.saveSeconds, 1},
	} {
		change := max(c.was, c.is) - min(c.was, c.is)
		if (c.was == 0) != (c.is == 0) || change >= c.leastStep && change*50 >= c.was {
			return true
		}
	}
	return false
}
