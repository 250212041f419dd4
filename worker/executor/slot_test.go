// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"testing"
)

// A task may be given up before its slot has had a supervisor: the next process clears up.
func TestLostWithoutSupervisor(t *testing.T) {
	t.Parallel()
	s := &Slot{p: &Processes{cfg: &Config{}}}
	s.selectLauncher(true)
	if s.awaitLostTask(&Result{Lost: true}) {
		t.Error("it is said to have ended")
	}
}
