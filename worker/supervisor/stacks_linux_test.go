// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"os"
	"testing"
	"time"
)

func TestNextAgentGetsStacksOfTasksOnly(t *testing.T) {
	t.Parallel()
	h := newHarness(t, time.Hour)
	_, pid := h.beating(h.openSlot(0, 0), "task")
	h.close()
	h.attach()
	stacks, err := h.c.ReadStacks(pid)
	if err != nil || len(stacks.GetProcesses()) == 0 {
		t.Errorf("of the task: %v, %v", stacks, err)
	}
	if stacks, err := h.c.ReadStacks(os.Getpid()); err == nil {
		t.Errorf("of a process that is no task: %v", stacks)
	}
}
