// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"github.com/volley-batch/volley/coordinator/internal/request"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// checkArrayIndexes makes sure that each of the job's size tasks has one index.
func checkArrayIndexes(spec *volleyv1.JobSpec, size uint64) error {
	ranges := spec.GetArrayIndexes()
	if len(ranges) == 0 {
		return nil
	}
	if spec.GetSpace().GetArray() == 0 && !sharding.IsMultiNodeSweep(spec) {
		return request.Invalid("array_indexes is for arrays, and for sweeps with multi_node")
	}
	if sharding.IsAdaptive(spec) || len(spec.GetMetric().GetOver()) > 0 {
		return request.Invalid("array_indexes goes neither with the samplers gp and tpe nor with metric.over")
	}
	if err := sharding.CheckIndexes(ranges); err != nil {
		return request.Invalid("array_indexes: %v", err)
	}
	if count := sharding.CountIndexes(ranges); count != size {
		return request.Invalid("array_indexes has %d indexes, but the job has %d tasks", count, size)
	}
	return nil
}
