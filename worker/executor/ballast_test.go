// SPDX-License-Identifier: Apache-2.0

package executor

import "testing"

func TestWarmProgramsShareOneBallast(t *testing.T) {
	t.Parallel()
	if a, b := newWarmProgram(&Task{}), newWarmProgram(&Task{}); a.ballast == nil || a.ballast != b.ballast {
		t.Errorf("ballasts %p and %p, want the same", a.ballast, b.ballast)
	}
}
