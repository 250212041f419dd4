// SPDX-License-Identifier: Apache-2.0

package turntest

import (
	"os/exec"
	"testing"
	"time"
)

// Each command needs the other to get on, so they end only if they are continued in turns.
func TestCommandsTakeTurns(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	shell := func(script string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", `await() { until [ -e "$1" ]; do sleep 0.01; done; }; `+script)
		cmd.Dir = dir
		return cmd
	}
	first, second := shell("await a; : >b; await c"), shell("(: >a; await b; : >c) & wait $!")
	took := TimeCommands(t, time.Millisecond, 20*time.Millisecond, first, second)
	if !first.ProcessState.Success() || !second.ProcessState.Success() || took[0] <= 0 || took[1] <= 0 {
		t.Errorf("the commands ended as %v and %v after %v", first.ProcessState, second.ProcessState, took)
	}
}
