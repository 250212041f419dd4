// SPDX-License-Identifier: Apache-2.0

package gpuwatch

import (
	"time"

	"github.com/volley-batch/volley/worker/gpu"
)

// underuse is what is wrong with a task's use of its GPUs.
type underuse int

const (
	nothingWrong underuse = iota
	noneUsed
	someUnused
	onlyMemoryUsed
)

// patience says how long an underuse must last. A running task must also have loaded nothing for as long.
var patience = map[underuse]struct{ running, ended time.Duration }{
	noneUsed:       {20 * time.Second, 5 * time.Second},
	someUnused:     {time.Minute, 10 * time.Second},
	onlyMemoryUsed: {2 * time.Minute, 10 * time.Second}, // a program may compile its kernels
}

const (
	// longestLoading is when a task is named although it seems to load: a training on the CPU reads data too.
	longestLoading = 5 * time.Minute
	// importTime is left to a program whose libraries cannot use a GPU, to import one that can.
	importTime = 10 * time.Second
)

func underuseOf(a gpu.Activity) underuse {
	switch {
	case a.Held == 0:
		return nothingWrong
	case a.Used == 0:
		return noneUsed
	case !a.HasComputed:
		return onlyMemoryUsed
	case a.Used < a.Held:
		return someUnused
	}
	return nothingWrong
}

// isWarningDue decides on a running task. isCertain says that none of its libraries can use a GPU.
func isWarningDue(a gpu.Activity, sinceLoading time.Duration, isCertain bool) bool {
	switch found := underuseOf(a); {
	case found == nothingWrong:
		return false
	case found == noneUsed && isCertain:
		return a.Age >= importTime
	default:
		return a.Age >= longestLoading || min(a.Age, sinceLoading) >= patience[found].running
	}
}
