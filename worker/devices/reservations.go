// SPDX-License-Identifier: Apache-2.0

package devices

import (
	"slices"
	"strconv"
	"strings"
)

// reservations has the libraries that take most of a GPU's memory at their start, and the variable that makes each take
// only what it needs.
var reservations = []struct {
	name, value string
	// sizes are the variables by which a user chooses how much it reserves. The choice of an allocator is none of them:
	// an allocator either reserves, or ignores the variable.
	sizes []string
}{
	{"XLA_PYTHON_CLIENT_PREALLOCATE", "false", []string{"XLA_PYTHON_CLIENT_MEM_FRACTION", "XLA_CLIENT_MEM_FRACTION"}},
	{"TF_FORCE_GPU_ALLOW_GROWTH", "true", []string{"TF_PER_DEVICE_MEMORY_LIMIT_MB"}},
}

// TurnOffReservations keeps JAX and TensorFlow from reserving a GPU that a task shares, unless env has the user's choice.
// isMeasured is GpuRequest.auto: such a task may have a whole GPU, but its reservation would count as its need.
func TurnOffReservations(a Assignment, isMeasured bool, env Env) {
	isShare := a.ShareMilli < Whole || isMeasured
	if a.IsEmpty() || !isShare {
		return
	}
	isChosen := func(name string) bool {
		text, _ := env.Lookup(name)
		size, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
		return err == nil && size > 0
	}
	for _, r := range reservations {
		// To the libraries, an empty variable is one that is not set.
		if own, _ := env.Lookup(r.name); own == "" && !slices.ContainsFunc(r.sizes, isChosen) {
			env.Set(r.name, r.value)
		}
	}
}
