// SPDX-License-Identifier: Apache-2.0

package devices

import "slices"

// reservations has the libraries that take most of a GPU's memory at their start, and the variable that makes each take
// only what it needs.
var reservations = []struct {
	name, value string
	// others are the further variables by which a user chooses how that library takes memory.
	others []string
}{
	{"XLA_PYTHON_CLIENT_PREALLOCATE", "false", []string{"XLA_PYTHON_CLIENT_MEM_FRACTION", "XLA_CLIENT_MEM_FRACTION", "XLA_PYTHON_CLIENT_ALLOCATOR"}},
	{"TF_FORCE_GPU_ALLOW_GROWTH", "true", []string{"TF_GPU_ALLOCATOR", "TF_PER_DEVICE_MEMORY_LIMIT_MB"}},
}

// TurnOffReservations keeps JAX and TensorFlow from reserving a GPU that a task shares, unless env has the user's choice.
// isMeasured is GpuRequest.auto: such a task may have a whole GPU, but its reservation would count as its need.
func TurnOffReservations(a Assignment, isMeasured bool, env Env) {
	isShare := a.ShareMilli < Whole || isMeasured
	if a.IsEmpty() || !isShare {
		return
	}
	isSet := func(name string) bool {
		_, has := env.Lookup(name)
		return has
	}
	for _, r := range reservations {
		if !slices.ContainsFunc(r.others, isSet) {
			setDefault(env, r.name, r.value)
		}
	}
}
