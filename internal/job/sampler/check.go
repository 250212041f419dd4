// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"fmt"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxPointBytes bounds the texts of all points of a job, which one journal entry may have.
const maxPointBytes = 16 << 20

// CheckJob says why a job with so many tasks cannot be an adaptive sweep, if it is one.
func CheckJob(spec *volleyv1.JobSpec, tasks uint64) error {
	name := sharding.SamplerName(spec.GetSpace().GetSweep().GetSampler())
	switch {
	case !sharding.IsAdaptive(spec):
		return nil
	case spec.GetMetric().GetName() == "":
		return fmt.Errorf("%s needs a metric to learn from, such as `metric: {name: loss, goal: min}`", name)
	case spec.GetCheckpoint().GetFrom() != "":
		return fmt.Errorf("%s draws new points, for which checkpoint.from has no checkpoints: take the weights through `inputs`", name)
	}
	const numberBytes, syntaxBytes = 24, 4
	size := 0
	sweep := spec.GetSpace().GetSweep()
	for _, p := range sweep.GetParams() {
		longest := numberBytes
		for _, v := range sharding.SpelledValues(sweep, p) {
			longest = max(longest, len(sharding.ValueOf(v).AppendJSON(nil)))
		}
		size += len(sharding.WrittenName(p)) + longest + syntaxBytes
	}
	if uint64(size)*tasks > maxPointBytes {
		return fmt.Errorf("%s stores its points, and %d of up to %d bytes are more than %d MiB: put long values into files", name, tasks, size, maxPointBytes>>20)
	}
	return nil
}
