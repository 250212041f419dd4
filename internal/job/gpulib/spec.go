// SPDX-License-Identifier: Apache-2.0

package gpulib

import (
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// AsksForGPUs reports whether any task of a job gets a GPU.
func AsksForGPUs(spec *volleyv1.JobSpec) bool {
	for _, group := range spec.GetMultiNode().GetGroups() {
		if group.GetResources().GetGpu() > 0 {
			return true
		}
	}
	return spec.GetResources().GetGpu() > 0
}
