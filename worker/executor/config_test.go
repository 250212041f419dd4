// SPDX-License-Identifier: Apache-2.0

package executor

import "testing"

// TestAgentWithoutBlobDir: a program that was written for 0.4.0 does not set the field.
func TestAgentWithoutBlobDir(t *testing.T) {
	t.Parallel()
	if dir := new(Agent).coordinatorBlobDir(); dir != "" {
		t.Errorf("got %q, want none", dir)
	}
}
