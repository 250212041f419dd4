// SPDX-License-Identifier: Apache-2.0

package executor

import "github.com/volley-batch/volley/sharding"

// decodeSweepPoint computes the point of a task, or of a rank of a point job. In an adaptive sweep it comes with the task.
func decodeSweepPoint(space *sharding.Space, c *execution, point *sharding.Point) (err error) {
	index, drawn := c.index, c.task.AddedRecord
	if of := c.task.Spec.GetSweepPoint(); of != nil {
		index, drawn = of.GetIndex(), of.GetDrawnPoint()
	}
	if !sharding.IsAdaptiveSampler(sharding.SweepOf(c.task.Spec).GetSampler()) {
		return space.Decode(index, point)
	}
	*point, err = sharding.SearchSpace{Space: space}.ParsePoint(drawn)
	return err
}
