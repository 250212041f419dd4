// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"

	"github.com/volley-batch/volley/internal/text/render"
)

// adviseOnIdleGPUs says what will end tasks whose GPUs are idle, or what could. allAreIdle is about all tasks of h.
func adviseOnIdleGPUs(h gpuHolders, allAreIdle bool) string {
	if h.areRanks && !allAreIdle { // see overdueIdleTasks in package dispatch
		bound := "`silenceTimeout` in the job file ends an attempt that hangs"
		if h.hasSilenceTimeout {
			bound = "its `silenceTimeout` ends the attempt only if the job is silent"
		}
		return fmt.Sprintf("`volley why %s --stacks` shows where each rank is; a queue reclaims GPUs only if all ranks are idle, "+
			"and one that waits for others looks busy; %s", h.job, bound)
	}
	if h.reclaim > 0 {
		return fmt.Sprintf("the queue %s reclaims them after %s: the first time the task is retried, the second time it fails", h.queue, render.Duration(h.reclaim))
	}
	return fmt.Sprintf("look at its output, cancel it, or let the queue reclaim idle GPUs: `volley queue set %s --gpu-idle-reclaim 30m`", h.queue)
}
